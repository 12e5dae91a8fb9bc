package main

import (
	"encoding/base64"
	"fmt"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// testShareState calls the five APIs of the share coordinators (KIP-932), as group coordinators and leaders do.
func (r *runner) testShareState() (found int, err error) {
	if err := r.createTopics(map[string]int32{"t": 1}); err != nil {
		return 0, err
	}
	var clients [2]*stateClient
	for i, s := range []*system{r.gregor, r.kafka} {
		clients[i] = &stateClient{system: s, topic: s.topicID("t")}
		key := "any:" + base64.RawURLEncoding.EncodeToString(clients[i].topic[:]) + ":0"
		const shareCoordinator = 2
		retry(s, &kmsg.FindCoordinatorRequest{Version: 6, CoordinatorType: shareCoordinator,
			CoordinatorKeys: []string{key}},
			func(resp *kmsg.FindCoordinatorResponse) int16 { return resp.Coordinators[0].ErrorCode })
	}
	return r.playSequences(func(rng *rand.Rand) (trace string) {
		var m stateModel
		clients[0].group, clients[1].group = fmt.Sprint("g-", *seed), fmt.Sprint("g-", *seed)
		for range 5 + rng.IntN(30) {
			name, request := m.choose(rng)
			if r.step(&trace, name, request(clients[0])+";", request(clients[1])+";") {
				return trace
			}
		}
		return ""
	}), nil
}

// topicID returns the id of a topic that exists.
func (s *system) topicID(name string) [16]byte {
	find := &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}}
	return retry(s, find, func(*kmsg.MetadataResponse) int16 { return 0 }).Topics[0].TopicID
}

// stateModel is what the callers of a coordinator know about a share partition.
type stateModel struct {
	stateEpoch, leaderEpoch int32
	start                   int64
}

// choose returns a random request. Some requests have outdated epochs. No request initializes a state again with its
// current epoch, or writes with a future epoch, because Gregor and Kafka handle those cases differently (see decision
// 70).
func (m *stateModel) choose(rng *rand.Rand) (name string, request func(*stateClient) string) {
	partition, stale := int32(max(0, rng.IntN(20)-18)), int32(max(0, rng.IntN(6)-4))
	switch n := rng.IntN(20); {
	case n < 2 || m.stateEpoch == 0 && n < 16:
		start := rng.Int64N(5) - 1
		if partition == 0 {
			m.stateEpoch, m.start = m.stateEpoch+1, max(start, 0)
		}
		return fmt.Sprintf("initialize %d at %d, epoch %d", partition, start, m.stateEpoch),
			func(c *stateClient) string { // the read restores the leader epoch, which Kafka forgets
				return c.initialize(partition, m.stateEpoch, start) + ", " + c.read(partition, m.leaderEpoch)
			}
	case n < 11:
		m.start += max(0, rng.Int64N(8)-5)
		change := kmsg.WriteShareGroupStateRequestTopicPartition{Partition: partition, StartOffset: m.start,
			StateEpoch: m.stateEpoch - stale, LeaderEpoch: m.leaderEpoch, DeliveryCompleteCount: rng.Int32N(3)}
		first := m.start + rng.Int64N(6)
		change.StateBatches = []kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch{{FirstOffset: first,
			LastOffset: first + rng.Int64N(4), DeliveryState: 2 * int8(rng.IntN(3)),
			DeliveryCount: 1 + int16(rng.IntN(3))}}
		return "write " + show(&change), func(c *stateClient) string { return c.write(change) }
	case n < 17:
		if partition == 0 && stale == 0 {
			m.leaderEpoch += rng.Int32N(2)
		}
		epoch := max(m.leaderEpoch-stale, 0)
		return fmt.Sprintf("read %d, leader epoch %d", partition, epoch),
			func(c *stateClient) string { return c.read(partition, epoch) }
	case n < 19:
		return fmt.Sprint("summarize ", partition), func(c *stateClient) string { return c.summarize(partition) }
	}
	return "delete", (*stateClient).delete
}

// stateClient calls the share coordinator of one system.
type stateClient struct {
	*system
	group string
	topic [16]byte
}

func (c *stateClient) initialize(partition, epoch int32, start int64) string {
	code := func(r *kmsg.InitializeShareGroupStateResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode }
	return kafka.ErrorCode(code(retry(c.system, &kmsg.InitializeShareGroupStateRequest{GroupID: c.group,
		Topics: []kmsg.InitializeShareGroupStateRequestTopic{{TopicID: c.topic,
			Partitions: []kmsg.InitializeShareGroupStateRequestTopicPartition{{Partition: partition, StateEpoch: epoch,
				StartOffset: start}}}}}, code))).Error()
}

func (c *stateClient) write(change kmsg.WriteShareGroupStateRequestTopicPartition) string {
	code := func(r *kmsg.WriteShareGroupStateResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode }
	return kafka.ErrorCode(code(retry(c.system, &kmsg.WriteShareGroupStateRequest{Version: 1, GroupID: c.group,
		Topics: []kmsg.WriteShareGroupStateRequestTopic{{TopicID: c.topic,
			Partitions: []kmsg.WriteShareGroupStateRequestTopicPartition{change}}}}, code))).Error()
}

func (c *stateClient) delete() string {
	code := func(r *kmsg.DeleteShareGroupStateResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode }
	return kafka.ErrorCode(code(retry(c.system, &kmsg.DeleteShareGroupStateRequest{GroupID: c.group,
		Topics: []kmsg.DeleteShareGroupStateRequestTopic{{TopicID: c.topic,
			Partitions: []kmsg.DeleteShareGroupStateRequestTopicPartition{{}}}}}, code))).Error()
}

// read returns the state of each offset, because the systems may divide the offsets into different batches.
func (c *stateClient) read(partition, leaderEpoch int32) string {
	code := func(r *kmsg.ReadShareGroupStateResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode }
	p := retry(c.system, &kmsg.ReadShareGroupStateRequest{GroupID: c.group,
		Topics: []kmsg.ReadShareGroupStateRequestTopic{{TopicID: c.topic,
			Partitions: []kmsg.ReadShareGroupStateRequestTopicPartition{{Partition: partition,
				LeaderEpoch: leaderEpoch}}}}}, code).Topics[0].Partitions[0]
	if p.ErrorCode != 0 {
		return kafka.ErrorCode(p.ErrorCode).Error()
	}
	text := fmt.Sprintf("epoch %d, start %d:", p.StateEpoch, p.StartOffset)
	for _, b := range p.StateBatches {
		for offset := max(b.FirstOffset, p.StartOffset); offset <= b.LastOffset; offset++ {
			text += fmt.Sprintf(" %d=%d#%d", offset, b.DeliveryState, b.DeliveryCount)
		}
	}
	return text
}

func (c *stateClient) summarize(partition int32) string {
	code := func(r *kmsg.ReadShareGroupStateSummaryResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode }
	p := retry(c.system, &kmsg.ReadShareGroupStateSummaryRequest{Version: 1, GroupID: c.group,
		Topics: []kmsg.ReadShareGroupStateSummaryRequestTopic{{TopicID: c.topic,
			Partitions: []kmsg.ReadShareGroupStateSummaryRequestTopicPartition{{Partition: partition}}}}},
		code).Topics[0].Partitions[0]
	if p.ErrorCode != 0 {
		return kafka.ErrorCode(p.ErrorCode).Error()
	}
	if p.StateEpoch > 1 {
		p.LeaderEpoch = 0 // only Gregor stores the leader epoch of the previous state
	}
	return fmt.Sprintf("epochs %d/%d, start %d, %d complete", p.StateEpoch, p.LeaderEpoch, p.StartOffset,
		p.DeliveryCompleteCount)
}
