package erasure_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// KafkaJS advances only by records, so a response needs one.
func TestConsumerGetsAMarkerForOnlyEmptyBatches(t *testing.T) {
	for name, leaveEmptyBatch := range map[string]func(c cluster){
		"compaction": func(c cluster) {
			b := record.NewBuilder(record.DefaultBatchOptions())
			b.Add(c.World.Now().UnixMilli(), nil, []byte("from before the topic was compacted"))
			p := c.Leader("t", 0).Node().Replicas.TopicNamed("t").Partition(0)
			c.expect(p.Log().AppendAsLeader(p.State().LeaderEpoch, c.World.Now().UnixMilli(), []*storage.Append{{Batch: b.Build()}}), "<nil>")
			c.World.Run(5 * time.Second)
			c.write(0, "bob=2") // in the next segment
		},
		"transaction": func(c cluster) {
			p := &nodetest.TransactionalProducer{Cluster: c.Cluster}
			p.Init()
			b := record.NewBuilder(p.Options())
			b.Add(c.World.Now().UnixMilli(), []byte("alice"), []byte("aborted"))
			p.Send(0, b.Build())
			c.World.Run(5 * time.Second)
			p.Init() // aborts, with a marker in the next segment
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := cluster{nodetest.NewCluster(t, 1)}
			c.Config["transaction.state.log.num.partitions"] = "1"
			configs := []string{"cleanup.policy=compact", "delete.retention.ms=0", "segment.ms=1000", "min.cleanable.dirty.ratio=0"}
			c.expect(c.CreateTopic(c.Create(), "t", 1, configs...), fmt.Sprint(kafka.None))
			c.write(0, "bob=1")
			leaveEmptyBatch(c)
			p := c.Leader("t", 0).Node().Replicas.TopicNamed("t").Partition(0)
			c.Await("the batch is empty", func() bool {
				stored, _, _ := p.ReadBatches(1, 1, p.HighWatermark(), false)
				return len(stored) == 1 && stored[0].Count() == 0
			})

			var sent kmsg.RecordBatch
			c.expect(sent.ReadFrom(c.fetch(11, 0, 1, 1)), "<nil>")
			isControl := sent.Attributes&0x20 != 0
			c.expect([]any{sent.FirstOffset, sent.NumRecords, isControl, sent.ProducerID}, "[1 1 true -1]")
		})
	}
}
