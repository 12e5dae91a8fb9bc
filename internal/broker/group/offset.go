package group

import (
	"maps"
	"slices"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// offsetCommit handles an OffsetCommit request. It stores all valid offsets in one batch, so that either all of them
// are committed or none. If producer is not nil, the offsets belong to its transaction.
func (m *Machine) offsetCommit(
	d *decision, req *kmsg.OffsetCommitRequest, producer *kafka.Producer, reply func(*kmsg.OffsetCommitResponse),
) {
	groupErr := member.FirstError(member.CheckIDs(req.Group), m.checkCommit(req, producer != nil))
	resp := kmsg.NewPtrOffsetCommitResponse()
	resp.Version = req.Version
	m.saveReplaced(d, req)
	for _, rt := range req.Topics {
		topic := kmsg.NewOffsetCommitResponseTopic()
		topic.Topic, topic.TopicID = rt.Topic, rt.TopicID
		name, unknown := member.TopicName(m.Topics, req.Version >= 10, rt.Topic, rt.TopicID)
		for _, rp := range rt.Partitions {
			partition := kmsg.NewOffsetCommitResponseTopicPartition()
			partition.Partition = rp.Partition
			at := groupPartition{req.Group, kafka.TopicPartition{Topic: name, Partition: rp.Partition}}
			code := member.FirstError(unknown, m.checkPartition(name, rp), groupErr, m.checkMemory(at, producer != nil))
			if code == kafka.UnknownTopicOrPartition && producer == nil && m.mustRejoin(req, name) {
				code = kafka.RebalanceInProgress
			}
			if code == kafka.None {
				r := m.newOffsetRecord(req, at.TopicPartition, rt.TopicID, rp)
				r.Producer = producer
				d.Append(r)
			}
			partition.ErrorCode = code.Code()
			topic.Partitions = append(topic.Partitions, partition)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	d.Answer(func(err error) {
		if err != nil {
			resp = commitFailed(m.Topics, req, commitError(err))
		}
		reply(resp)
	})
}

func (m *Machine) checkCommit(req *kmsg.OffsetCommitRequest, transactional bool) kafka.ErrorCode {
	g := m.Group(req.Group)
	switch {
	case g != nil:
		return g.CheckCommit(member.Committer{MemberID: req.MemberID, InstanceID: req.InstanceID,
			Generation: req.Generation, Transactional: transactional, Request: req})
	case req.Generation < 0:
		return kafka.None // this creates a simple group
	case req.Version >= 9:
		return kafka.GroupIDNotFound
	}
	return kafka.IllegalGeneration
}

func (m *Machine) checkPartition(topic string, p kmsg.OffsetCommitRequestTopicPartition) kafka.ErrorCode {
	if p.Metadata != nil && utf16Length(*p.Metadata) > m.config.OffsetMetadataMaxBytes {
		return member.FirstError(member.CheckExists(m.Topics, topic, p.Partition), kafka.OffsetMetadataTooLarge)
	}
	return member.CheckExists(m.Topics, topic, p.Partition)
}

// checkMemory returns an error if there is not enough memory for a new offset. A commit that replaces an existing
// offset is always allowed, unless it is part of a transaction.
func (m *Machine) checkMemory(at groupPartition, transactional bool) kafka.ErrorCode {
	share := int64(member.MaxForOffsets)
	if _, exists := m.offsets[at.group][at.Topic][at.Partition]; exists {
		if !transactional {
			return kafka.None
		}
		share = member.MaxForPending
	}
	if !m.HasMemory(share, at.group) {
		return kafka.InvalidCommitOffsetSize
	}
	return kafka.None
}

// utf16Length returns the length of s in UTF-16 code units, which is how Java measures strings.
func utf16Length(s string) int {
	n := 0
	for _, r := range s {
		n += max(utf16.RuneLen(r), 1)
	}
	return n
}

func (m *Machine) newOffsetRecord(
	req *kmsg.OffsetCommitRequest, tp kafka.TopicPartition, id kafka.TopicID, p kmsg.OffsetCommitRequestTopicPartition,
) member.Record {
	o := offset{offset: p.Offset, leaderEpoch: p.LeaderEpoch, committed: m.NowMs(), expires: -1}
	if p.Metadata != nil {
		o.metadata = *p.Metadata
	}
	if req.Version < 6 {
		o.leaderEpoch = -1
	}
	if req.Version >= 10 {
		o.topicID = id
	} else {
		o.topicID = m.namesakes(tp.Topic).Current
	}
	if req.Version >= 2 && req.Version <= 4 && req.RetentionTimeMillis >= 0 {
		o.expires = o.committed + req.RetentionTimeMillis
	}
	return offsetRecord(req.Group, tp, o)
}

// fetchOffsets returns the offsets of one group for OffsetFetch. As in Kafka, topics with unknown ids come last. If
// stable is true, offsets that an open transaction may replace are reported as UNSTABLE_OFFSET_COMMIT (KIP-447).
func (m *Machine) fetchOffsets(version int16, req *kmsg.OffsetFetchRequestGroup, stable bool) kmsg.OffsetFetchResponseGroup {
	resp := kmsg.NewOffsetFetchResponseGroup()
	resp.Group = req.Group
	byID := version >= 10
	if req.Topics == nil {
		m.fetchAll(&resp, byID, stable)
		return resp
	}
	var missing []kmsg.OffsetFetchResponseGroupTopic
	for _, rt := range req.Topics {
		topic := kmsg.NewOffsetFetchResponseGroupTopic()
		topic.Topic, topic.TopicID = rt.Topic, rt.TopicID
		name, unknown := member.TopicName(m.Topics, byID, rt.Topic, rt.TopicID)
		for _, number := range rt.Partitions {
			partition := m.fetchOffset(req.Group, name, number, rt.TopicID, stable)
			if unknown != kafka.None {
				partition.ErrorCode = unknown.Code()
			}
			topic.Partitions = append(topic.Partitions, partition)
		}
		if unknown == kafka.None {
			resp.Topics = append(resp.Topics, topic)
		} else {
			missing = append(missing, topic)
		}
	}
	resp.Topics = append(resp.Topics, missing...)
	return resp
}

// fetchAll adds all of the group's offsets to the response. If the request uses topic ids, it omits deleted topics.
func (m *Machine) fetchAll(resp *kmsg.OffsetFetchResponseGroup, byID, stable bool) {
	topics := m.offsets[resp.Group]
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		topic := kmsg.NewOffsetFetchResponseGroupTopic()
		topic.Topic = name
		if byID {
			if topic.TopicID = m.Topics.IDOf(name); kafka.TopicID(topic.TopicID).IsZero() {
				continue
			}
		}
		for _, number := range slices.Sorted(maps.Keys(topics[name])) {
			if topics[name][number].committed != nil {
				topic.Partitions = append(topic.Partitions, m.fetchOffset(resp.Group, name, number, topic.TopicID, stable))
			}
		}
		if len(topic.Partitions) > 0 {
			resp.Topics = append(resp.Topics, topic)
		}
	}
}

// fetchOffset returns one offset, or -1 without an error if there is none. It ignores offsets that were committed for
// a deleted topic with the same name (KIP-516).
func (m *Machine) fetchOffset(
	group, topic string, number int32, id kafka.TopicID, stable bool,
) kmsg.OffsetFetchResponseGroupTopicPartition {
	partition := kmsg.NewOffsetFetchResponseGroupTopicPartition()
	partition.Partition, partition.Offset, partition.LeaderEpoch, partition.Metadata = number, -1, -1, kmsg.StringPtr("")
	stored := m.offsets[group][topic][number]
	o := stored.committed
	switch {
	case stable && stored.pending > 0:
		partition.ErrorCode = kafka.UnstableOffsetCommit.Code()
	case o == nil, !id.IsZero() && !o.topicID.IsZero() && id != o.topicID:
	default:
		partition.Offset, partition.LeaderEpoch, partition.Metadata = o.offset, o.leaderEpoch, kmsg.StringPtr(o.metadata)
	}
	return partition
}

// offsetDelete handles an OffsetDelete request (KIP-496).
func (m *Machine) offsetDelete(d *decision, req *kmsg.OffsetDeleteRequest, reply func(*kmsg.OffsetDeleteResponse)) {
	resp := kmsg.NewPtrOffsetDeleteResponse()
	resp.Version = req.Version
	g := m.Group(req.Group)
	groupErr := kafka.GroupIDNotFound
	if g != nil {
		groupErr = g.CheckOffsetDelete()
	}
	resp.ErrorCode = groupErr.Code()
	for i := 0; groupErr == kafka.None && i < len(req.Topics); i++ {
		resp.Topics = append(resp.Topics, m.deleteOffsets(d, g, req.Group, req.Topics[i]))
	}
	d.Answer(func(err error) {
		if err != nil {
			resp.ErrorCode, resp.Topics = statemachine.CoordinatorError(err).Code(), nil
		}
		reply(resp)
	})
}

func (m *Machine) deleteOffsets(
	d *decision, g member.Group, id string, rt kmsg.OffsetDeleteRequestTopic,
) kmsg.OffsetDeleteResponseTopic {
	topic := kmsg.NewOffsetDeleteResponseTopic()
	topic.Topic = rt.Topic
	subscribed := g.Subscribes(rt.Topic)
	for _, rp := range rt.Partitions {
		partition := kmsg.NewOffsetDeleteResponseTopicPartition()
		partition.Partition = rp.Partition
		_, found := m.offsets[id][rt.Topic][rp.Partition]
		switch {
		case rp.Partition < 0 || rp.Partition >= m.Topics.PartitionCount(rt.Topic):
			partition.ErrorCode = kafka.UnknownTopicOrPartition.Code()
		case subscribed:
			partition.ErrorCode = kafka.GroupSubscribedToTopic.Code()
		case found:
			d.Append(offsetTombstone(id, kafka.TopicPartition{Topic: rt.Topic, Partition: rp.Partition}))
		}
		topic.Partitions = append(topic.Partitions, partition)
	}
	return topic
}

// listOffsets returns a copy of all committed offsets. It may be called from any goroutine.
func (m *Machine) listOffsets() []committedOffset {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var all []committedOffset
	for group, topics := range m.offsets { // any order
		for topic, partitions := range topics { // any order
			for number, stored := range partitions { // any order
				if o := stored.committed; o != nil {
					tp := kafka.TopicPartition{Topic: topic, Partition: number}
					all = append(all, committedOffset{group: group, tp: tp, offset: o.offset})
				}
			}
		}
	}
	return all
}

type committedOffset struct {
	group  string
	tp     kafka.TopicPartition
	offset int64
}
