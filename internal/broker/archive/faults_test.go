package archive_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// KAFKA-20732 and KAFKA-17062.
func TestRetentionCountsEachRecordOnce(t *testing.T) {
	c := newCluster(t, bucket.NewMemory(), nil, 3)
	c.create("remote.storage.enable=true", "retention.bytes=13000")
	c.wrap = func(s bucket.Store) bucket.Store { return unanswered{s} }
	c.produce(0, 60)
	c.settle()
	c.wrap = nil
	c.settle()
	c.restart(c.Leader("t", 0))
	equal(t, "both tiers have the records", []int64{c.offset(0, -2), c.offset(0, -4), c.offset(0, -6)}, []int64{0, 0, 55})
	c.produce(0, 30)
	c.settle()
	start := c.offset(0, -2)
	equal(t, fmt.Sprint("about 13000 bytes are left from ", start), start >= 20 && start <= 25, true)
}

// Redpanda 7819.
func TestAbortedRecordInTheBucketWithItsMarkerOnDisk(t *testing.T) {
	c := newCluster(t, bucket.NewMemory(), nil, 1)
	c.create("remote.storage.enable=true", "local.retention.bytes=1")
	p := nodetest.TransactionalProducer{Cluster: c.Cluster}
	p.Init()
	p.Produce(0)
	c.produce(0, 11)
	p.Init()
	c.settle()
	equal(t, "the boundary is inside the transaction", c.offset(0, -4) > 0 && c.offset(0, -4) <= 12, true)
	equal(t, "records", c.consume(0, 1), c.values[0])
}

// Redpanda 18244.
func TestUncommittedSegmentsAreNotUploaded(t *testing.T) {
	c := newTiered(t, 3, "min.insync.replicas=3")
	leader := c.Leader("t", 0)
	c.Hosts[(slices.Index(c.Hosts, leader)+1)%3].Kill()
	c.settle()
	for range 3 {
		b := record.NewBuilder(record.DefaultBatchOptions())
		b.Add(c.World.Now().UnixMilli(), nil, make([]byte, 800))
		c.Request(leader, &kmsg.ProduceRequest{Version: 9, Acks: 1,
			Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b.Build()}}}}})
	}
	c.settle()
	equal(t, "written", leader.Node().Replicas.TopicNamed("t").Partition(0).Log().End(), 3)
	equal(t, "objects", c.objects("tiered/"), nil)
}

// Redpanda 18756.
func TestReadersTakeTurnsInAFullCache(t *testing.T) {
	c := newTiered(t, 1)
	for partition := range int32(3) {
		c.produce(partition, 5)
	}
	c.Config["bucket.cache.bytes"] = "2000"
	c.restart(c.Hosts[0])
	waiting := []int32{0, 1, 2}
	for n := 0; n < 100 && len(waiting) > 0; n++ {
		for _, p := range c.fetch(0, 9000, waiting...) {
			waiting = slices.DeleteFunc(waiting, func(n int32) bool { return n == p.Partition && len(p.RecordBatches) > 0 })
		}
	}
	equal(t, "still waiting", waiting, []int32{})
}

// AutoMQ 400.
func TestFailedReadDeletesNothing(t *testing.T) {
	c := newTiered(t, 1)
	c.produce(0, 10)
	c.settle()
	c.command(wire.BackupCommand{Action: wire.StartBackup})
	c.command(wire.BackupCommand{Action: wire.BackUpNow})
	c.wrap = func(s bucket.Store) bucket.Store { return unreadable{s} }
	c.deleteTopic()
	c.restart(c.Hosts[0])
	c.command(wire.BackupCommand{Action: wire.StopBackup})
	c.settle()
	s, cuts := c.source()
	equal(t, "records", c.restore(s, cuts[0]).consume(0, 9000), c.values[0])
}

func TestUncleanLeaderKeepsTheBucketsRecords(t *testing.T) {
	c := newCluster(t, bucket.NewMemory(), nil, 5)
	equal(t, "CreateTopics", c.CreateTopic(c.Hosts[0], "t", 2, "remote.storage.enable=true", "local.retention.ms=1", "unclean.leader.election.enable=true"), kafka.None)
	replicas := c.Hosts[0].Node().Image().Partition("t", 0).Replicas
	first, stale := c.Hosts[replicas[0]], c.Hosts[replicas[1]]
	stale.Kill()
	c.settle()
	c.produce(0, 10)
	c.settle()
	first.Kill()
	c.settle()
	stale.Start()
	c.World.Run(time.Minute)
	c.produce(0, 1)
	first.Start()
	c.settle()
	c.restart(stale)
	equal(t, "records", c.consume(0, 9000), c.values[0])
}

func TestUnmountedDirectoryTakesNoRecords(t *testing.T) {
	c, mountPoint := newTiered(t, 1), bucket.NewMemory()
	c.produce(0, 5)
	c.settle()
	c.wrap = func(bucket.Store) bucket.Store { return mountPoint }
	c.produce(0, 5)
	c.settle()
	equal(t, "problem", strings.Contains(c.Hosts[0].Node().Archive.Health().Error, "mounted"), true)
	equal(t, "objects", mountPoint.Names(""), nil)
	c.wrap = nil
	equal(t, "records", c.consume(0, 9000), c.values[0])
}

func TestBackupOutlivesALostPack(t *testing.T) {
	c := newCluster(t, bucket.NewMemory(), nil, 1)
	c.create()
	c.command(wire.BackupCommand{Action: wire.StartBackup})
	for range 2 {
		c.produce(0, 3)
		c.command(wire.BackupCommand{Action: wire.BackUpNow})
	}
	pack := c.objects("backup/packs/")[0]
	equal(t, "Delete", c.store.Delete(pack), nil)
	s, cuts := c.source()
	snapshot, _ := s.Open(cuts[len(cuts)-1])
	lost := snapshot.ReadTopic(&backup.TopicState{Name: "t"}, nil)
	equal(t, "the pack is named", strings.Contains(fmt.Sprint(lost), pack), true)
	s.Lost = func(err error) { lost = err }
	equal(t, "the rest", c.restore(s, snapshot.Cut).consume(0, 9000), c.values[0][3:])
	equal(t, "the loss is named", strings.Contains(lost.Error(), "t-0 from offset 0 to 2"), true)
	c.settle()
	equal(t, "records", c.restoreNow().consume(0, 9000), c.values[0])
}
