package consumer

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// JoinGroup adds a member to a group. It usually replies when the next generation begins, which can take as long as the
// rebalance timeout.
func (s *Service) JoinGroup(c member.Client, req *kmsg.JoinGroupRequest, reply func(*kmsg.JoinGroupResponse)) {
	version := req.Version // a waiting member keeps answer, which must not keep the request
	answer := func(resp *kmsg.JoinGroupResponse) {
		resp.Version = version
		reply(resp)
	}
	fail := func(code kafka.ErrorCode) { answer(joinFailed(req.MemberID, code)) }
	session := member.Milliseconds(req.SessionTimeoutMillis)
	switch {
	case req.Group == "":
		fail(kafka.InvalidGroupID)
	case session < s.config.Classic.MinSessionTimeout || session > s.config.Classic.MaxSessionTimeout:
		fail(kafka.InvalidSessionTimeout)
	default:
		join := func(m *Machine, d *decision) {
			if c.Taken != nil {
				c.Taken()
			}
			m.joinGroup(d, c, req, answer)
		}
		s.decide(req.Group, join, func(code kafka.ErrorCode) { answer(joinFailed("", code)) })
	}
}

// SyncGroup returns the assignment of a member. It replies once the group leader has sent the assignments.
func (s *Service) SyncGroup(req *kmsg.SyncGroupRequest, reply func(*kmsg.SyncGroupResponse)) {
	answer := func(resp *kmsg.SyncGroupResponse) {
		resp.Version = req.Version
		reply(resp)
	}
	fail := func(code kafka.ErrorCode) { answer(syncFailed(code)) }
	switch {
	case req.Version >= 5 && (req.ProtocolType == nil || req.Protocol == nil):
		fail(kafka.InconsistentGroupProtocol)
	case req.Group == "":
		fail(kafka.InvalidGroupID)
	default:
		s.decide(req.Group, func(m *Machine, d *decision) { m.syncGroup(d, req, answer) }, fail)
	}
}

// Heartbeat renews a member's session. It succeeds while the group is being loaded. As in Kafka, the response does not
// wait until earlier records are committed. A member sends its next heartbeat only after it gets the response, so
// waiting would make members lose their sessions whenever the log cannot commit.
func (s *Service) Heartbeat(req *kmsg.HeartbeatRequest, reply func(*kmsg.HeartbeatResponse)) {
	answer := func(code kafka.ErrorCode) {
		resp := kmsg.NewPtrHeartbeatResponse()
		resp.Version, resp.ErrorCode = req.Version, code.Code()
		reply(resp)
	}
	if req.Group == "" {
		answer(kafka.InvalidGroupID)
		return
	}
	s.decide(req.Group, func(m *Machine, _ *decision) { answer(m.heartbeat(req)) }, func(code kafka.ErrorCode) {
		if code == kafka.CoordinatorLoadInProgress {
			code = kafka.None
		}
		answer(code)
	})
}

// LeaveGroup removes members from a group.
func (s *Service) LeaveGroup(req *kmsg.LeaveGroupRequest, reply func(*kmsg.LeaveGroupResponse)) {
	fail := func(code kafka.ErrorCode) {
		resp := kmsg.NewPtrLeaveGroupResponse()
		resp.Version, resp.ErrorCode = req.Version, code.Code()
		reply(resp)
	}
	if req.Group == "" {
		fail(kafka.InvalidGroupID)
		return
	}
	s.decide(req.Group, func(m *Machine, d *decision) { m.leaveGroup(d, req, reply) }, fail)
}
