package share

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// maxShareMemberID is the maximum length of a member id in a share group, as in Kafka.
const maxShareMemberID = 36

// decideShare calls Router.OrFail if share groups are enabled.
func (s *Service) decideShare(id string, decide func(*Machine, *decision) error, fail func(error)) {
	if !s.config.Enabled() {
		fail(kafka.Errorf(kafka.UnsupportedVersion, "Share groups are disabled. Raise the share.version feature."))
		return
	}
	s.decide.OrFail(id, decide, fail)
}

// ShareGroupHeartbeat lets a member join, stay in or leave a share group (KIP-932). If the partitions of a new member
// have yet to be initialized, the response is delayed until they are. Kafka instead responds at once without
// partitions, so the member has to wait a whole heartbeat interval for its assignment.
func (s *Service) ShareGroupHeartbeat(
	c member.Client, req *kmsg.ShareGroupHeartbeatRequest, reply func(*kmsg.ShareGroupHeartbeatResponse),
) {
	fail := func(err error) {
		resp := kmsg.NewPtrShareGroupHeartbeatResponse()
		resp.ErrorCode, resp.ErrorMessage = kafka.ErrorFields(err)
		reply(resp)
	}
	if err := checkShareHeartbeat(c, req); err != nil {
		fail(err)
		return
	}
	s.decideShare(req.GroupID, func(m *Machine, d *decision) error {
		resp, err := m.shareHeartbeat(d, c, req)
		if err != nil {
			return err
		}
		change := m.changingState[req.GroupID]
		if change == nil || req.MemberEpoch != member.JoinEpoch {
			member.WhenCommitted(d, func() { reply(resp) }, fail)
			return nil
		}
		next := *req
		next.MemberEpoch = resp.MemberEpoch
		m.afterChange(change, func(d *decision) {
			if resp, err := m.shareHeartbeat(d, c, &next); err != nil {
				member.WhenCommitted(d, func() { fail(err) }, fail)
			} else {
				member.WhenCommitted(d, func() { reply(resp) }, fail)
			}
		}, func(code kafka.ErrorCode) { fail(code) })
		return nil
	}, fail)
}

func checkShareHeartbeat(c member.Client, req *kmsg.ShareGroupHeartbeatRequest) error {
	switch {
	case req.MemberID == "" || len(req.MemberID) > maxShareMemberID:
		return kafka.Errorf(kafka.InvalidRequest, "MemberId must have 1 to %d characters.", maxShareMemberID)
	case req.GroupID == "":
		return kafka.Errorf(kafka.InvalidRequest, "GroupId can't be empty.")
	case req.RackID != nil && *req.RackID == "":
		return kafka.Errorf(kafka.InvalidRequest, "RackId can't be empty.")
	case req.MemberEpoch == member.JoinEpoch && len(req.SubscribedTopicNames) == 0:
		return kafka.Errorf(kafka.InvalidRequest, "SubscribedTopicNames must be set in first request.")
	case req.MemberEpoch < member.LeaveEpoch:
		return kafka.Errorf(kafka.InvalidRequest, "MemberEpoch is invalid.")
	}
	return member.CheckHeartbeatSize(c, &kmsg.ConsumerGroupHeartbeatRequest{Group: req.GroupID, RackID: req.RackID,
		SubscribedTopicNames: req.SubscribedTopicNames})
}

// ShareGroupDescribe describes share groups and their members.
func (s *Service) ShareGroupDescribe(
	req *kmsg.ShareGroupDescribeRequest, reply func(*kmsg.ShareGroupDescribeResponse),
) {
	statemachine.Gather(len(req.GroupIDs), func(i int, done func(kmsg.ShareGroupDescribeResponseGroup)) {
		fail := func(err error) {
			resp := kmsg.NewShareGroupDescribeResponseGroup()
			resp.GroupID = req.GroupIDs[i]
			resp.ErrorCode, resp.ErrorMessage = kafka.ErrorFields(err)
			done(resp)
		}
		s.decideShare(req.GroupIDs[i], func(m *Machine, d *decision) error {
			g, err := m.shareGroup(req.GroupIDs[i], false)
			if err == nil {
				resp := g.describe()
				member.WhenCommitted(d, func() { done(resp) }, fail)
			}
			return err
		}, fail)
	}, func(all []kmsg.ShareGroupDescribeResponseGroup) {
		resp := kmsg.NewPtrShareGroupDescribeResponse()
		resp.Groups = all
		reply(resp)
	})
}

func (g *shareGroup) describe() kmsg.ShareGroupDescribeResponseGroup {
	resp := kmsg.NewShareGroupDescribeResponseGroup()
	resp.GroupID, resp.GroupState, resp.Assignor = g.id, g.Listing().State, "simple"
	resp.GroupEpoch, resp.AssignmentEpoch = g.epoch, g.assignmentEpoch
	for _, id := range g.memberIDs() {
		m, d := g.members[id], kmsg.NewShareGroupDescribeResponseGroupMember()
		d.MemberID, d.RackID, d.MemberEpoch = m.id, member.Nullable(m.rackID), m.epoch
		d.ClientID, d.ClientHost, d.SubscribedTopicNames = m.clientID, m.clientHost, m.topics
		for _, partitions := range member.ByTopic(m.assigned) {
			if name, ok := g.machine.Topics.NameOf(partitions[0].Topic); ok {
				d.Assignment.TopicPartitions = append(d.Assignment.TopicPartitions,
					kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition{
						TopicID: partitions[0].Topic, Topic: name, Partitions: numbersOf(partitions)})
			}
		}
		resp.Members = append(resp.Members, d)
	}
	return resp
}

// SharedTopics returns the partitions for which a share group has state, sorted by topic name. If the id does not
// belong to a share group, the result is empty, as in Kafka.
func (s *Service) SharedTopics(
	id string, done func([]kmsg.DescribeShareGroupOffsetsRequestGroupTopic, kafka.ErrorCode),
) {
	fail := func(err error) { done(nil, kafka.AsErrorCode(err)) }
	s.decideShare(id, func(m *Machine, d *decision) error {
		var topics []kmsg.DescribeShareGroupOffsetsRequestGroupTopic
		if g, ok := m.Group(id).(*shareGroup); ok {
			for topic, numbers := range g.partitions.initialized { // any order: sorted below
				if name, ok := m.Topics.NameOf(topic); ok {
					topics = append(topics, kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: name,
						Partitions: slices.Clone(numbers)})
				}
			}
		}
		slices.SortFunc(topics, func(a, b kmsg.DescribeShareGroupOffsetsRequestGroupTopic) int {
			return strings.Compare(a.Topic, b.Topic)
		})
		member.WhenCommitted(d, func() { done(topics, kafka.None) }, fail)
		return nil
	}, fail)
}

// AlterShareGroupOffsets sets the start offsets of a share group, which must have no members. It creates the group if
// necessary. It also bumps the group epoch, which fences any partition leader that still uses the old state.
func (s *Service) AlterShareGroupOffsets(
	req *kmsg.AlterShareGroupOffsetsRequest, reply func(*kmsg.AlterShareGroupOffsetsResponse),
) {
	fail := func(err error) {
		resp := kmsg.NewPtrAlterShareGroupOffsetsResponse()
		resp.ErrorCode, resp.ErrorMessage = kafka.ErrorFields(err)
		reply(resp)
	}
	s.decideShare(req.GroupID, func(m *Machine, d *decision) error {
		g, err := m.shareGroup(req.GroupID, true)
		if err == nil {
			err = g.checkIdle()
		}
		if err != nil {
			return err
		}
		resp, partitions, starts := m.checkStartOffsets(req)
		if len(partitions) == 0 { // as in Kafka, this does not create the group
			member.WhenCommitted(d, func() { reply(resp) }, fail)
			return nil
		}
		d.Append(g.epochRecord(g.epoch+1, g.metadataHash))
		d.Append(g.initialize(d, partitions, g.epoch+1, starts, false, func(code kafka.ErrorCode) {
			if code != kafka.None {
				fail(code)
			} else {
				reply(resp)
			}
		}))
		return nil
	}, fail)
}

// maxStartOffset is the highest valid start offset. It is far beyond the end of any real log.
const maxStartOffset = 1 << 61

// checkStartOffsets returns the response to send if the change succeeds, and the request's valid partitions with their
// start offsets.
func (m *Machine) checkStartOffsets(req *kmsg.AlterShareGroupOffsetsRequest) (
	resp *kmsg.AlterShareGroupOffsetsResponse, partitions []assign.Partition, starts []int64,
) {
	resp = kmsg.NewPtrAlterShareGroupOffsetsResponse()
	wanted := map[assign.Partition]int64{}
	for _, t := range req.Topics {
		topic := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: t.Topic, TopicID: m.Topics.IDOf(t.Topic)}
		for _, p := range t.Partitions {
			result := kmsg.AlterShareGroupOffsetsResponseTopicPartition{Partition: p.Partition}
			switch code := member.CheckExists(m.Topics, t.Topic, p.Partition); {
			case code != kafka.None:
				result.ErrorCode, result.ErrorMessage = code.Code(),
					kmsg.StringPtr("The topic or partition does not exist.")
			case p.StartOffset < -1 || p.StartOffset > maxStartOffset:
				result.ErrorCode, result.ErrorMessage = kafka.InvalidRequest.Code(),
					kmsg.StringPtr("The start offset is invalid.")
			default:
				partition := assign.Partition{Topic: topic.TopicID, Number: p.Partition}
				wanted[partition], partitions = p.StartOffset, append(partitions, partition)
			}
			topic.Partitions = append(topic.Partitions, result)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	partitions = slices.Compact(member.SortPartitions(partitions))
	for _, p := range partitions {
		starts = append(starts, wanted[p])
	}
	return resp, partitions, starts
}

// DeleteShareGroupOffsets deletes a share group's state for the requested topics. The group must have no members.
func (s *Service) DeleteShareGroupOffsets(
	req *kmsg.DeleteShareGroupOffsetsRequest, reply func(*kmsg.DeleteShareGroupOffsetsResponse),
) {
	resp := kmsg.NewPtrDeleteShareGroupOffsetsResponse()
	finish := func(err error) {
		if resp.ErrorCode, resp.ErrorMessage = kafka.ErrorFields(err); resp.ErrorCode != 0 {
			resp.Topics = nil
		}
		reply(resp)
	}
	s.decideShare(req.GroupID, func(m *Machine, d *decision) error {
		g, err := m.shareGroup(req.GroupID, false)
		if err == nil {
			err = g.checkIdle()
		}
		if err != nil {
			return err
		}
		topics := topicSet{}
		for _, t := range req.Topics {
			result := kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: t.Topic, TopicID: m.Topics.IDOf(t.Topic)}
			if g.partitions.has(result.TopicID) {
				topics[result.TopicID] = nil
			} else {
				result.TopicID, result.ErrorCode = kafka.TopicID{}, kafka.UnknownTopicOrPartition.Code()
				result.ErrorMessage = kmsg.StringPtr("There is no offset information to delete.")
			}
			resp.Topics = append(resp.Topics, result)
		}
		g.deleteState(d, topics.existing(m.Topics.NameOf), false, func(code kafka.ErrorCode) { finish(code) })
		return nil
	}, finish)
}
