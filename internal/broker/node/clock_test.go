package node_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// A node cannot tell a record that is a month ahead from its own clock being a month behind, until most nodes have answered.
func TestNodeThatDoubtsItsClockRefusesNoRecordForGood(t *testing.T) {
	const month = 30 * 24 * time.Hour
	c := nodetest.NewClusterOfThree(t, 1)
	first := c.Hosts[0]
	c.Await("the fourth node is serving", c.Join(first).Serves)
	c.Request(first, &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 5000, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: "t", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{0}}},
		Configs: []kmsg.CreateTopicsRequestTopicConfig{
			{Name: "timed.delivery.enable", Value: new("true")},
			{Name: "timed.delivery.max.delay.ms", Value: new("60000")},
			{Name: "message.timestamp.before.max.ms", Value: new("3600000")},
		}}}})
	c.AwaitAgreement()
	expect := func(what string, want kafka.ErrorCode, options record.BatchOptions, ahead time.Duration, headers ...record.Header) {
		t.Helper()
		batch := record.NewBuilder(options)
		batch.Add(c.World.Now().Add(ahead).UnixMilli(), nil, []byte("v"), headers...)
		request := oneRecord(-1)
		request.Topics[0].Partitions[0].Records = batch.Build()
		if got := kafka.ErrorCode(c.Request(first, request).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode); got != want {
			t.Errorf("%s: got %v, want %v", what, got, want)
		}
	}
	plain := record.DefaultBatchOptions()
	inSequence := func(sequence int32) record.BatchOptions {
		options := plain
		options.Producer, options.Sequence = kafka.Producer{ID: 7}, sequence
		return options
	}
	deliverAt := func(ms any) record.Header { return record.Header{Key: kafka.DeliverAt, Value: fmt.Append(nil, ms)} }
	inAMonth := deliverAt(c.World.Now().Add(month).UnixMilli())

	for _, h := range c.Hosts {
		h.Kill()
	}
	c.Hosts[0].Start()
	c.Hosts[1].Start()
	c.World.Run(20 * time.Second)
	expect("in time", kafka.None, plain, 0)
	expect("ahead", kafka.RequestTimedOut, plain, month)
	expect("behind", kafka.RequestTimedOut, plain, -month)
	expect("delayed", kafka.RequestTimedOut, plain, 0, inAMonth)
	expect("invalid at any time", kafka.InvalidRecord, plain, 0, deliverAt("soon"))
	expect("a producer's first batch", kafka.RequestTimedOut, inSequence(0), month)
	expect("its second must not overtake it", kafka.RequestTimedOut, inSequence(1), 0)

	c.Hosts[2].Start()
	c.World.Run(10 * time.Second)
	expect("ahead of most nodes", kafka.InvalidTimestamp, plain, month)
	expect("delayed by most nodes' time", kafka.InvalidRecord, plain, 0, inAMonth)

	c.Hosts[2].Kill()
	c.World.Run(20 * time.Second)
	expect("behind the time that most nodes had", kafka.InvalidTimestamp, plain, -month)
}
