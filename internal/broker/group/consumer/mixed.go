package consumer

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// While the clients of a consumer group are being upgraded, some of its members still use the classic protocol. They
// are called classic members here. The coordinator treats their JoinGroup requests as heartbeats, and assigns their
// partitions itself. The response to SyncGroup contains the assignment. The generation field in a classic member's
// requests holds the member epoch.
//
// When a classic member has to give up partitions, or can take on more, its next Heartbeat request fails with
// REBALANCE_IN_PROGRESS. The client then rejoins. Other members do not wait for it.

// joinClassic handles a JoinGroup request for a non-empty consumer group.
func (g *consumerGroup) joinClassic(d *decision, from member.Client, req *kmsg.JoinGroupRequest, reply func(*kmsg.JoinGroupResponse)) {
	fail := func(code kafka.ErrorCode) { answerJoin(d, reply, joinFailed("", code)) }
	if code := g.checkJoin(req); code != kafka.None {
		fail(code)
		return
	}
	memberID := req.MemberID
	if memberID == "" {
		memberID = from.ID + "-" + newUUID(g.machine.Host)
		if req.Version >= 4 && req.InstanceID == nil {
			reply(joinFailed(memberID, kafka.MemberIDRequired)) // as in a classic group
			return
		}
	}
	beat, classic, ok := g.asHeartbeat(memberID, req)
	if !ok {
		fail(kafka.InconsistentGroupProtocol)
		return
	}
	c := g.change()
	if _, err := c.apply(from, beat, classic); err != nil {
		fail(kafka.AsErrorCode(err))
		return
	}
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.MemberID, resp.Generation = c.member.id, c.member.epoch
	resp.ProtocolType, resp.Protocol = kmsg.StringPtr(consumerProtocol), &classic.protocols[0].name
	if !c.downgrade(d, c.epoch != g.epoch || !c.settled()) {
		c.commit(d)
		d.Answer(func(error) { g.expectSync(resp.MemberID) })
	}
	answerJoin(d, reply, resp)
}

// checkJoin returns an error if a client cannot join as a classic member.
func (g *consumerGroup) checkJoin(req *kmsg.JoinGroupRequest) kafka.ErrorCode {
	config, size := g.machine.config, 0
	for _, p := range req.Protocols {
		size += len(p.Name) + len(p.Metadata)
	}
	switch {
	case size > member.MaxSubscriptionBytes:
		return kafka.InvalidRequest
	case !config.Upgrade && !config.Downgrade || !g.supports(req):
		return kafka.InconsistentGroupProtocol
	}
	if err := g.checkCapacity(req.MemberID, req.InstanceID); err != nil {
		return kafka.AsErrorCode(err)
	}
	if req.InstanceID != nil && req.MemberID != "" {
		if err := member.CheckInstance(g.static[*req.InstanceID], req.MemberID, *req.InstanceID); err != nil {
			return kafka.AsErrorCode(err)
		}
	}
	return kafka.None
}

// asHeartbeat converts a JoinGroup request to a heartbeat. ok is false if the metadata in the request is invalid.
func (g *consumerGroup) asHeartbeat(
	memberID string, req *kmsg.JoinGroupRequest,
) (beat *kmsg.ConsumerGroupHeartbeatRequest, classic *classicMetadata, ok bool) {
	var subscription kmsg.ConsumerMemberMetadata
	if subscription.ReadFrom(req.Protocols[0].Metadata) != nil {
		return nil, nil, false
	}
	beat = kmsg.NewPtrConsumerGroupHeartbeatRequest()
	beat.Group, beat.MemberID, beat.InstanceID, beat.RackID = req.Group, memberID, req.InstanceID, subscription.Rack
	beat.SubscribedTopicNames, beat.SubscribedTopicRegex = subscription.Topics, kmsg.StringPtr("")
	beat.RebalanceTimeoutMillis = req.RebalanceTimeoutMillis
	if req.Version < 1 {
		beat.RebalanceTimeoutMillis = req.SessionTimeoutMillis
	}
	// The list must not be nil, which would mean that the member's partitions have not changed. Version 0 of the
	// metadata has no list of owned partitions. An empty list is correct for clients that send this version, because
	// they give up all of their partitions before they join.
	beat.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for _, t := range subscription.OwnedPartitions {
		beat.Topics = append(beat.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: g.machine.Topics.IDOf(t.Topic), Partitions: t.Partitions})
	}
	classic = &classicMetadata{sessionTimeoutMs: req.SessionTimeoutMillis}
	for _, p := range req.Protocols {
		classic.protocols = append(classic.protocols, protocol{p.Name, p.Metadata})
	}
	return beat, classic, true
}

// supports reports whether a JoinGroup request uses the consumer protocol type and shares a protocol with all other
// classic members. If the group admitted a member that fails this check, it could never be converted back to a classic
// group.
func (g *consumerGroup) supports(req *kmsg.JoinGroupRequest) bool {
	return req.ProtocolType == consumerProtocol && slices.ContainsFunc(req.Protocols, func(p kmsg.JoinGroupRequestProtocol) bool {
		for id, m := range g.members { // any order
			if id != req.MemberID && m.classic != nil && !slices.ContainsFunc(m.classic.protocols, func(q protocol) bool { return q.name == p.Name }) {
				return false
			}
		}
		return true
	})
}

// expectSync starts the timeout for the SyncGroup request of a member that has joined.
func (g *consumerGroup) expectSync(memberID string) {
	if m := g.members[memberID]; m != nil {
		m.timers.Rejoin.Clear()
		g.limitRejoin(m)
	}
}

// limitRejoin starts the timeout for the JoinGroup or SyncGroup request that the member has to send next. When the
// timeout expires, the group removes the member. limitRejoin does nothing if the timeout is already running.
func (g *consumerGroup) limitRejoin(m *consumerMember) {
	if !m.timers.Rejoin.IsSet() {
		m.timers.Rejoin.Set(g.machine.Host, member.Milliseconds(m.rebalanceTimeoutMs), func(d *decision) { g.expire(d, m) })
	}
}

// validate returns the member identified by the ids in a classic protocol request.
func (g *consumerGroup) validate(memberID string, instanceID *string) (*consumerMember, kafka.ErrorCode) {
	m := g.members[memberID]
	if instanceID != nil {
		m = g.members[g.static[*instanceID]]
		if err := member.CheckInstance(m.standing().ID, memberID, *instanceID); err != nil {
			return nil, kafka.AsErrorCode(err)
		}
	}
	if m == nil {
		return nil, kafka.UnknownMemberID
	}
	return m, kafka.None
}

// validateClassic is like validate, but returns an error if the member uses the consumer protocol.
func (g *consumerGroup) validateClassic(memberID string, instanceID *string) (*consumerMember, kafka.ErrorCode) {
	m, code := g.validate(memberID, instanceID)
	if code == kafka.None && m.classic == nil {
		return nil, kafka.UnknownMemberID
	}
	return m, code
}

// syncClassic handles a SyncGroup request from a classic member.
func (g *consumerGroup) syncClassic(d *decision, req *kmsg.SyncGroupRequest, reply func(*kmsg.SyncGroupResponse)) {
	m, code := g.validateClassic(req.MemberID, req.InstanceID)
	requested := func(p protocol) bool { return req.Protocol == nil || p.name == *req.Protocol }
	switch {
	case code != kafka.None:
	case req.Generation != m.epoch:
		code = kafka.IllegalGeneration
	case req.ProtocolType != nil && *req.ProtocolType != consumerProtocol || !slices.ContainsFunc(m.classic.protocols, requested):
		code = kafka.InconsistentGroupProtocol
	case m.epoch < g.assignmentEpoch && m.state != member.Unrevoked:
		g.limitRejoin(m)
		code = kafka.RebalanceInProgress
	}
	if code != kafka.None {
		answerSync(d, reply, syncFailed(code))
		return
	}
	m.timers.Rejoin.Clear()
	g.renewSession(m)
	resp := kmsg.NewPtrSyncGroupResponse()
	resp.ProtocolType, resp.Protocol, resp.MemberAssignment = req.ProtocolType, req.Protocol, g.encodeAssignment(m)
	answerSync(d, reply, resp)
}

// encodeAssignment encodes a classic member's partitions in the assignment format of classic clients. It uses the same
// format version as the member's own metadata.
func (g *consumerGroup) encodeAssignment(m *consumerMember) []byte {
	var subscription kmsg.ConsumerMemberMetadata
	_ = subscription.ReadFrom(m.classic.protocols[0].metadata) // cannot fail: asHeartbeat or convert already parsed it
	a := kmsg.NewConsumerMemberAssignment()
	a.Version = subscription.Version
	for _, t := range g.describePartitions(withoutEpochs(m.assigned)).TopicPartitions {
		a.Topics = append(a.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	return a.AppendTo(nil)
}

// heartbeatClassic handles a Heartbeat request from a classic member.
func (g *consumerGroup) heartbeatClassic(req *kmsg.HeartbeatRequest) kafka.ErrorCode {
	m, code := g.validateClassic(req.MemberID, req.InstanceID)
	switch {
	case code != kafka.None:
		return code
	case req.Generation != m.epoch:
		return kafka.IllegalGeneration
	}
	g.renewSession(m)
	if m.epoch < g.assignmentEpoch || m.state == member.Unrevoked || m.state == member.Unreleased && !g.waits(m) || g.needsJoin() {
		g.limitRejoin(m)
		return kafka.RebalanceInProgress
	}
	return kafka.None
}

// needsJoin reports whether a classic member has to rejoin to trigger a new target assignment. This is not necessary if
// any member uses the consumer protocol, because the coordinator computes the assignment on that member's next
// heartbeat. Static members that have left temporarily do not count, because they send no heartbeats.
func (g *consumerGroup) needsJoin() bool {
	if g.epoch == g.assignmentEpoch || !g.canAssign() {
		return false
	}
	for _, m := range g.members { // any order
		if m.classic == nil && m.epoch != member.LeaveStaticEpoch {
			return false
		}
	}
	return true
}

// waits reports whether another member still owns a partition in m's target assignment.
func (g *consumerGroup) waits(m *consumerMember) bool {
	return slices.ContainsFunc(m.target, func(p assign.Partition) bool {
		owner, ok := g.owners[p]
		return ok && owner != m.id
	})
}

// leaveClassic handles a LeaveGroup request. Classic members send it to leave the group. Administrators send it to
// remove members of either protocol.
func (g *consumerGroup) leaveClassic(d *decision, req *kmsg.LeaveGroupRequest, resp *kmsg.LeaveGroupResponse) {
	var leaving []*consumerMember
	leave := func(memberID string, instanceID *string) int16 {
		if memberID == "" && instanceID != nil {
			memberID = g.static[*instanceID]
		}
		m, code := g.validate(memberID, instanceID)
		if code == kafka.None && !slices.Contains(leaving, m) {
			leaving = append(leaving, m)
		}
		return code.Code()
	}
	if req.Version < 3 {
		resp.ErrorCode = leave(req.MemberID, nil)
	}
	for _, member := range req.Members {
		left := kmsg.NewLeaveGroupResponseMember()
		left.MemberID, left.InstanceID = member.MemberID, member.InstanceID
		left.ErrorCode = leave(member.MemberID, member.InstanceID)
		resp.Members = append(resp.Members, left)
	}
	if len(leaving) > 0 {
		g.removeMembers(d, leaving...)
	}
}
