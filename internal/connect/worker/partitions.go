package worker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/kit"
)

// newPartitionWait limits how long a task waits for its client to learn of a partition, which may not exist at all.
const newPartitionWait = 5 * time.Second

// awaitPartition lets the client learn of a record's partition, if that was added after the client has looked up the
// topic. The client would fail the record, and the task would restart.
func (t *task) awaitPartition(ctx context.Context, client *kgo.Client, r *kgo.Record) {
	if r.Partition <= 0 || r.Partition <= t.highest[r.Topic] {
		return
	}
	t.highest[r.Topic] = r.Partition
	knows := func(partition int32) bool {
		leader, _, err := client.PartitionLeader(r.Topic, partition)
		return leader >= 0 || err != nil
	}
	for began := time.Now(); knows(0) && !knows(r.Partition) && time.Since(began) < newPartitionWait && ctx.Err() == nil; {
		client.ForceMetadataRefresh()
		time.Sleep(50 * time.Millisecond)
	}
}

// newPartitioner returns a partitioner that respects a partition that is already set on a record. For all other
// records, it chooses a partition the way Java clients do.
func newPartitioner() kgo.Partitioner {
	return kit.ExplicitPartitioner{Partitioner: kgo.StickyKeyPartitioner(nil)}
}
