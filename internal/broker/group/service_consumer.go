package group

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// ConsumerGroupHeartbeat handles the heartbeats of members that use the consumer protocol (KIP-848). A client joins a
// group with its first heartbeat, and leaves the group by sending a final heartbeat with a negative member epoch.
func (s *Service) ConsumerGroupHeartbeat(
	c Client, req *kmsg.ConsumerGroupHeartbeatRequest, reply func(*kmsg.ConsumerGroupHeartbeatResponse),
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
	s.Decide(req.Group, func(m *Machine, d *decision) {
		if req.MemberID == "" { // before v1, the coordinator chooses the id
			req.MemberID = newUUID(m.host)
		}
		m.consumerHeartbeat(d, c, req, reply)
	}, func(code kafka.ErrorCode) { fail(code) })
}

// checkHeartbeat checks the fields of a heartbeat, in the same order as Kafka.
func (s *Service) checkHeartbeat(c Client, req *kmsg.ConsumerGroupHeartbeatRequest) error {
	isEmpty := func(field *string) bool { return field != nil && *field == "" }
	joins, assignors := req.MemberEpoch == joinEpoch, s.config.Consumer.Assignors
	switch {
	case !s.config.Consumer.Enabled():
		return kafka.Errorf(kafka.UnsupportedVersion, "The consumer protocol is disabled.")
	case req.MemberID == "" && (req.Version >= 1 || req.MemberEpoch > joinEpoch || req.MemberEpoch == leaveEpoch):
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
	case req.MemberEpoch == leaveStaticEpoch && req.InstanceID == nil:
		return kafka.Errorf(kafka.InvalidRequest, "InstanceId can't be null.")
	case req.MemberEpoch < leaveStaticEpoch:
		return kafka.Errorf(kafka.InvalidRequest, "MemberEpoch is invalid.")
	case req.ServerAssignor != nil && !slices.Contains(assignors, *req.ServerAssignor):
		return kafka.Errorf(kafka.UnsupportedAssignor, "ServerAssignor %s is not supported. Supported assignors: %s.", *req.ServerAssignor, strings.Join(assignors, ", "))
	}
	return checkHeartbeatSize(c, req)
}

// The metadata of a member must fit into one record, and its partitions into another. A record holds at most about 1
// MB. The coordinator checks the limits below before it builds the records, because building them takes several times
// as much memory as the request.
const (
	maxSubscriptionBytes = 500_000
	maxOwnedPartitions   = 200_000
)

func checkHeartbeatSize(c Client, req *kmsg.ConsumerGroupHeartbeatRequest) error {
	if code := checkIDs(req.Group, c.ID, req.MemberID, optional(req.InstanceID), optional(req.RackID)); code != kafka.None {
		return kafka.Errorf(code, "The id of the group, member, instance, rack or client is invalid or longer than %d bytes.", maxIDBytes)
	}
	size := 0
	for _, name := range req.SubscribedTopicNames {
		size += len(name) + 2
	}
	if size > maxSubscriptionBytes {
		return kafka.Errorf(kafka.InvalidRequest, "The subscribed topic names are longer than %d bytes.", maxSubscriptionBytes)
	}
	owned := 0
	for _, t := range req.Topics {
		owned += 1 + len(t.Partitions)
	}
	if owned > maxOwnedPartitions {
		return kafka.Errorf(kafka.InvalidRequest, "A member cannot own more than %d partitions.", maxOwnedPartitions)
	}
	return nil
}

// ConsumerGroupDescribe describes groups that use the consumer protocol.
func (s *Service) ConsumerGroupDescribe(req *kmsg.ConsumerGroupDescribeRequest, reply func(*kmsg.ConsumerGroupDescribeResponse)) {
	statemachine.Gather(len(req.Groups), func(i int, done func(kmsg.ConsumerGroupDescribeResponseGroup)) {
		id := req.Groups[i]
		fail := func(code kafka.ErrorCode) { done(consumerDescribeFailed(id, code, "")) }
		switch {
		case !s.config.Consumer.Enabled():
			fail(kafka.UnsupportedVersion)
			return
		case id == "":
			fail(kafka.InvalidGroupID)
			return
		}
		s.Decide(id, func(m *Machine, d *decision) {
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
