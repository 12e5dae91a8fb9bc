package share

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/sharestate"
	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

type describedPartition = kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition

// nothingDelivered is stored as the number of completed records while a group waits at offset 0 for its first record.
// Kafka stores nothing at all in that state. It sets such a group apart from one that an operator has moved to offset 0.
const nothingDelivered = -1

// DescribeOffsets returns the start offsets and the lag of a group in the given partitions. This node does not have to
// lead them. The lag is the number of records whose delivery is not complete yet. A start offset or lag that is unknown
// is -1.
func (m *Manager) DescribeOffsets(
	group string, topics []kmsg.DescribeShareGroupOffsetsRequestGroupTopic,
	done func([]kmsg.DescribeShareGroupOffsetsResponseGroupTopic),
) {
	image, described := m.Image(), make([]kmsg.DescribeShareGroupOffsetsResponseGroupTopic, len(topics))
	var keys []kafka.SharePartition
	var names []kafka.TopicPartition
	var results []*describedPartition
	for i, t := range topics {
		described[i].Topic, described[i].Partitions = t.Topic, make([]describedPartition, len(t.Partitions))
		topic := image.Topic(t.Topic)
		for j, number := range t.Partitions {
			described[i].Partitions[j] = describedPartition{Partition: number, StartOffset: -1,
				Lag: -1}
			if topic.Partition(number) != nil {
				described[i].TopicID = topic.ID
				keys = append(keys, kafka.SharePartition{Group: group, Topic: topic.ID, Partition: number})
				names = append(names, kafka.TopicPartition{Topic: t.Topic, Partition: number})
				results = append(results, &described[i].Partitions[j])
			}
		}
	}
	m.States.DoAll(sharestate.Summarize, keys, func(int) sharestate.State { return sharestate.State{} },
		func(states []sharestate.Result) {
			m.endOffsets(names, func(ends map[kafka.TopicPartition]int64) {
				for i, s := range states {
					if results[i].ErrorCode = s.Code.Code(); s.Code != kafka.None || s.Start < 0 {
						continue
					}
					end, ok := ends[names[i]]
					if s.Start == 0 && s.Complete == nothingDelivered {
						if s.Complete = 0; ok && end == 0 {
							continue // as in Kafka, a partition that has never had a record has no offset
						}
					}
					results[i].StartOffset, results[i].LeaderEpoch = s.Start, s.LeaderEpoch
					if ok && s.Complete >= 0 {
						results[i].Lag = max(end-s.Start-int64(s.Complete), 0)
					}
				}
				done(described)
			})
		})
}

// endOffsets asks the leaders of partitions for their high watermarks. It omits the partitions for which that fails.
func (m *Manager) endOffsets(partitions []kafka.TopicPartition, done func(map[kafka.TopicPartition]int64)) {
	image, requests := m.Image(), map[kafka.NodeID]*kmsg.ListOffsetsRequest{}
	for _, tp := range slices.Compact(slices.SortedFunc(slices.Values(partitions), kafka.TopicPartition.Compare)) {
		p := image.Partition(tp.Topic, tp.Partition)
		if p == nil || p.Leader == kafka.NoNode {
			continue
		}
		req := requests[p.Leader]
		if req == nil {
			req = &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1}
			requests[p.Leader] = req
		}
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != tp.Topic {
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: tp.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: tp.Partition,
			CurrentLeaderEpoch: -1, Timestamp: replica.LatestTimestamp})
	}
	leaders := slices.Sorted(maps.Keys(requests))
	statemachine.Gather(len(leaders), func(i int, done func([]kmsg.ListOffsetsResponseTopic)) {
		m.Cluster.Send(leaders[i], requests[leaders[i]], func(response kmsg.Response, _ error) {
			if resp, ok := response.(*kmsg.ListOffsetsResponse); ok {
				done(resp.Topics)
			} else {
				done(nil)
			}
		})
	}, func(all [][]kmsg.ListOffsetsResponseTopic) {
		ends := map[kafka.TopicPartition]int64{}
		for _, t := range slices.Concat(all...) {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 {
					ends[kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = p.Offset
				}
			}
		}
		done(ends)
	})
}
