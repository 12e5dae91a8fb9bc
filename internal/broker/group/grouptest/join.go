package grouptest

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Coordinator is the part of group.Service through which members join.
type Coordinator interface {
	JoinGroup(member.Client, *kmsg.JoinGroupRequest, func(*kmsg.JoinGroupResponse))
	ConsumerGroupHeartbeat(member.Client, *kmsg.ConsumerGroupHeartbeatRequest, func(*kmsg.ConsumerGroupHeartbeatResponse))
}

// JoinRequest returns the first request of a classic member.
func JoinRequest(group string) *kmsg.JoinGroupRequest {
	req := kmsg.NewPtrJoinGroupRequest()
	req.Version, req.Group, req.ProtocolType = 5, group, "consumer"
	req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = 1_000_000, 10_000
	req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: make([]byte, 1000)}}
	return req
}

// JoinWithNewID joins a group with the id that the coordinator assigns.
func JoinWithNewID(s Coordinator, req *kmsg.JoinGroupRequest, reply func(*kmsg.JoinGroupResponse)) {
	s.JoinGroup(member.Client{ID: "c"}, req, func(first *kmsg.JoinGroupResponse) {
		if first.ErrorCode != kafka.MemberIDRequired.Code() {
			reply(first)
			return
		}
		again := *req
		again.MemberID = first.MemberID
		s.JoinGroup(member.Client{ID: "c"}, &again, reply)
	})
}

// FirstHeartbeat returns the heartbeat that a member sends to join a group.
func FirstHeartbeat(group, member string, topics ...string) *kmsg.ConsumerGroupHeartbeatRequest {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.RebalanceTimeoutMillis = 1, group, member, 60_000
	req.SubscribedTopicNames, req.Topics = topics, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	return req
}

// Beat sends a heartbeat and checks the error code of its response.
func Beat(t *testing.T, s Coordinator, req *kmsg.ConsumerGroupHeartbeatRequest, want kafka.ErrorCode) {
	t.Helper()
	s.ConsumerGroupHeartbeat(member.Client{ID: "c", Host: "/1.2.3.4"}, req, func(resp *kmsg.ConsumerGroupHeartbeatResponse) {
		if got := kafka.ErrorCode(resp.ErrorCode); got != want {
			t.Errorf("heartbeat of %.20s: %v, want %v", req.MemberID, got, want)
		}
	})
}
