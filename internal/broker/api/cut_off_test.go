package api_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// An isolated leader may be missing records that a newer leader has committed, so it cannot know whether an offset is
// out of range, or which batches a producer has written. OFFSET_OUT_OF_RANGE and OUT_OF_ORDER_SEQUENCE_NUMBER would
// make clients start over or give up.
func TestIsolatedLeaderReturnsNoFinalErrors(t *testing.T) {
	t.Parallel()
	cluster := gregortest.StartCluster(t, 3)
	produce := func(p *peer, topic string, epoch int16, sequence int32) int16 {
		options := record.DefaultBatchOptions()
		options.Producer, options.Sequence = kafka.Producer{ID: 77, Epoch: epoch}, sequence
		return p.produce(topic, 0, batchOf(options, "z")).ErrorCode
	}
	until(t, "three voters", func() bool {
		request := kmsg.NewPtrDescribeQuorumRequest()
		topic := kmsg.NewDescribeQuorumRequestTopic()
		topic.Topic, topic.Partitions = "__cluster_metadata", []kmsg.DescribeQuorumRequestTopicPartition{{}}
		request.Topics = append(request.Topics, topic)
		quorum := connect(t, cluster.Brokers[0]).call(request).(*kmsg.DescribeQuorumResponse)
		return len(quorum.Topics) == 1 && len(quorum.Topics[0].Partitions[0].CurrentVoters) == 3
	})
	for leader := range int32(3) { // one of these leaders is also the active controller
		create := kmsg.NewPtrCreateTopicsRequest()
		create.Version, create.TimeoutMillis = 7, 5000
		topic := kmsg.NewCreateTopicsRequestTopic()
		topic.Topic, topic.NumPartitions, topic.ReplicationFactor = string('a'+leader), -1, -1
		place := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
		place.Replicas = []int32{leader}
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, place)
		create.Topics = append(create.Topics, topic)
		p := connect(t, cluster.Brokers[leader])
		created := p.call(create).(*kmsg.CreateTopicsResponse).Topics[0]
		want(t, "creating "+topic.Topic, created.ErrorCode, kafka.None)
		want(t, "the first batch", produce(p, topic.Topic, 1, 0), kafka.None)
		want(t, "the second batch", produce(p, topic.Topic, 1, 1), kafka.None)
		want(t, "a gap", produce(p, topic.Topic, 1, 5), kafka.OutOfOrderSequenceNumber)
		want(t, "an old epoch", produce(p, topic.Topic, 0, 0), kafka.InvalidProducerEpoch)
		want(t, "after the end", p.fetch(fetchFrom(11, topic.Topic, kafka.TopicID{}, 0, 3)).ErrorCode, kafka.OffsetOutOfRange)
		want(t, "at the end", p.fetch(fetchFrom(11, topic.Topic, kafka.TopicID{}, 0, 2)).ErrorCode, kafka.None)
		newer := fetchFrom(12, topic.Topic, kafka.TopicID{}, 0, 2)
		newer.Topics[0].Partitions[0].LastFetchedEpoch = 7
		want(t, "unknown last fetched epoch", p.fetch(newer).ErrorCode, kafka.OffsetOutOfRange)
	}
	cluster.Brokers[1].Stop()
	cluster.Brokers[2].Stop()
	p := connect(t, cluster.Brokers[0])
	want(t, "isolated: after the end", p.fetch(fetchFrom(11, "a", kafka.TopicID{}, 0, 3)).ErrorCode, kafka.NotLeaderOrFollower)
	newer := fetchFrom(12, "a", kafka.TopicID{}, 0, 2)
	newer.Topics[0].Partitions[0].LastFetchedEpoch = 7
	want(t, "isolated: unknown last fetched epoch", p.fetch(newer).ErrorCode, kafka.NotLeaderOrFollower)
	want(t, "isolated: a gap", produce(p, "a", 1, 5), kafka.NotLeaderOrFollower)
	want(t, "isolated: an old epoch", produce(p, "a", 0, 0), kafka.NotLeaderOrFollower)
	want(t, "isolated: a duplicate batch", produce(p, "a", 1, 1), kafka.None)
	want(t, "isolated: an existing record", p.fetch(fetchFrom(11, "a", kafka.TopicID{}, 0, 1)).ErrorCode, kafka.None)
	cluster.Brokers[1].Restart()
	until(t, "a majority confirms the leader", func() bool {
		return p.fetch(fetchFrom(11, "a", kafka.TopicID{}, 0, 3)).ErrorCode == kafka.OffsetOutOfRange.Code()
	})
}

func until(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !done(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for: %s", what)
		}
	}
}

// A newer coordinator may have created the group, and GROUP_ID_NOT_FOUND would end its member.
func TestIsolatedCoordinatorDoesNotDenyAGroup(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 1)
	c.Request(c.Hosts[0], &kmsg.FindCoordinatorRequest{CoordinatorKey: "g"})
	c.World.Run(time.Second)
	h := c.Leader(kafka.GroupMetadataTopic, c.Hosts[0].Node().Groups.PartitionFor("g"))
	expect := func(code kafka.ErrorCode) {
		t.Helper()
		consumer := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		consumer.Version, consumer.Group, consumer.MemberID, consumer.MemberEpoch = 1, "g", "m", 4
		want(t, "consumer", c.Request(h, consumer).(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode, code)
		share := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "g", MemberID: "m", MemberEpoch: 4}
		want(t, "share", c.Request(h, share).(*kmsg.ShareGroupHeartbeatResponse).ErrorCode, code)
		streams := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		streams.Group, streams.MemberID, streams.MemberEpoch = "g", "m", 4
		want(t, "streams", c.Request(h, streams).(*kmsg.StreamsGroupHeartbeatResponse).ErrorCode, code)
	}
	expect(kafka.GroupIDNotFound)
	for _, other := range c.Hosts {
		if other != h {
			other.Freeze()
		}
	}
	expect(kafka.NotCoordinator)
}
