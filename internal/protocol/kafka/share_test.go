package kafka

import (
	"strings"
	"testing"
)

func TestEachGroupHasItsOwnValidLetterTopic(t *testing.T) {
	long := strings.Repeat("g", 300)
	groups := map[string]string{}
	for _, group := range []string{"a_b", "a.b", "a-b", "a b", "a:b", "aéb", "\xff", ".", long, long + "g"} {
		topic := OwnLetterTopic(group)
		if err := CheckTopicName(topic); err != nil || !IsOwnLetterTopic(topic) {
			t.Errorf("group %q has the topic %q: %v", group, topic, err)
		}
		likeness := strings.ReplaceAll(topic, ".", "_")
		if other, isTaken := groups[likeness]; isTaken {
			t.Errorf("the topics of groups %q and %q collide", group, other)
		}
		groups[likeness] = group
	}
}
