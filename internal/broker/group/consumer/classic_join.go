package consumer

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// joinGroup handles a JoinGroup request.
func (m *Machine) joinGroup(d *decision, c member.Client, req *kmsg.JoinGroupRequest, reply func(*kmsg.JoinGroupResponse)) {
	fail := func(memberID string, code kafka.ErrorCode) {
		answerJoin(d, reply, joinFailed(memberID, code))
	}
	g, isClassic := m.Group(req.Group).(*classicGroup)
	instance := ""
	if req.InstanceID != nil {
		instance = *req.InstanceID
	}
	if code := member.CheckIDs(req.Group, c.ID, instance); code != kafka.None {
		fail(req.MemberID, code)
		return
	}
	consumers, ok := m.Group(req.Group).(*consumerGroup)
	other := m.Group(req.Group)
	switch {
	case other != nil && !isClassic && !ok && !other.Unused():
		fail("", kafka.InconsistentGroupProtocol)
		return
	case ok && len(consumers.members) > 0:
		consumers.joinClassic(d, c, req, reply)
		return
	case !isClassic && req.MemberID != "":
		fail(req.MemberID, kafka.UnknownMemberID)
		return
	case other != nil && !isClassic:
		d.Append(other.Tombstones()...)
		m.DropGroup(req.Group)
	}
	if !isClassic {
		g = newClassicGroup(m, req.Group)
		m.AddGroup(g)
		defer m.removeIfUnused(g)
	}
	switch {
	case !g.hasCapacityFor(req.MemberID):
		if old := g.byID[req.MemberID]; old != nil {
			g.removeMember(d, old)
		}
		g.removePendingID(req.MemberID)
		fail("", kafka.GroupMaxSizeReached)
		g.completeIfAllJoined(d) // the rebalance may have been waiting for this member
	case !g.supports(req.ProtocolType, req.Protocols):
		fail(req.MemberID, kafka.InconsistentGroupProtocol)
	case req.MemberID == "":
		g.joinWithoutID(d, c, req, reply)
	case g.removePendingID(req.MemberID):
		g.joinNewMember(d, strings.Clone(req.MemberID), c, req, reply)
	default:
		g.rejoin(d, c, req, reply)
	}
}

// hasCapacityFor checks group.max.size, and whether there is memory for a new member. During a rebalance, only the
// members that have already joined count, so those that join first stay in the group.
func (g *classicGroup) hasCapacityFor(memberID string) bool {
	limit := g.machine.config.Classic.MaxSize
	m := g.byID[memberID]
	if m == nil && !g.machine.HasMemory(member.MaxForMembers, g.id) {
		return false
	}
	switch g.state {
	case empty:
		return true
	case preparingRebalance:
		return m != nil && m.replyJoin != nil || g.joinedMembers() < limit
	}
	return m != nil || len(g.members) < limit
}

// joinedMembers returns the number of members waiting in JoinGroup.
func (g *classicGroup) joinedMembers() (n int) {
	for _, m := range g.members {
		if m.replyJoin != nil {
			n++
		}
	}
	return n
}

// joinWithoutID handles a client that has no member id yet.
func (g *classicGroup) joinWithoutID(
	d *decision, c member.Client, req *kmsg.JoinGroupRequest, reply func(*kmsg.JoinGroupResponse),
) {
	if req.InstanceID != nil {
		id := *req.InstanceID + "-" + newUUID(g.machine.Host)
		if old, ok := g.static[*req.InstanceID]; ok {
			g.replaceStatic(d, g.byID[old], id, c, req, reply)
		} else {
			g.joinNewMember(d, id, c, req, reply)
		}
		return
	}
	id := c.ID + "-" + newUUID(g.machine.Host)
	if req.Version < 4 {
		g.joinNewMember(d, id, c, req, reply)
		return
	}
	// The client has to rejoin with its new id (KIP-394). Otherwise, each time a client lost the response and retried,
	// it would leave a member behind, and the rebalance would wait for all of these members.
	//
	// The response does not wait until earlier records are committed, because nothing is written for the id. If the
	// response waited, the client could get a timeout instead of its id. It would then ask for another id, and the
	// rebalance would wait for the unused one.
	g.addPendingID(d, id, member.Milliseconds(req.SessionTimeoutMillis))
	reply(joinFailed(id, kafka.MemberIDRequired))
}

// joinNewMember adds a member and starts a rebalance.
func (g *classicGroup) joinNewMember(
	d *decision, id string, c member.Client, req *kmsg.JoinGroupRequest, reply func(*kmsg.JoinGroupResponse),
) {
	m := &classicMember{id: id, isNew: true}
	if req.InstanceID != nil {
		instance := strings.Clone(*req.InstanceID)
		m.instanceID = &instance
	}
	m.update(c, req)
	if g.state == preparingRebalance && g.initialDelay {
		g.joinedDuringDelay = true
	}
	g.addMember(m, req.ProtocolType)
	m.parkJoin(d, reply)
	g.renewSession(m, newMemberTimeout)
	g.rebalance(d)
}

// rejoin handles a JoinGroup request from an existing member.
func (g *classicGroup) rejoin(
	d *decision, c member.Client, req *kmsg.JoinGroupRequest, reply func(*kmsg.JoinGroupResponse),
) {
	m, code := g.validate(req.MemberID, req.InstanceID)
	if code == kafka.None && g.state == empty {
		code = kafka.UnknownMemberID
	}
	if code != kafka.None {
		answerJoin(d, reply, joinFailed(req.MemberID, code))
		return
	}
	// A member that rejoins with unchanged protocols may have lost the last response, so it gets the same response
	// again. The exception is the leader of a stable group, which rejoins in order to request a rebalance.
	if m.matches(req.Protocols) && (g.state == completingRebalance || g.state == stable && g.leader != m.id) {
		answerJoin(d, reply, g.joinResponse(m))
		return
	}
	m.update(c, req)
	g.countMember(m)
	m.parkJoin(d, reply)
	g.rebalance(d)
}

// joinResponse returns the JoinGroup response for the current generation. Only the leader receives the member list.
func (g *classicGroup) joinResponse(m *classicMember) *kmsg.JoinGroupResponse {
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.Generation, resp.MemberID, resp.LeaderID = g.generation, m.id, g.leader
	resp.ProtocolType, resp.Protocol = kmsg.StringPtr(g.protocolType), kmsg.StringPtr(g.protocol)
	if m.id == g.leader {
		resp.Members = g.joinResponseMembers()
	}
	return resp
}

func (g *classicGroup) joinResponseMembers() []kmsg.JoinGroupResponseMember {
	members := make([]kmsg.JoinGroupResponseMember, 0, len(g.members))
	for _, m := range g.members {
		member := kmsg.NewJoinGroupResponseMember()
		member.MemberID, member.InstanceID, member.ProtocolMetadata = m.id, m.instanceID, m.metadata(g.protocol)
		members = append(members, member)
	}
	return members
}

// removeIfUnused removes a group that is unused and has never had a generation, for example because the request that
// created it failed.
func (m *Machine) removeIfUnused(g *classicGroup) {
	if g.generation == 0 && g.Unused() && !m.HasOffsets(g.id) {
		m.DropGroup(g.id)
	}
}
