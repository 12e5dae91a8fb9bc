package consumer

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// leaveConsumerGroup handles a member's final heartbeat. A static member can keep its membership, which avoids a
// rebalance if it returns before its session expires.
func (m *Machine) leaveConsumerGroup(d *decision, _ member.Client, req *kmsg.ConsumerGroupHeartbeatRequest) (*kmsg.ConsumerGroupHeartbeatResponse, error) {
	g, ok := m.Group(req.Group).(*consumerGroup)
	if !ok {
		return nil, kafka.Errorf(kafka.GroupIDNotFound, "Group %s not found.", req.Group)
	}
	sender := g.members[req.MemberID]
	if req.InstanceID != nil {
		sender = g.members[g.static[*req.InstanceID]]
		if err := member.CheckInstance(sender.standing().ID, req.MemberID, *req.InstanceID); err != nil {
			return nil, err
		}
	}
	if sender == nil {
		return nil, kafka.Errorf(kafka.UnknownMemberID, "Member %s is not a member of group %s.", req.MemberID, g.id)
	}
	if req.MemberEpoch == member.LeaveStaticEpoch {
		g.suspend(d, sender)
	} else {
		g.removeMembers(d, sender)
	}
	resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	resp.MemberID, resp.MemberEpoch = &sender.id, req.MemberEpoch
	return resp, nil
}

// removeMembers removes members that have left or failed, and bumps the group epoch.
func (g *consumerGroup) removeMembers(d *decision, members ...*consumerMember) {
	c := g.change()
	for _, m := range members {
		c.remove(m)
	}
	if c.downgrade(d, true) {
		return
	}
	for _, m := range members {
		c.dropRegex(m.subscription.regex)
	}
	c.updateEpoch(true)
	if len(c.members()) == 0 {
		c.write(g.targetRecord(c.epoch, 0)) // so that the next member to join is assigned immediately
	}
	c.commit(d)
}

func (c *consumerChange) remove(m *consumerMember) {
	c.removed[m.id] = true
	for _, kind := range []int16{keyMemberAssignment, keyMemberTarget, keyConsumerMember} {
		c.write(member.Tombstone(kind, c.group.id, m.id))
	}
}
