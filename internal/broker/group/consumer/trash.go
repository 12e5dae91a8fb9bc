package consumer

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Holds reports whether a member may own a partition of a topic with the name. The assignments have no ids.
func (g *classicGroup) Holds(topic string) bool {
	if !g.Subscribes(topic) {
		return false
	}
	if g.state != stable { // members may keep their partitions during a rebalance
		return true
	}
	for _, m := range g.members { // any order
		var assignment kmsg.ConsumerMemberAssignment
		isTopic := func(t kmsg.ConsumerMemberAssignmentTopic) bool { return t.Topic == topic && len(t.Partitions) > 0 }
		if assignment.ReadFrom(m.assignment) == nil && slices.ContainsFunc(assignment.Topics, isTopic) {
			return true
		}
	}
	return false
}

// Remind starts one rebalance for a topic that is being restored. Only the members assign partitions, and librdkafka keeps
// those of a missing topic until the next rebalance.
func (g *classicGroup) Remind(d *decision, restored kafka.TopicID) {
	if g.state == stable && g.remindedOf != restored {
		g.remindedOf = restored
		g.rebalance(d)
	}
}

// Holds reports whether a member may own a partition of a topic with the name, which is missing. The assignments have only ids.
func (g *consumerGroup) Holds(topic string) bool {
	if !g.Subscribes(topic) {
		return false
	}
	isTopic := func(p ownedPartition) bool {
		_, exists := g.machine.Topics.NameOf(p.Topic)
		return !exists
	}
	for _, m := range g.members { // any order
		if slices.ContainsFunc(m.assigned, isTopic) || slices.ContainsFunc(m.revoking, isTopic) {
			return true
		}
	}
	return false
}
