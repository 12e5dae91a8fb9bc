package consumer

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// In the cases below, an assignment has the form "epoch<previous-epoch state partitions / revoking partitions". For
// example, a1@3 is partition 1 of topic a, assigned to the member in epoch 3.
func TestReconcile(t *testing.T) {
	for _, test := range []struct {
		name, before, target string // target is an epoch followed by partitions
		owned                string // "?" if the request does not say what the client owns
		held                 string // partitions that other members own
		topics               string // the member's new subscription; empty if it still subscribes to a and b
		after                string
	}{
		{name: "stable at the target", before: "3<3 stable a1@3 a2@3", target: "3 a1 a2", owned: "?", after: "3<3 stable a1@3 a2@3"},
		{name: "a new epoch with the same partitions", before: "3<3 stable a1@3", target: "4 a1", owned: "?", after: "4<3 stable a1@3"},
		{name: "more partitions", before: "3<3 stable a1@3", target: "4 a1 a2 b1", owned: "?", after: "4<3 stable a1@3 a2@4 b1@4"},
		{name: "more partitions, but some are not free", before: "3<3 stable a1@3", target: "4 a1 a2 b1", owned: "?", held: "a2",
			after: "4<3 unreleased a1@3 b1@4"},
		{name: "fewer partitions", before: "3<3 stable a1@3 a2@3", target: "4 a2 a3", owned: "?", after: "3<3 unrevoked a2@3 / a1@3"},
		{name: "fewer partitions, which the client has already given up", before: "3<3 stable a1@3 a2@3", target: "4 a2 a3", owned: "a2",
			after: "4<3 stable a2@3 a3@4"},
		{name: "not revoked yet", before: "3<3 unrevoked a2@3 / a1@3", target: "4 a2 a3", owned: "a1 a2", after: "3<3 unrevoked a2@3 / a1@3"},
		{name: "revocation status unknown", before: "3<3 unrevoked a2@3 / a1@3", target: "4 a2 a3", owned: "?",
			after: "3<3 unrevoked a2@3 / a1@3"},
		{name: "revoked", before: "3<3 unrevoked a2@3 / a1@3", target: "4 a2 a3", owned: "a2", after: "4<3 stable a2@3 a3@4"},
		{name: "revoked, but the next partitions are not free", before: "3<3 unrevoked a2@3 / a1@3", target: "4 a2 a3", owned: "a2",
			held: "a3", after: "4<3 unreleased a2@3"},
		{name: "revoked, but there is a newer target", before: "3<3 unrevoked a2@3 a3@3 / a1@3", target: "6 a3", owned: "a2 a3",
			after: "3<3 unrevoked a3@3 / a2@3"},
		{name: "revoked and given back", before: "3<3 unrevoked a2@3 / a1@3", target: "5 a1 a2", owned: "a2", after: "5<3 stable a1@5 a2@3"},
		{name: "still waiting", before: "4<3 unreleased a1@3", target: "4 a1 a2", owned: "?", held: "a2", after: "4<4 unreleased a1@3"},
		{name: "some partitions are free now", before: "4<4 unreleased a1@3", target: "4 a1 a2 a3", owned: "?", held: "a3",
			after: "4<4 unreleased a1@3 a2@4"},
		{name: "all partitions are free now", before: "4<4 unreleased a1@3", target: "4 a1 a2", owned: "?", after: "4<4 stable a1@3 a2@4"},
		{name: "a newer target while waiting", before: "4<4 unreleased a1@3", target: "5 a2", owned: "?", after: "4<4 unrevoked / a1@3"},
		{name: "an unsubscribed topic", before: "3<3 stable a1@3 b1@3", target: "3 a1 b1", owned: "?", topics: "a", after: "3<3 unrevoked a1@3 / b1@3"},
		{name: "an unsubscribed topic, whose partitions are revoked", before: "3<3 stable a1@3 b1@3", target: "3 a1 b1", owned: "", topics: "a",
			after: "3<3 stable a1@3"},
		{name: "an unsubscribed topic while other partitions are being revoked", before: "3<3 unrevoked a1@3 b1@3 / a2@3", target: "4 a1 b1", owned: "?", topics: "a",
			after: "3<3 unrevoked a1@3 / a2@3 b1@3"},
		{name: "an unsubscribed topic is revoked before there is a new target", before: "3<3 unrevoked a1@3 / b1@3", target: "3 a1 b1", owned: "a1", topics: "a",
			after: "3<3 stable a1@3"},
		{name: "a target with a topic that is no longer subscribed", before: "3<3 stable a1@3", target: "4 a1 b1", owned: "?", topics: "a",
			after: "4<3 stable a1@3"},
		{name: "a new member", before: "0<0 stable", target: "2 a1", owned: "", after: "2<0 stable a1@2"},
		{name: "a static member returns", before: "0<0 stable a1@0", target: "4 a1", owned: "", after: "4<0 stable a1@0"},
	} {
		subscribed := test.topics
		if subscribed == "" {
			subscribed = "a b"
		}
		r := reconciliation{
			subscriptionChanged: test.topics != "",
			subscribes:          func(id kafka.TopicID) bool { return strings.Contains(subscribed, string(id[:1])) },
			heldByOther: func(p assign.Partition) bool {
				return slices.Contains(withoutEpochs(parseOwned(test.held)), p)
			},
		}
		epoch, partitions, _ := strings.Cut(test.target, " ")
		_, _ = fmt.Sscan(epoch, &r.epoch)
		r.target = withoutEpochs(parseOwned(partitions))
		if test.owned != "?" {
			r.owned = append([]assign.Partition{}, withoutEpochs(parseOwned(test.owned))...)
		}
		if got := showAssignment(parseAssignment(test.before).reconcile(&r)); got != test.after {
			t.Errorf("%s: got %s, want %s", test.name, got, test.after)
		}
	}
}

var memberStates = []string{"stable", "unrevoked", "unreleased"}

func parseAssignment(text string) (a memberAssignment) {
	current, revoking, _ := strings.Cut(text, " /")
	fields := strings.SplitN(current, " ", 3)
	_, _ = fmt.Sscanf(fields[0], "%d<%d", &a.epoch, &a.previousEpoch)
	a.state = member.State(slices.Index(memberStates, fields[1]))
	if len(fields) == 3 {
		a.assigned = parseOwned(fields[2])
	}
	a.revoking = parseOwned(revoking)
	return a
}

func parseOwned(text string) (owned []ownedPartition) {
	for _, word := range strings.Fields(text) {
		p := ownedPartition{Partition: assign.Partition{Topic: kafka.TopicID{word[0]}}}
		_, _ = fmt.Sscanf(word[1:], "%d@%d", &p.Number, &p.epoch)
		owned = append(owned, p)
	}
	return owned
}

func showAssignment(a memberAssignment) string {
	text := fmt.Sprintf("%d<%d %s", a.epoch, a.previousEpoch, memberStates[a.state])
	for i, owned := range [][]ownedPartition{a.assigned, a.revoking} {
		if i == 1 && len(owned) > 0 {
			text += " /"
		}
		for _, p := range owned {
			text += fmt.Sprintf(" %c%d@%d", p.Topic[0], p.Number, p.epoch)
		}
	}
	return text
}
