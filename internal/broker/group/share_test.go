package group

import (
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// A group gets a new assignment when its metadata hash changes. That hash is the sum of the hashes of its topics, so
// changes to two topics must not cancel each other out.
func TestChangesToTwoTopicsDoNotCancelOut(t *testing.T) {
	for n := range byte(100) {
		a, b := kafka.TopicID{1, n}, kafka.TopicID{2, n}
		if topicHash(a, 0)+topicHash(b, 0) == topicHash(a, 3)+topicHash(b, 1) ||
			topicHash(a, 2)+topicHash(b, 2) == topicHash(a, 3)+topicHash(b, 3) {
			t.Fatalf("the combined hash of topics %v and %v did not change with their partition counts", a, b)
		}
	}
}
