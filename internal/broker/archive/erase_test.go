package archive_test

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

func TestKeyIndexIsBuiltFromTieredObjects(t *testing.T) {
	c, own := newTiered(t, 1), kafka.PartitionOf([]byte("k"), 3)
	c.produce(own, 40)
	c.settle()
	equal(t, "some records are only in the bucket", c.offset(own, -4) > 0, true)
	for _, setting := range []string{"true", "false", "true"} {
		equal(t, "the setting", c.set("key.index.enable="+setting), kafka.None)
		c.produce(own, 1)
	}
	values, version := c.Load("k")
	equal(t, "the history", values, c.values[own])
	equal(t, "the version", version, 42)
}

func TestErasureWaitsForTheBucketAndRewritesEncryptedObjects(t *testing.T) {
	c := newCluster(t, bucket.NewMemory(), &bucket.Key{1}, 1)
	c.create("remote.storage.enable=true", "local.retention.ms=1")
	c.produce(0, 12)
	c.send(0, record.DefaultBatchOptions(), c.World.Now().UnixMilli(), []byte("alice"), []byte("private"))
	c.produce(0, 12)
	c.settle()
	c.down = true
	state := c.Erase("alice", 1)
	equal(t, strings.Join(state.Waiting, "; "), !state.Done && len(state.Waiting) > 0, true)
	c.down = false
	c.settle()
	equal(t, "done", c.Erase("alice", 1).Done, true)
	equal(t, "objects", len(c.objects("tiered/")), int(c.Hosts[0].Node().Image().ObjectCount()))
	c.restart(c.Hosts[0])
	equal(t, "the records", c.consume(0, 1<<20), append(c.values[0], ""))
}

func TestOlderCopyErasesNothingInTheBucket(t *testing.T) {
	c := newTiered(t, 1)
	c.backUp()
	c.tier(12)
	older := c.snapshot()
	c.tier(12)
	older.forbidChanges()
	older.startAt(c)
	older.settle()
	refusal := older.Erase("k", 1).Refused
	equal(t, refusal, strings.Contains(refusal, "behind its bucket"), true)
}

func TestAdoptionTakesTheObjectsThatAnErasureHasRewritten(t *testing.T) {
	for _, backupHoldsTheOldOnes := range []bool{false, true} {
		c := newTiered(t, 1)
		if backupHoldsTheOldOnes {
			c.backUp()
		}
		write := func() {
			c.produce(0, 7)
			c.send(0, record.DefaultBatchOptions(), c.World.Now().UnixMilli(), []byte("alice"), []byte("private"))
			c.tier(7)
		}
		write()
		older := c.snapshot()
		write()
		equal(t, "done", c.Erase("alice", 1).Done, true)
		c.settle()
		c.putMetadataBack(older)
		c.adopt()
		equal(t, "the records", c.consume(0, 1<<20), append(c.values[0], ""))
	}
}
