package consumer

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// syncGroup handles a SyncGroup request.
func (m *Machine) syncGroup(d *decision, req *kmsg.SyncGroupRequest, reply func(*kmsg.SyncGroupResponse)) {
	if consumers, ok := m.Group(req.Group).(*consumerGroup); ok {
		consumers.syncClassic(d, req, reply)
		return
	}
	g, ok := m.Group(req.Group).(*classicGroup)
	if !ok {
		answerSync(d, reply, syncFailed(kafka.UnknownMemberID))
		return
	}
	member, code := g.checkSync(req)
	if code != kafka.None {
		answerSync(d, reply, syncFailed(code))
		return
	}
	delete(g.unsynced, member.id)
	if g.state == stable {
		g.renewSession(member, member.sessionTimeout)
		answerSync(d, reply, g.syncResponse(member.assignment))
		return
	}
	member.finishSync(d, syncFailed(kafka.RebalanceInProgress)) // fail the member's earlier request, if any
	member.replySync = reply
	if member.id == g.leader {
		g.storeAssignment(d, req.GroupAssignment)
	}
}

func (g *classicGroup) checkSync(req *kmsg.SyncGroupRequest) (*classicMember, kafka.ErrorCode) {
	m, code := g.validate(req.MemberID, req.InstanceID)
	hasProtocol := g.generation > 0 && g.state != empty // the protocol's name can be empty
	differs := func(named *string, is string) bool { return named != nil && (is != "" || hasProtocol) && *named != is }
	switch {
	case code != kafka.None:
		return nil, code
	case req.Generation != g.generation:
		return nil, kafka.IllegalGeneration
	case differs(req.ProtocolType, g.protocolType) || differs(req.Protocol, g.protocol):
		return nil, kafka.InconsistentGroupProtocol
	case g.state == empty:
		return nil, kafka.UnknownMemberID
	case g.state == preparingRebalance:
		return nil, kafka.RebalanceInProgress
	}
	return m, kafka.None
}

// storeAssignment writes the leader's assignment to the log. Replaying the record makes the group stable. All waiting
// members are answered when the record is committed. Members that send SyncGroup later find the group stable, and their
// responses wait for the same commit.
func (g *classicGroup) storeAssignment(d *decision, decided []kmsg.SyncGroupRequestGroupAssignment) {
	assignments := make(map[string][]byte, len(g.members))
	for _, m := range g.members {
		assignments[m.id] = []byte{}
	}
	for _, a := range decided {
		if _, ok := assignments[a.MemberID]; ok {
			assignments[a.MemberID] = bytes.Clone(a.MemberAssignment)
		}
	}
	d.Append(g.groupRecord(assignments))
	generation := g.generation
	d.Answer(func(err error) {
		if err != nil {
			g.assignmentNotStored(generation)
		}
	})
	for _, m := range g.members {
		if m.replySync != nil {
			m.finishSync(d, g.syncResponse(assignments[m.id]))
			g.renewSession(m, m.sessionTimeout)
		}
	}
}

// assignmentNotStored starts another rebalance if the log has rejected the assignment because of its size. If the
// commit merely takes too long, the group is already stable, and stays stable. After any other error, this in-memory
// group is discarded, and a new Machine rebuilds it from the log.
func (g *classicGroup) assignmentNotStored(generation int32) {
	g.machine.Host.After(0, func(d *decision) {
		if g.state == completingRebalance && g.generation == generation {
			g.prepareRebalance(d)
		}
	})
}

// syncResponse returns the SyncGroup response for an assignment. The assignment is opaque. As in Kafka, a member that
// the leader has left out gets zero bytes.
func (g *classicGroup) syncResponse(assignment []byte) *kmsg.SyncGroupResponse {
	resp := kmsg.NewPtrSyncGroupResponse()
	resp.ProtocolType, resp.Protocol = kmsg.StringPtr(g.protocolType), kmsg.StringPtr(g.protocol)
	resp.MemberAssignment = append([]byte{}, assignment...)
	return resp
}

// heartbeat handles a Heartbeat request.
func (m *Machine) heartbeat(req *kmsg.HeartbeatRequest) kafka.ErrorCode {
	if consumers, ok := m.Group(req.Group).(*consumerGroup); ok {
		return consumers.heartbeatClassic(req)
	}
	g, ok := m.Group(req.Group).(*classicGroup)
	if !ok {
		return kafka.UnknownMemberID
	}
	member, code := g.validate(req.MemberID, req.InstanceID)
	switch {
	case code != kafka.None:
		return code
	case req.Generation != g.generation:
		return kafka.IllegalGeneration
	case g.state == empty:
		return kafka.UnknownMemberID
	}
	// The heartbeat also renews the session of a member that has to rejoin. In completingRebalance the heartbeat
	// succeeds, because the member has nothing to do.
	g.renewSession(member, member.sessionTimeout)
	if g.state == preparingRebalance {
		return kafka.RebalanceInProgress
	}
	return kafka.None
}
