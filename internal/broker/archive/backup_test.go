package archive_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/cluster/raft"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func (c *cluster) command(command wire.BackupCommand) {
	c.T.Helper()
	outcome := c.outcome(command)
	if outcome.Again || outcome.Error != "" {
		c.T.Fatalf("%s: %s %+v", command.Action, outcome.Error, outcome.Backup)
	}
}

func (c *cluster) outcome(command wire.BackupCommand) wire.Outcome {
	req, outcome := &kmsg.AlterReplicaLogDirsRequest{Version: 2}, wire.Outcome{Again: true}
	command.Ticket = c.Rand.Uint64()
	wire.SetTag(&req.UnknownTags, wire.BackupTag, command)
	for n := 0; outcome.Again && n < 300; n++ {
		outcome = wire.Outcome{}
		wire.Tag(&c.Request(c.Hosts[len(c.Hosts)-1], req).(*kmsg.AlterReplicaLogDirsResponse).UnknownTags, wire.BackupTag, &outcome)
		c.World.Run(20 * time.Millisecond)
	}
	return outcome
}

func (c *cluster) source() (backup.Source, []backup.Cut) {
	s := backup.Source{Home: bucket.Home{Store: c.store.Clone(), Cluster: c.Controller().Node().ClusterID(), Key: c.key}}
	cuts, err := s.Cuts()
	equal(c.T, "Cuts", err, nil)
	return s, cuts
}

func (c *cluster) restore(s backup.Source, cut backup.Cut) *cluster {
	snapshot, err := s.Open(cut)
	equal(c.T, "Open", err, nil)
	restored := newCluster(c.T, bucket.NewMemory(), c.key, 0)
	restored.topic = c.topic
	h := restored.AddHost()
	equal(c.T, "Restore", node.Restore(node.Options{Runtime: restored.World, FS: h.Disk, Dir: "/gregor", ClusterID: raft.NewClusterID(c.Rand),
		Logger: slog.New(slog.DiscardHandler)}, snapshot, restored.store), nil)
	h.Disk = h.Disk.Crash(c.Rand)
	h.Start()
	restored.Await("the restored node serves", h.Serves)
	restored.World.Run(11 * time.Second) // for open transactions
	return restored
}

func (c *cluster) restoreNow() *cluster {
	c.command(wire.BackupCommand{Action: wire.BackUpNow})
	s, cuts := c.source()
	return c.restore(s, cuts[len(cuts)-1])
}

func TestRestoreOfBothTiers(t *testing.T) {
	c := newCluster(t, bucket.NewMemory(), &bucket.Key{1}, 3)
	c.create("remote.storage.enable=true", "local.retention.bytes=2000")
	c.produce(0, 40)
	c.command(wire.BackupCommand{Action: wire.StartBackup})
	c.settle()
	c.restart(c.Controller())
	c.produce(0, 7)
	c.produce(1, 3)
	restored := c.restoreNow()
	restored.grow(2)
	restored.Await("the replicas are back", func() bool { return len(restored.Hosts[0].Node().Image().Partition("t", 0).ISR) == 3 })
	restored.command(wire.BackupCommand{Action: wire.ResumeCluster})
	for _, r := range []*cluster{restored, restored.restoreNow()} {
		for partition, want := range c.values {
			equal(t, "records", r.consume(int32(partition), 5000), want)
		}
	}
	for _, name := range c.objects("") {
		data, _ := bucket.ReadAll(c.store, name)
		equal(t, "plain text in "+name, bytes.Contains(data, []byte("          ")), false)
	}
	s, cuts := c.source()
	s.Key = &bucket.Key{2}
	_, err := s.Open(cuts[0])
	equal(t, "a wrong key is named", strings.Contains(fmt.Sprint(err), "another key"), true)
}

func TestBackupCopiesWhatALeaderHasTakenBackFromTheBucket(t *testing.T) {
	c := newCluster(t, bucket.NewMemory(), nil, 1)
	c.create("remote.storage.enable=true", "local.retention.bytes=2000")
	c.produce(0, 40)
	c.settle()
	equal(t, "uploads end", c.set("remote.log.copy.disable=true", "local.retention.bytes=-2"), kafka.None)
	c.command(wire.BackupCommand{Action: wire.StartBackup})
	c.command(wire.BackupCommand{Action: wire.BackUpNow})
	c.Hosts[0].Kill()
	equal(t, "lose the local start", c.Hosts[0].Disk.Remove("/gregor/logs/log-start-offset-checkpoint"), nil)
	c.Hosts[0].Start()
	c.settle()
	equal(t, "the local start", c.offset(0, -4), 0)
	p := c.Hosts[0].Node().Replicas.TopicNamed("t").Partition(0)
	change := p.NextChange(p.State().LeaderEpoch)
	change.Cut = 0
	c.Hosts[0].Node().Archive.Remote.Change(change, func(err error) { equal(t, "the cut", err, nil) })
	c.settle()
	equal(t, "records", c.restoreNow().consume(0, 5000), c.values[0])
}

func TestRestoreNamesRecordsThatNeitherTierHas(t *testing.T) {
	c := newCluster(t, bucket.NewMemory(), nil, 1)
	c.create("remote.storage.enable=true", "local.retention.bytes=2000")
	c.produce(0, 40)
	c.settle()
	c.command(wire.BackupCommand{Action: wire.StartBackup})
	c.command(wire.BackupCommand{Action: wire.BackUpNow})
	s, cuts := c.source()
	snapshot, err := s.Open(cuts[len(cuts)-1])
	equal(t, "Open", err, nil)
	p := snapshot.Partitions[slices.IndexFunc(snapshot.Partitions, func(p backup.Partition) bool { return snapshot.Image.Tier(p.ID).Objects > 0 })]
	read := func() error {
		return snapshot.ReadLogs([]backup.Partition{p}, func(int, []record.Batch) error { return nil })
	}
	equal(t, "a whole cut", read(), nil)
	end := snapshot.Image.Tier(p.ID).End
	p.Start = end + 1
	equal(t, "a cut with a gap", fmt.Sprint(read()), fmt.Sprintf("the part of t-0 from offset %d to %d: %v", end, end, bucket.ErrMissing))
}

func TestEveryCutHasWholeTransactions(t *testing.T) {
	c := newCluster(t, bucket.NewMemory(), nil, 3)
	c.create()
	c.command(wire.BackupCommand{Action: wire.StartBackup, IntervalMs: 100})
	c.settle()
	p := nodetest.TransactionalProducer{Cluster: c.Cluster}
	for range 25 {
		p.Init()
		for partition := range int32(3) {
			p.Produce(partition)
		}
		p.Commit()
	}
	p.Init()
	p.Produce(0)
	c.command(wire.BackupCommand{Action: wire.BackUpNow})
	s, cuts := c.source()
	equal(t, "many cuts", len(cuts) > 10, true)
	var first []string
	for _, cut := range cuts {
		r := c.restore(s, cut)
		first = r.consume(0, 9000)
		equal(t, "records", [][]string{r.consume(1, 9000), r.consume(2, 9000)}, [][]string{first, first})

		r.deleteTopic()
		r.create("restore.in.progress=true")
		snapshot, _ := s.Open(cut)
		state, err := snapshot.ReadTopicState("t")
		if err == nil {
			err = snapshot.ReadTopic(state, r.importBatches)
		}
		equal(t, "ReadTopic", err, nil)
		for partition := range int32(3) {
			equal(t, "records of the topic alone", r.consume(partition, 9000), first)
		}
	}
	equal(t, "transactions in the last cut", len(first), 25)
}

func TestCompactionDuringAnOutageBringsNothingBack(t *testing.T) {
	c := newCluster(t, bucket.NewMemory(), nil, 1)
	c.create("cleanup.policy=compact", "delete.retention.ms=1", "min.cleanable.dirty.ratio=0")
	c.command(wire.BackupCommand{Action: wire.StartBackup})
	c.send(0, record.DefaultBatchOptions(), 1, []byte("gone"), []byte("deleted"))
	c.command(wire.BackupCommand{Action: wire.BackUpNow})
	c.down = true
	c.send(0, record.DefaultBatchOptions(), 1, []byte("gone"), nil)
	c.restart(c.Hosts[0]) // ends the hold on compaction
	for range 3 {
		c.produce(0, 10)
		c.settle()
	}
	c.down = false
	want := c.consume(0, 9000)
	equal(t, "the tombstone is left", slices.Contains(want, ""), false)
	got := c.restoreNow().consume(0, 9000)
	equal(t, "records", got, want[len(want)-min(max(len(got), 1), len(want)):]) // the restored node compacts further
}

func TestBackupKeepsObjectsForItsRetentionOnly(t *testing.T) {
	c := newCluster(t, bucket.NewMemory(), nil, 1)
	c.create("remote.storage.enable=true", "local.retention.bytes=1", "trash.retention.ms=0")
	c.produce(0, 20)
	c.command(wire.BackupCommand{Action: wire.StartBackup, IntervalMs: 500, RetentionMs: 10_000})
	c.settle()
	first := c.objects("backup/packs/")[0]
	c.World.Run(30 * time.Second)
	equal(t, "the first pack is left", slices.Contains(c.objects("backup/packs/"), first), false)
	c.deleteTopic()
	c.settle()
	s, cuts := c.source()
	equal(t, "records", c.restore(s, cuts[0]).consume(0, 9000), c.values[0])
	c.command(wire.BackupCommand{Action: wire.StopBackup})
	c.World.Run(15 * time.Second)
	equal(t, "objects", c.objects(""), nil)
}

func TestStoppedBackupKeepsWhatItsLastStepNeeds(t *testing.T) {
	for requests := range 6 { // one of the requests after the copy writes the step
		c := newCluster(t, bucket.NewMemory(), nil, 1)
		c.create()
		c.command(wire.BackupCommand{Action: wire.StartBackup, IntervalMs: 500, RetentionMs: 1000})
		c.settle()
		for turn := range 2 {
			packs := len(c.objects("backup/packs/"))
			c.produce(0, 1)
			for len(c.objects("backup/packs/")) == packs {
				c.World.Run(time.Millisecond)
			}
			c.World.Run(time.Duration(1-turn) * 100 * time.Millisecond)
		}
		usual := c.latency
		c.World.Run(time.Duration(requests) * usual)
		c.latency = 5 * time.Second
		c.World.Run(usual)
		c.latency = usual
		c.command(wire.BackupCommand{Action: wire.StopBackup})
		for range 100 {
			c.World.Run(100 * time.Millisecond)
			c.auditStates()
		}
		equal(t, "objects", c.objects("backup/"), nil)
	}
}
