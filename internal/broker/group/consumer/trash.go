package consumer

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Holders returns the members that may own a partition of a topic with the name. The assignments have no ids.
func (g *classicGroup) Holders(topic string) (ids []string) {
	if !g.Subscribes(topic) {
		return nil
	}
	for _, m := range g.members {
		isRebalancing := g.state != stable || g.unsynced[m.id] // members may keep their partitions meanwhile
		if !m.isNew && (isRebalancing || m.isAssigned(topic)) {
			ids = append(ids, m.id)
		}
	}
	return ids
}

func (m *classicMember) isAssigned(topic string) bool {
	var assignment kmsg.ConsumerMemberAssignment
	isTopic := func(t kmsg.ConsumerMemberAssignmentTopic) bool { return t.Topic == topic && len(t.Partitions) > 0 }
	return assignment.ReadFrom(m.assignment) == nil && slices.ContainsFunc(assignment.Topics, isTopic)
}

// Remind starts a rebalance. Only the members assign partitions, and librdkafka keeps those of a missing topic until the next one.
func (g *classicGroup) Remind(d *decision) {
	if g.state == stable {
		g.rebalance(d)
	}
}

// Fence removes members as if their sessions had expired. It spares those that only wait for the rest of a rebalance.
func (g *classicGroup) Fence(d *decision, ids []string) {
	var removed []*classicMember
	for _, id := range ids {
		if m := g.byID[id]; m.replyJoin == nil && m.replySync == nil {
			g.removeMember(d, m)
			removed = append(removed, m)
		}
	}
	if len(removed) > 0 {
		g.afterRemoval(d, removed...)
	}
}

// Holders returns the members that may own a partition of a topic with the name, which is missing. The assignments have only ids.
func (g *consumerGroup) Holders(topic string) []string {
	if !g.Subscribes(topic) {
		return nil
	}
	isTopic := func(p ownedPartition) bool {
		_, exists := g.machine.Topics.NameOf(p.Topic)
		return !exists
	}
	return slices.DeleteFunc(g.memberIDs(), func(id string) bool {
		m := g.members[id]
		return !slices.ContainsFunc(m.assigned, isTopic) && !slices.ContainsFunc(m.revoking, isTopic)
	})
}

// Remind does nothing, because each member's next heartbeat brings it the changes of its topics.
func (g *consumerGroup) Remind(*decision) {}

// Fence removes members as if their sessions had expired.
func (g *consumerGroup) Fence(d *decision, ids []string) {
	var members []*consumerMember
	for _, id := range ids {
		members = append(members, g.members[id])
	}
	g.removeMembers(d, members...)
}
