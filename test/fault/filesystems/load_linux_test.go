//go:build integration

package filesystems

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

const producers, partitions = 8, 50

// load is a set of producers that write to all partitions of a topic in turn.
type load struct {
	cancel  context.CancelFunc
	running sync.WaitGroup
	cluster *harness.Cluster
	count   atomic.Int64 // of acknowledged records

	mu    sync.Mutex
	acked map[harness.Position]string
}

// startLoad starts producers. Most write small batches, which go through the journal. One writes batches that bypass it.
func startLoad(c *harness.Cluster, topic string) *load {
	ctx, cancel := context.WithCancel(c.Context())
	l := &load{cancel: cancel, cluster: c, acked: map[harness.Position]string{}}
	for i := range producers {
		client := c.Client(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
			kgo.ProducerLinger(0))
		context.AfterFunc(ctx, client.Close) // an idempotent producer ignores the context of a record that it has sent
		size, count := 4000, 10
		if i == 0 {
			size, count = 100_000, 1
		}
		l.running.Go(func() {
			for ctx.Err() == nil {
				l.produce(ctx, client, topic, count, size)
			}
		})
	}
	return l
}

func (l *load) produce(ctx context.Context, client *kgo.Client, topic string, count, size int) {
	records := make([]*kgo.Record, count)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Value: fmt.Appendf(nil, "%-*d", size, harness.Unique())}
	}
	results := client.ProduceSync(ctx, records...)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, result := range results {
		if result.Err == nil {
			l.acked[harness.PositionOf(result.Record)] = string(result.Record.Value)
			l.count.Add(1)
		}
	}
}

// await waits until more records have been acknowledged.
func (l *load) await(records int) {
	l.cluster.Helper()
	want := l.count.Load() + int64(records)
	l.cluster.Eventually("records are acknowledged", func() bool { return l.count.Load() >= want })
}

// stop ends the producers, and adds their acknowledged records to those of the cluster.
func (l *load) stop() {
	l.cancel()
	l.running.Wait()
	maps.Copy(l.cluster.Acked, l.acked)
}
