package group

import (
	"testing"

	"github.com/gregorhq/gregor/internal/kafka"
)

// A group whose metadata hash does not change gets no new assignment.
func TestChangesToTwoTopicsDoNotCancelOut(t *testing.T) {
	for n := range byte(100) {
		a, b := kafka.TopicID{1, n}, kafka.TopicID{2, n}
		if topicHash(a, 0)+topicHash(b, 0) == topicHash(a, 3)+topicHash(b, 1) ||
			topicHash(a, 2)+topicHash(b, 2) == topicHash(a, 3)+topicHash(b, 3) {
			t.Fatalf("the hash of topics %v and %v does not change", a, b)
		}
	}
}
