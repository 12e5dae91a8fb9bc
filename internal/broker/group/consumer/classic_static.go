package consumer

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// replaceStatic handles the restart of a static member (KIP-345). The new process gets a new member id and
// replaces the old process, whose member id is fenced.
//
// If the group is stable and would choose the same protocol again, there is no rebalance: the member keeps its
// assignment. The new id is written to the log, so that the next coordinator knows it.
func (g *classicGroup) replaceStatic(
	d *decision, m *classicMember, id string, c member.Client, req *kmsg.JoinGroupRequest, reply func(*kmsg.JoinGroupResponse),
) {
	formerID, formerLeader := m.id, g.leader
	m.failJoin(d, kafka.FencedInstanceID)
	m.finishSync(d, syncFailed(kafka.FencedInstanceID))
	delete(g.byID, formerID)
	m.id = id
	g.byID[id], g.static[*m.instanceID] = m, id
	if g.unsynced[formerID] {
		delete(g.unsynced, formerID)
		g.unsynced[id] = true
	}
	if g.leader == formerID {
		g.leader = id
	}
	m.update(c, req)
	g.countMember(m)
	g.renewSession(m, m.sessionTimeout)
	if g.state != stable || g.vote() != g.protocol {
		m.parkJoin(d, reply)
		g.rebalance(d)
		return
	}
	g.readTopics()
	d.Append(g.groupRecord(nil))
	resp := g.joinResponse(m)
	switch {
	case req.Version >= 9:
		// The leader must know that it is the leader, but should not send a new assignment (KIP-814).
		resp.SkipAssignment = m.id == g.leader
	default:
		// Versions before 9 have no such flag. If the client is the leader, the response names the client's former
		// member id as the leader. The client then concludes that it is a follower, and does not send a new assignment.
		resp.LeaderID, resp.Members = formerLeader, nil
	}
	answerJoin(d, reply, resp)
}
