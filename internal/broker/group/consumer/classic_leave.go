package consumer

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// leaveGroup handles a LeaveGroup request. Since KIP-345, one request can name several members.
func (m *Machine) leaveGroup(d *decision, req *kmsg.LeaveGroupRequest, reply func(*kmsg.LeaveGroupResponse)) {
	resp := kmsg.NewPtrLeaveGroupResponse()
	resp.Version = req.Version
	switch g := m.Group(req.Group).(type) {
	case *classicGroup:
		g.removeMembers(d, req, resp)
	case *consumerGroup:
		g.leaveClassic(d, req, resp)
	default:
		leaveUnknownGroup(req, resp)
	}
	d.Answer(func(err error) {
		if err != nil {
			resp.ErrorCode, resp.Members = statemachine.CoordinatorError(err).Code(), nil
		}
		reply(resp)
	})
}

// leaveUnknownGroup fails the request with UNKNOWN_MEMBER_ID. Since v3, the error is reported per member rather than
// for the whole request.
func leaveUnknownGroup(req *kmsg.LeaveGroupRequest, resp *kmsg.LeaveGroupResponse) {
	if req.Version < 3 {
		resp.ErrorCode = kafka.UnknownMemberID.Code()
	}
	for _, leaving := range req.Members {
		left := kmsg.NewLeaveGroupResponseMember()
		left.MemberID, left.InstanceID, left.ErrorCode = leaving.MemberID, leaving.InstanceID, kafka.UnknownMemberID.Code()
		resp.Members = append(resp.Members, left)
	}
}

func (g *classicGroup) removeMembers(d *decision, req *kmsg.LeaveGroupRequest, resp *kmsg.LeaveGroupResponse) {
	someLeft := false
	var removed []*classicMember
	leave := func(memberID string, instanceID *string) int16 {
		m, code := g.leave(d, memberID, instanceID)
		if m != nil {
			removed = append(removed, m)
		}
		someLeft = someLeft || code == kafka.None
		return code.Code()
	}
	if req.Version < 3 {
		resp.ErrorCode = leave(req.MemberID, nil)
	}
	for _, leaving := range req.Members {
		left := kmsg.NewLeaveGroupResponseMember()
		left.MemberID, left.InstanceID = leaving.MemberID, leaving.InstanceID
		left.ErrorCode = leave(leaving.MemberID, leaving.InstanceID)
		resp.Members = append(resp.Members, left)
	}
	if someLeft { // as in Kafka, this starts a rebalance even if only pending ids were removed
		g.afterRemoval(d, removed...)
	}
}

// leave removes one member and returns it. The member is nil if the id was pending, which means that the coordinator
// had handed it out but the client had not joined with it yet. A static member can be identified by its instance id
// alone.
func (g *classicGroup) leave(d *decision, memberID string, instanceID *string) (*classicMember, kafka.ErrorCode) {
	if memberID == "" && instanceID != nil {
		memberID = g.static[*instanceID]
	} else if g.removePendingID(memberID) {
		return nil, kafka.None
	}
	m, code := g.validate(memberID, instanceID)
	if code == kafka.None {
		g.removeMember(d, m)
	}
	return m, code
}
