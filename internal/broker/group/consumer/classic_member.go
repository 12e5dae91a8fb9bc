package consumer

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// classicMember is a member of a classic group.
type classicMember struct {
	id               string
	instanceID       *string // nil unless the member is static (KIP-345)
	clientID, host   string
	sessionTimeout   time.Duration
	rebalanceTimeout time.Duration
	protocols        []protocol // in the member's order of preference
	assignment       []byte
	bytes            int64 // memory charged to the group for this member

	// isNew is true until the member has joined its first generation. Only new members can expire while they wait in
	// JoinGroup.
	isNew     bool
	replyJoin func(*kmsg.JoinGroupResponse) // answers a waiting JoinGroup request; may be nil
	replySync func(*kmsg.SyncGroupResponse) // answers a waiting SyncGroup request; may be nil
	session   member.Deadline
}

// protocolBytes is the size of a protocol without its name and metadata.
const protocolBytes = 40

type protocol struct {
	name     string
	metadata []byte // opaque, never nil
}

// update updates the member from a JoinGroup request. It copies the data, because the request's memory may be reused.
func (m *classicMember) update(c member.Client, req *kmsg.JoinGroupRequest) {
	m.clientID, m.host = strings.Clone(c.ID), strings.Clone(c.Host)
	m.sessionTimeout = member.Milliseconds(req.SessionTimeoutMillis)
	m.rebalanceTimeout = member.Milliseconds(req.RebalanceTimeoutMillis)
	if req.Version < 1 {
		m.rebalanceTimeout = m.sessionTimeout
	}
	m.protocols = make([]protocol, len(req.Protocols))
	for i, p := range req.Protocols {
		m.protocols[i] = protocol{name: strings.Clone(p.Name), metadata: append([]byte{}, p.Metadata...)}
	}
}

// metadata returns the member's metadata for a protocol, or nil if it does not support the protocol.
func (m *classicMember) metadata(name string) []byte {
	for _, p := range m.protocols {
		if p.name == name {
			return p.metadata
		}
	}
	return nil
}

// matches reports whether a JoinGroup request has the same protocols as the member.
func (m *classicMember) matches(protocols []kmsg.JoinGroupRequestProtocol) bool {
	return slices.EqualFunc(m.protocols, protocols, func(p protocol, q kmsg.JoinGroupRequestProtocol) bool {
		return p.name == q.Name && bytes.Equal(p.metadata, q.Metadata)
	})
}

// parkJoin holds a JoinGroup request until the next generation begins. Any earlier request from the same member fails
// with REBALANCE_IN_PROGRESS.
func (m *classicMember) parkJoin(d *decision, reply func(*kmsg.JoinGroupResponse)) {
	m.failJoin(d, kafka.RebalanceInProgress)
	m.replyJoin = reply
}

// finishJoin answers the member's JoinGroup request, if one is waiting.
func (m *classicMember) finishJoin(d *decision, resp *kmsg.JoinGroupResponse) {
	if m.replyJoin != nil {
		answerJoin(d, m.replyJoin, resp)
		m.replyJoin = nil
	}
}

func (m *classicMember) failJoin(d *decision, code kafka.ErrorCode) {
	m.finishJoin(d, joinFailed(m.id, code))
}

// answerJoin answers a JoinGroup request once all records that the coordinator has written so far are committed.
func answerJoin(d *decision, reply func(*kmsg.JoinGroupResponse), resp *kmsg.JoinGroupResponse) {
	d.Answer(func(err error) {
		if err != nil {
			resp = joinFailed("", statemachine.CoordinatorError(err))
		}
		reply(resp)
	})
}

// joinFailed returns the response for an error. As in Kafka, memberID is empty if the group is not a classic group,
// if the coordinator cannot handle the request or store its result, and if the member has been removed while it waited.
func joinFailed(memberID string, code kafka.ErrorCode) *kmsg.JoinGroupResponse {
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.ErrorCode, resp.MemberID, resp.Generation = code.Code(), strings.Clone(memberID), -1
	return resp
}

// finishSync answers the member's SyncGroup request, if one is waiting.
func (m *classicMember) finishSync(d *decision, resp *kmsg.SyncGroupResponse) {
	if m.replySync != nil {
		answerSync(d, m.replySync, resp)
		m.replySync = nil
	}
}

func answerSync(d *decision, reply func(*kmsg.SyncGroupResponse), resp *kmsg.SyncGroupResponse) {
	d.Answer(func(err error) {
		if err != nil {
			resp = syncFailed(statemachine.CoordinatorError(err))
		}
		reply(resp)
	})
}

func syncFailed(code kafka.ErrorCode) *kmsg.SyncGroupResponse {
	resp := kmsg.NewPtrSyncGroupResponse()
	resp.ErrorCode = code.Code()
	resp.MemberAssignment = []byte{}
	return resp
}

// failRequests answers the member's waiting requests with an error. It does so immediately, without waiting for any
// records to be committed.
func (m *classicMember) failRequests(code kafka.ErrorCode) {
	join, sync := m.replyJoin, m.replySync
	m.replyJoin, m.replySync = nil, nil
	if join != nil {
		join(joinFailed(m.id, code))
	}
	if sync != nil {
		sync(syncFailed(code))
	}
}

// renewSession resets the member's session to expire after timeout.
func (g *classicGroup) renewSession(m *classicMember, timeout time.Duration) {
	m.session.Set(g.machine.Host, timeout, func(d *decision) { g.expireSession(d, m) })
}

// expireSession removes a member whose session has timed out. A member with a waiting request does not expire, unless
// it is new.
func (g *classicGroup) expireSession(d *decision, m *classicMember) {
	if g.byID[m.id] != m || !m.isNew && (m.replyJoin != nil || m.replySync != nil) {
		return
	}
	g.removeMember(d, m)
	g.afterRemoval(d, m)
}

// addMember adds a member. The first member becomes the leader, and determines the group's protocol type.
func (g *classicGroup) addMember(m *classicMember, protocolType string) {
	if len(g.members) == 0 {
		g.protocolType = strings.Clone(protocolType)
	}
	if g.leader == "" {
		g.leader = m.id
	}
	g.countMember(m)
	g.members = append(g.members, m)
	g.byID[m.id] = m
	if m.instanceID != nil {
		g.static[*m.instanceID] = m.id
	}
}

// removeMember removes a member. Its waiting requests are answered with UNKNOWN_MEMBER_ID.
func (g *classicGroup) removeMember(d *decision, m *classicMember) {
	m.session.Clear()
	g.Use(-m.bytes)
	m.bytes = 0
	m.finishJoin(d, joinFailed("", kafka.UnknownMemberID))
	m.finishSync(d, syncFailed(kafka.UnknownMemberID))
	delete(g.byID, m.id)
	delete(g.unsynced, m.id)
	if m.instanceID != nil && g.static[*m.instanceID] == m.id {
		delete(g.static, *m.instanceID)
	}
	g.members = slices.DeleteFunc(g.members, func(other *classicMember) bool { return other == m })
	if g.leader == m.id {
		g.leader = ""
		if len(g.members) > 0 {
			g.leader = g.members[0].id
		}
	}
}

// afterRemoval writes the departure of the removed members to the log. Then it starts a rebalance, or completes the
// current one if all remaining members have joined.
func (g *classicGroup) afterRemoval(d *decision, removed ...*classicMember) {
	g.recordDeparture(d, removed)
	switch g.state {
	case stable, completingRebalance:
		g.prepareRebalance(d)
	case preparingRebalance:
		g.completeIfAllJoined(d)
	}
}

// countMember updates the memory accounting after a member is added or changed.
func (g *classicGroup) countMember(m *classicMember) {
	size := int64(member.Bytes + len(m.id) + len(m.clientID) + len(m.assignment))
	for _, p := range m.protocols {
		size += int64(protocolBytes + len(p.name) + len(p.metadata))
	}
	g.Use(size - m.bytes)
	m.bytes = size
}

// newMemberTimeout is how long a new member can wait for its first generation. After that, the coordinator assumes that
// the client has failed, and removes the member. The timeout is longer than most session timeouts, because a rebalance
// can outlast a session timeout.
const newMemberTimeout = 5 * time.Minute
