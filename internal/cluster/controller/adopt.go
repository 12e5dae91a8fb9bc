package controller

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// After metadata has been lost, the brokers' logs can be ahead of it. This file lets the metadata catch up with them.

// maxRaisedEpoch is the highest leader epoch that a request may ask for. It is above those of restored and promoted topics, and
// leaves room for later elections.
const maxRaisedEpoch = math.MaxInt32 - 1<<24

// planAdoption is planTopic for a topic that gets the id of logs that brokers have kept. It returns false for any other
// topic.
func (m *machine) planAdoption(plan *topicPlan, t *kmsg.CreateTopicsRequestTopic, planned topicNames) bool {
	var text string
	if !wire.Tag(&t.UnknownTags, wire.AdoptTag, &text) {
		return false
	}
	id, err := kafka.ParseTopicID(text)
	if other := m.image().TopicByID(id); err != nil || id.IsZero() || other != nil && other.Name != t.Topic {
		plan.err = kafka.Errorf(kafka.InvalidRequest, "the topic id %q is invalid or in use", text)
		return true
	}
	plan.id = id
	m.planTopic(plan, t, planned)
	if plan.err == nil {
		plan.records, plan.err = adoptPartitions(plan.records, &t.UnknownTags)
	}
	return true
}

// adopts reports whether a request creates partitions for logs that brokers already have.
func adopts(tags *kmsg.Tags) bool {
	return wire.Tag(tags, wire.AdoptTag, new(string)) || hasAdoptEpoch(tags)
}

func hasAdoptEpoch(tags *kmsg.Tags) bool { return wire.Tag(tags, wire.AdoptEpochTag, new(int32)) }

// adoptPartitions changes the records of new partitions if the request says that they adopt strays. The first replica
// of each has the newest log, so it starts as the only one in the ISR.
func adoptPartitions(records []metadata.Record, tags *kmsg.Tags) ([]metadata.Record, *kafka.Error) {
	var epoch int32
	if !wire.Tag(tags, wire.AdoptEpochTag, &epoch) {
		return records, nil
	}
	if epoch < 0 || epoch > maxRaisedEpoch {
		return nil, kafka.Errorf(kafka.InvalidRequest, "the leader epoch %d is invalid", epoch)
	}
	for _, record := range records {
		if r, ok := record.(*metadata.PartitionRecord); ok {
			p := &r.Partition
			p.Origin.Owner = placement.Unknown // the logs do not say who placed them
			if p.ISR, p.LeaderEpoch = p.ISR[:1], epoch; p.Leader != p.Replicas[0] {
				return nil, kafka.Errorf(kafka.InvalidReplicaAssignment, "broker %d is not running", p.Replicas[0])
			}
		}
	}
	return records, nil
}

// raiseLeaderEpoch returns the record that raises a partition's leader epoch to the one that its leader asks for, or
// nil. A leader cannot append to a log that has records from a later epoch than its own.
func (m *machine) raiseLeaderEpoch(broker kafka.NodeID, id metadata.PartitionID, tags *kmsg.Tags) metadata.Record {
	var epoch int32
	p := m.image().TopicByID(id.Topic).Partition(id.Partition)
	if !wire.Tag(tags, wire.LeaderEpochTag, &epoch) || p == nil || epoch <= p.LeaderEpoch || epoch > maxRaisedEpoch ||
		!slices.Contains(p.Replicas, broker) {
		return nil
	}
	raised := *p
	raised.LeaderEpoch, raised.PartitionEpoch = epoch, p.PartitionEpoch+1
	return &metadata.PartitionRecord{Topic: id.Topic, Partition: raised}
}
