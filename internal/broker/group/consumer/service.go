package consumer

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// ConsumerGroupHeartbeat handles the heartbeats of members that use the consumer protocol (KIP-848). A client joins a
// group with its first heartbeat, and leaves the group by sending a final heartbeat with a negative member epoch.
func (s *Service) ConsumerGroupHeartbeat(
	c member.Client, req *kmsg.ConsumerGroupHeartbeatRequest, reply func(*kmsg.ConsumerGroupHeartbeatResponse),
) {
	fail := func(err error) {
		resp := heartbeatFailed(err)
		resp.Version = req.Version
		reply(resp)
	}
	if err := s.checkHeartbeat(c, req); err != nil {
		fail(err)
		return
	}
	s.decide(req.Group, func(m *Machine, d *decision) {
		if req.MemberID == "" { // before v1, the coordinator chooses the id
			req.MemberID = newUUID(m.Host)
		}
		m.consumerHeartbeat(d, c, req, reply)
	}, func(code kafka.ErrorCode) { fail(code) })
}

// checkHeartbeat checks the fields of a heartbeat, in the same order as Kafka.
func (s *Service) checkHeartbeat(c member.Client, req *kmsg.ConsumerGroupHeartbeatRequest) error {
	isEmpty := func(field *string) bool { return field != nil && *field == "" }
	joins, assignors := req.MemberEpoch == member.JoinEpoch, s.config.Assignors
	switch {
	case !s.config.Enabled():
		return kafka.Errorf(kafka.UnsupportedVersion, "The consumer protocol is disabled.")
	case req.MemberID == "" && (req.Version >= 1 || req.MemberEpoch > member.JoinEpoch || req.MemberEpoch == member.LeaveEpoch):
		return kafka.Errorf(kafka.InvalidRequest, "MemberId can't be empty.")
	case req.Group == "":
		return kafka.Errorf(kafka.InvalidRequest, "GroupId can't be empty.")
	case isEmpty(req.InstanceID):
		return kafka.Errorf(kafka.InvalidRequest, "InstanceId can't be empty.")
	case isEmpty(req.RackID):
		return kafka.Errorf(kafka.InvalidRequest, "RackId can't be empty.")
	case joins && req.RebalanceTimeoutMillis == -1:
		return kafka.Errorf(kafka.InvalidRequest, "RebalanceTimeoutMs must be provided in first request.")
	case joins && (req.Topics == nil || len(req.Topics) > 0):
		return kafka.Errorf(kafka.InvalidRequest, "TopicPartitions must be empty when (re-)joining.")
	case joins && req.SubscribedTopicNames == nil && req.SubscribedTopicRegex == nil:
		return kafka.Errorf(kafka.InvalidRequest, "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.")
	case req.MemberEpoch == member.LeaveStaticEpoch && req.InstanceID == nil:
		return kafka.Errorf(kafka.InvalidRequest, "InstanceId can't be null.")
	case req.MemberEpoch < member.LeaveStaticEpoch:
		return kafka.Errorf(kafka.InvalidRequest, "MemberEpoch is invalid.")
	case req.ServerAssignor != nil && !slices.Contains(assignors, *req.ServerAssignor):
		return kafka.Errorf(kafka.UnsupportedAssignor, "ServerAssignor %s is not supported. Supported assignors: %s.", *req.ServerAssignor, strings.Join(assignors, ", "))
	}
	return member.CheckHeartbeatSize(c, req)
}

// ConsumerGroupDescribe describes groups that use the consumer protocol.
func (s *Service) ConsumerGroupDescribe(req *kmsg.ConsumerGroupDescribeRequest, reply func(*kmsg.ConsumerGroupDescribeResponse)) {
	statemachine.Gather(len(req.Groups), func(i int, done func(kmsg.ConsumerGroupDescribeResponseGroup)) {
		id := req.Groups[i]
		fail := func(code kafka.ErrorCode) { done(consumerDescribeFailed(id, code, "")) }
		switch {
		case !s.config.Enabled():
			fail(kafka.UnsupportedVersion)
			return
		case id == "":
			fail(kafka.InvalidGroupID)
			return
		}
		s.decide(id, func(m *Machine, d *decision) {
			resp := m.describeConsumerGroup(id)
			d.Answer(func(err error) {
				if err != nil {
					fail(statemachine.CoordinatorError(err))
					return
				}
				done(resp)
			})
		}, fail)
	}, func(all []kmsg.ConsumerGroupDescribeResponseGroup) {
		resp := kmsg.NewPtrConsumerGroupDescribeResponse()
		resp.Version, resp.Groups = req.Version, all
		reply(resp)
	})
}

// ConsumerEnabled reports whether groups can use the consumer protocol (KIP-848).
func (s *Service) ConsumerEnabled() bool { return s.config.Enabled() }
