package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// OffsetCommit stores offsets. The group id may be empty, because very old consumers send an empty group id.
func (s *Service) OffsetCommit(req *kmsg.OffsetCommitRequest, reply func(*kmsg.OffsetCommitResponse)) {
	s.Decide(req.Group, func(m *Machine, d *decision) { m.offsetCommit(d, req, nil, reply) }, func(code kafka.ErrorCode) {
		reply(commitFailed(s.topics, req, code))
	})
}

// commitFailed returns the response to a request that failed. Partitions that do not exist get an error of their own,
// because Kafka checks for them before it asks the coordinator.
func commitFailed(topics member.Topics, req *kmsg.OffsetCommitRequest, code kafka.ErrorCode) *kmsg.OffsetCommitResponse {
	resp := kmsg.NewPtrOffsetCommitResponse()
	resp.Version = req.Version
	for _, rt := range req.Topics {
		topic := kmsg.NewOffsetCommitResponseTopic()
		topic.Topic, topic.TopicID = rt.Topic, rt.TopicID
		name, unknown := member.TopicName(topics, req.Version >= 10, rt.Topic, rt.TopicID)
		for _, rp := range rt.Partitions {
			partition := kmsg.NewOffsetCommitResponseTopicPartition()
			partition.Partition = rp.Partition
			partition.ErrorCode = member.FirstError(unknown, member.CheckExists(topics, name, rp.Partition), code).Code()
			topic.Partitions = append(topic.Partitions, partition)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

// OffsetFetch returns committed offsets. Since v8, a request can contain several groups, whose offsets may be in
// different partitions of __consumer_offsets. access is nil if the client may read all offsets.
func (s *Service) OffsetFetch(req *kmsg.OffsetFetchRequest, access *OffsetAccess, reply func(*kmsg.OffsetFetchResponse)) {
	groups := req.Groups
	if req.Version < 8 {
		groups = []kmsg.OffsetFetchRequestGroup{singleGroup(req)}
	}
	statemachine.Gather(len(groups), func(i int, done func(kmsg.OffsetFetchResponseGroup)) {
		s.fetchPermitted(access, req, &groups[i], done)
	}, func(all []kmsg.OffsetFetchResponseGroup) {
		resp := kmsg.NewPtrOffsetFetchResponse()
		resp.Version, resp.Groups = req.Version, all
		if req.Version < 8 {
			flattenGroup(resp, &groups[0])
		}
		reply(resp)
	})
}

// OffsetAccess decides which offsets a client may read. Group reports whether it may read a group's offsets. Check
// returns an error if the client may not read a topic's offsets. The request identifies the topic by name or, since
// v10, by id.
type OffsetAccess struct {
	Group func(id string) bool
	Check func(topic string, id kafka.TopicID) kafka.ErrorCode
}

// fetchPermitted is like fetchGroup, but enforces the client's permissions. Topics that the client may not read get
// an error if the request names them. If the request asks for all topics, the response omits them.
func (s *Service) fetchPermitted(access *OffsetAccess, req *kmsg.OffsetFetchRequest, rg *kmsg.OffsetFetchRequestGroup, done func(kmsg.OffsetFetchResponseGroup)) {
	if access == nil {
		s.fetchGroup(req, rg, done)
		return
	}
	if !access.Group(rg.Group) {
		resp := kmsg.NewOffsetFetchResponseGroup()
		resp.Group, resp.ErrorCode = rg.Group, kafka.GroupAuthorizationFailed.Code()
		done(resp)
		return
	}
	if rg.Topics == nil {
		s.fetchGroup(req, rg, func(resp kmsg.OffsetFetchResponseGroup) {
			resp.Topics = slices.DeleteFunc(resp.Topics, func(t kmsg.OffsetFetchResponseGroupTopic) bool {
				return access.Check(t.Topic, t.TopicID) != kafka.None
			})
			done(resp)
		})
		return
	}
	allowed, refused := *rg, []kmsg.OffsetFetchResponseGroupTopic(nil)
	allowed.Topics = []kmsg.OffsetFetchRequestGroupTopic{}
	for _, t := range rg.Topics {
		if code := access.Check(t.Topic, t.TopicID); code != kafka.None {
			refused = append(refused, failedTopic(&t, code.Code()))
		} else {
			allowed.Topics = append(allowed.Topics, t)
		}
	}
	s.fetchGroup(req, &allowed, func(resp kmsg.OffsetFetchResponseGroup) {
		if resp.ErrorCode == kafka.None.Code() {
			resp.Topics = append(resp.Topics, refused...)
		}
		done(resp)
	})
}

func (s *Service) fetchGroup(
	req *kmsg.OffsetFetchRequest, rg *kmsg.OffsetFetchRequestGroup, done func(kmsg.OffsetFetchResponseGroup),
) {
	fail := func(code kafka.ErrorCode) {
		resp := kmsg.NewOffsetFetchResponseGroup()
		resp.Group, resp.ErrorCode = rg.Group, code.Code()
		done(resp)
	}
	s.Decide(rg.Group, func(m *Machine, d *decision) {
		g := m.Group(rg.Group)
		if g != nil && req.Version >= 9 {
			if code := g.CheckFetch(rg.MemberID, rg.MemberEpoch); code != kafka.None {
				d.Answer(func(err error) { fail(member.FirstError(statemachine.CoordinatorError(err), code)) })
				return
			}
		}
		resp := m.fetchOffsets(req.Version, rg, req.RequireStable)
		d.Answer(func(err error) {
			if err != nil {
				fail(statemachine.CoordinatorError(err))
				return
			}
			done(resp)
		})
	}, fail)
}

// singleGroup returns the single group of a pre-v8 request, in the form that later versions use.
func singleGroup(req *kmsg.OffsetFetchRequest) kmsg.OffsetFetchRequestGroup {
	group := kmsg.NewOffsetFetchRequestGroup()
	group.Group = req.Group
	if req.Topics != nil || req.Version < 2 {
		group.Topics = []kmsg.OffsetFetchRequestGroupTopic{}
	}
	for _, rt := range req.Topics {
		topic := kmsg.NewOffsetFetchRequestGroupTopic()
		topic.Topic, topic.Partitions = rt.Topic, rt.Partitions
		group.Topics = append(group.Topics, topic)
	}
	return group
}

// flattenGroup converts the response for one group to the pre-v8 format. v1 can only report errors for partitions,
// not for the group.
func flattenGroup(resp *kmsg.OffsetFetchResponse, asked *kmsg.OffsetFetchRequestGroup) {
	group := resp.Groups[0]
	resp.Groups, resp.ErrorCode = nil, group.ErrorCode
	if group.ErrorCode != kafka.None.Code() && resp.Version < 2 {
		group.Topics = failedTopics(asked, group.ErrorCode)
	}
	for _, gt := range group.Topics {
		topic := kmsg.NewOffsetFetchResponseTopic()
		topic.Topic = gt.Topic
		for _, gp := range gt.Partitions {
			partition := kmsg.NewOffsetFetchResponseTopicPartition()
			partition.Partition, partition.Offset, partition.LeaderEpoch = gp.Partition, gp.Offset, gp.LeaderEpoch
			partition.Metadata, partition.ErrorCode = gp.Metadata, gp.ErrorCode
			topic.Partitions = append(topic.Partitions, partition)
		}
		resp.Topics = append(resp.Topics, topic)
	}
}

func failedTopics(asked *kmsg.OffsetFetchRequestGroup, code int16) (topics []kmsg.OffsetFetchResponseGroupTopic) {
	for i := range asked.Topics {
		topics = append(topics, failedTopic(&asked.Topics[i], code))
	}
	return topics
}

func failedTopic(rt *kmsg.OffsetFetchRequestGroupTopic, code int16) kmsg.OffsetFetchResponseGroupTopic {
	topic := kmsg.NewOffsetFetchResponseGroupTopic()
	topic.Topic, topic.TopicID = rt.Topic, rt.TopicID
	for _, number := range rt.Partitions {
		partition := kmsg.NewOffsetFetchResponseGroupTopicPartition()
		partition.Partition, partition.Offset, partition.LeaderEpoch = number, -1, -1
		partition.Metadata, partition.ErrorCode = kmsg.StringPtr(""), code
		topic.Partitions = append(topic.Partitions, partition)
	}
	return topic
}

// OffsetDelete deletes offsets of topics that the group does not subscribe to.
func (s *Service) OffsetDelete(req *kmsg.OffsetDeleteRequest, reply func(*kmsg.OffsetDeleteResponse)) {
	fail := func(code kafka.ErrorCode) {
		resp := kmsg.NewPtrOffsetDeleteResponse()
		resp.Version, resp.ErrorCode = req.Version, code.Code()
		reply(resp)
	}
	if req.Group == "" {
		fail(kafka.InvalidGroupID)
		return
	}
	s.Decide(req.Group, func(m *Machine, d *decision) { m.offsetDelete(d, req, reply) }, fail)
}
