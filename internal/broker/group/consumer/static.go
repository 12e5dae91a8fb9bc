package consumer

import (
	"github.com/gregorhq/gregor/internal/broker/group/member"
)

// Static members (KIP-345) have an instance id. When such a member restarts, the new process takes over the partitions
// of the old one. If either process uses the classic protocol, the new one can take over at any time. If both use the
// consumer protocol, the old process must first leave with member epoch -2, which means that the member will return. If
// the old process crashes without leaving, the new one gets UNRELEASED_INSTANCE_ID until the old session expires.

// replaceStatic transfers a static member's subscription and partitions to a new process with the same instance
// id.
func (c *consumerChange) replaceStatic(old *consumerMember, id string) *consumerMember {
	m := *old
	m.id, m.timers = id, new(member.Timers)
	m.epoch, m.previousEpoch = 0, 0
	c.remove(old)
	delete(c.removed, id) // the new process may use the same member id
	c.write(c.group.memberRecord(&m))
	if m.target != nil {
		c.write(c.group.memberTargetRecord(id, m.target))
	}
	c.write(c.group.assignmentRecord(id, m.memberAssignment))
	return &m
}

// suspend retains a static member that is leaving temporarily. It resets the epochs of the member's partitions to 0, so
// that the next process with the same instance id can commit offsets for them in any epoch.
func (g *consumerGroup) suspend(d *decision, m *consumerMember) {
	a := memberAssignment{epoch: member.LeaveStaticEpoch, previousEpoch: m.previousEpoch}
	for _, p := range m.assigned {
		a.assigned = append(a.assigned, ownedPartition{Partition: p.Partition})
	}
	d.Append(g.assignmentRecord(m.id, a))
}
