package archive_test

import (
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/cluster/raft"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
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

func (c *cluster) writeAlice() {
	c.send(0, record.DefaultBatchOptions(), c.World.Now().UnixMilli(), []byte("alice"), []byte("private"))
}

// expectUnreached erases alice, and compares the copies that the erasure names with a part of each phrase.
func (c *cluster) expectUnreached(parts ...string) {
	c.T.Helper()
	state := c.Erase("alice", c.Rand.Uint64())
	isHeld := func(phrase string) bool { return strings.HasSuffix(phrase, "which the backup holds") }
	state.Unreached = slices.DeleteFunc(state.Unreached, isHeld)
	matches := slices.EqualFunc(state.Unreached, parts, strings.Contains)
	if !state.Done || !matches {
		c.T.Fatalf("got %+v, want %q", state, parts)
	}
}

func TestErasureReachesABackupThatTheMetadataHasForgotten(t *testing.T) {
	c := newCluster(t, bucket.NewMemory(), nil, 1)
	c.create()
	c.writeAlice()
	c.backUp()
	c.command(wire.BackupCommand{Action: wire.StopBackup})
	unmounted := bucket.NewMemory()
	c.wrap = func(bucket.Store) bucket.Store { return unmounted }
	c.settle()
	c.wrap = nil
	c.settle()
	c.expectUnreached("a restore leaves the records out")
	c.settle()
	s, cuts := c.source()
	equal(t, "the restored records", c.restore(s, cuts[len(cuts)-1]).consume(0, 9000), nil)
}

func TestErasureNamesTheOtherClustersOfARestore(t *testing.T) {
	c := newTiered(t, 1)
	c.writeAlice()
	c.tier(12)
	c.backUp()
	stranger := newSeededCluster(t, 2, c.store, nil, 1)
	stranger.create()
	stranger.backUp()
	c.expectUnreached("the backup")
	c.writeAlice()
	c.command(wire.BackupCommand{Action: wire.BackUpNow})

	s, cuts := c.source()
	snapshot, err := s.Open(cuts[len(cuts)-1])
	equal(t, "Open", err, nil)
	rehearsal, id := newSeededCluster(t, 3, c.store, nil, 0), raft.NewClusterID(c.Rand)
	h := rehearsal.AddHost()
	options := node.Options{Runtime: rehearsal.World, FS: h.Disk, Dir: "/gregor", ClusterID: id, Logger: slog.New(slog.DiscardHandler)}
	equal(t, "Restore", node.Restore(options, snapshot, c.store), nil)
	c.expectUnreached("the backup", "the cluster "+id)

	h.Start()
	rehearsal.Await("the restored node serves", h.Serves)
	rehearsal.settle()
	rehearsal.expectUnreached("the cluster " + s.Cluster)
}

func TestErasureNamesAnEarlierTopicInTheBackup(t *testing.T) {
	c := newCluster(t, bucket.NewMemory(), nil, 1)
	c.create()
	c.writeAlice()
	c.backUp()
	c.deleteTopic()
	c.create()
	c.expectUnreached("the backup", "an earlier topic")
}

func TestErasureNamesWhatTheStoreKeepsAndWhatItCannotCheck(t *testing.T) {
	store := bucket.NewMemory()
	store.Keeping = "versioning"
	c := newCluster(t, store, nil, 1)
	c.create()
	c.writeAlice()
	c.expectUnreached() // the topic has never been in the bucket
	c.down = true
	c.expectUnreached("could not be checked")
	c.down = false
	c.set("remote.storage.enable=true")
	c.writeAlice()
	c.tier(12)
	c.expectUnreached("because of versioning")
}
