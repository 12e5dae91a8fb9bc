package member

import (
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// A group gets a new assignment when its metadata hash changes. That hash is the sum of the hashes of its topics, so
// changes to two topics must not cancel each other out.
func TestChangesToTwoTopicsDoNotCancelOut(t *testing.T) {
	for n := range byte(100) {
		a, b := kafka.TopicID{1, n}, kafka.TopicID{2, n}
		if TopicHash(a, 0)+TopicHash(b, 0) == TopicHash(a, 3)+TopicHash(b, 1) ||
			TopicHash(a, 2)+TopicHash(b, 2) == TopicHash(a, 3)+TopicHash(b, 3) {
			t.Fatalf("the combined hash of topics %v and %v did not change with their partition counts", a, b)
		}
	}
}
