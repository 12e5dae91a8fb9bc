package archive_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/record/recordtest"
)

// storeUnchecked appends a gzip batch to partition 0 as a node of format 3 did. Its header states the first timestamp.
func (c *cluster) storeUnchecked(timestamps ...int64) {
	draft := recordtest.New(int(record.Gzip), timestamps...)
	draft.Header.MaxTimestamp = timestamps[0]
	c.Hosts[0].Node().Replicas.Partitions(func(p *replica.Partition) {
		if p.Topic == "t" && p.ID().Partition == 0 {
			err := p.Log().AppendAsLeader(p.State().LeaderEpoch, c.World.Now().UnixMilli(), []*storage.Append{{Batch: draft.Bytes()}})
			equal(c.T, "append", err, nil)
		}
	})
	c.send(0, record.DefaultBatchOptions(), timestamps[0], nil, nil) // commits it
	c.settle()
}

func TestTieredRetentionDoesNotTrustHeaders(t *testing.T) {
	for _, down := range []bool{false, true} {
		t.Run(fmt.Sprint("down=", down), func(t *testing.T) {
			c := newTiered(t, 1, "retention.ms=60000")
			c.settle()
			c.down = down
			now := c.World.Now().UnixMilli()
			c.storeUnchecked(now-3_600_000, now)
			c.Hosts[0].Node().Replicas.Retain()
			c.World.Run(40 * time.Second)
			equal(t, "only the bucket has the records", c.offset(0, -4) == 3, !down)
			equal(t, "start while a record is fresh", c.offset(0, -2), 0)
			c.World.Run(20 * time.Second)
			equal(t, "start when all have expired", c.offset(0, -2), 3)
		})
	}
}

func TestObjectsWithOldRecordsExpireSoonAfterTheirUpload(t *testing.T) {
	c := newTiered(t, 1, "retention.ms=-1")
	now := c.World.Now().UnixMilli()
	old := now - 7_200_000
	c.storeUnchecked(old, old)
	c.storeUnchecked(old, old)
	c.storeUnchecked(old, now)
	equal(t, "local start", c.offset(0, -4), 9)
	c.set("retention.ms=3600000")
	c.settle()
	equal(t, "start", c.offset(0, -2), 6)
}

func TestBackfillStaysInATieredTopicWithTheDefaultRetention(t *testing.T) {
	for _, down := range []bool{false, true} {
		c := newTiered(t, 1)
		c.settle()
		c.down = down
		old := c.World.Now().Add(-30 * 24 * time.Hour).UnixMilli()
		c.storeUnchecked(old, old)
		c.World.Run(time.Minute)
		equal(t, "only the bucket has the records", c.offset(0, -4) == 3, !down)
		equal(t, "start", c.offset(0, -2), 0)
	}
}
