package controller

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/kafka"
	"github.com/gregorhq/gregor/internal/metadata"
	"github.com/gregorhq/gregor/internal/wire"
)

// After metadata has been lost, the brokers' logs can be ahead of it. This file lets the metadata catch up with them.

// planAdoption is planTopic for a topic that gets the id of logs that brokers have kept. It returns false for any other
// topic. The first replica of each partition has the longest log, so it starts as the only one in the ISR.
func (m *machine) planAdoption(plan *topicPlan, t *kmsg.CreateTopicsRequestTopic, planned map[string]string) bool {
	var text string
	if !wire.Tag(&t.UnknownTags, wire.AdoptTag, &text) {
		return false
	}
	id, err := kafka.ParseTopicID(text)
	if other := m.image().TopicByID(id); err != nil || id.IsZero() || other != nil && other.Name != t.Topic {
		plan.err = errorf(kafka.InvalidRequest, "the topic id %q is invalid or in use", text)
		return true
	}
	plan.id = id
	m.planTopic(plan, t, planned)
	for _, record := range plan.records {
		r, ok := record.(*metadata.PartitionRecord)
		if !ok {
			continue
		}
		p := &r.Partition
		if p.ISR = p.ISR[:1]; p.Leader != p.Replicas[0] {
			plan.records, plan.err = nil, errorf(kafka.InvalidReplicaAssignment, "broker %d is not running", p.Replicas[0])
			break
		}
	}
	return true
}

// raiseLeaderEpoch returns the record that raises a partition's leader epoch to the one that its leader asks for, or
// nil. A leader cannot append to a log that has records from a later epoch than its own.
func (m *machine) raiseLeaderEpoch(broker kafka.NodeID, id metadata.PartitionID, tags *kmsg.Tags) metadata.Record {
	var epoch int32
	p := m.image().TopicByID(id.Topic).Partition(id.Partition)
	if !wire.Tag(tags, wire.LeaderEpochTag, &epoch) || p == nil || epoch <= p.LeaderEpoch || epoch > math.MaxInt32/4*3 ||
		!slices.Contains(p.Replicas, broker) {
		return nil
	}
	raised := *p
	raised.LeaderEpoch, raised.PartitionEpoch = epoch, p.PartitionEpoch+1
	return &metadata.PartitionRecord{Topic: id.Topic, Partition: raised}
}
