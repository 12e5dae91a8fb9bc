package archive_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// The expected offsets are those of Kafka 4.4.
func TestOffsetsOfBothTiers(t *testing.T) {
	c := newCluster(t, bucket.NewMemory(), nil, 1)
	c.create("remote.storage.enable=true", "local.retention.bytes=1", "trash.retention.ms=0")
	expect := func(when string, want ...int64) {
		t.Helper()
		equal(t, when, []int64{c.offset(0, -2), c.offset(0, -4), c.offset(0, -5), c.offset(0, -6)}, want)
	}
	expect("empty", 0, 0, -1, -1)
	c.down = true
	times := c.produce(0, 35)
	c.settle()
	expect("nothing uploaded", 0, 0, -1, 0)
	c.down = false
	c.settle()
	expect("uploaded", 0, 30, 29, 30)
	for offset, ms := range times { // Redpanda 9815
		equal(t, "by time", c.offset(0, ms), int64(offset))
	}
	equal(t, "largest timestamp", c.offset(0, -3), 34)
	c.restart(c.Hosts[0])
	expect("restarted", 0, 30, 29, 30) // KAFKA-15351
	c.deleteBefore(15)
	expect("trimmed", 15, 30, 29, 30)
	equal(t, "by a deleted time", c.offset(0, 0), 15)
	equal(t, "records", c.consume(0, 500), c.values[0][15:])
	for _, wrong := range []string{"remote.storage.enable=false", "cleanup.policy=compact", "local.retention.ms=-1", "remote.copy.lag.bytes=2", "remote.log.copy.disable=true"} {
		equal(t, wrong, c.set(wrong), kafka.InvalidConfig)
	}
	equal(t, "turning off", c.set("remote.storage.enable=false", "remote.log.delete.on.disable=true"), kafka.None)
	c.settle()
	expect("turned off", 30, 30, -1, -1)
	equal(t, "objects", c.objects(""), nil)
}

// Aiven 562 and 596, Redpanda 8959.
func TestNewLeaderCountsAndUploadsEachRecordOnce(t *testing.T) {
	c := newTiered(t, 3, "retention.bytes=13000")
	c.produce(0, 30)
	c.settle()
	c.latency = time.Second
	c.produce(0, 30)
	c.World.Run(500 * time.Millisecond)
	c.latency = time.Millisecond
	c.restart(c.Leader("t", 0)) // its upload arrives after its death
	equal(t, "records", c.consume(0, 5000), c.values[0])
	equal(t, "objects", len(c.objects("")), c.Controller().Node().Image().ObjectCount())
	for _, h := range c.Hosts {
		equal(t, "local start", h.Node().Replicas.TopicNamed("t").Partition(0).Log().LogStart(), 60)
	}
}

// KAFKA-20609.
func TestFutureTimestampLeavesTheDisk(t *testing.T) {
	c := newTiered(t, 1)
	c.send(0, record.DefaultBatchOptions(), c.World.Now().Add(50*time.Minute).UnixMilli(), nil, nil)
	c.produce(0, 9)
	c.settle()
	equal(t, "local start", c.offset(0, -4), 10)
	equal(t, "largest timestamp", c.offset(0, -3), 0)
}

// KAFKA-19952, Redpanda 7460, 8945 and 26052.
func TestRetentionAndDeletionDuringAnOutage(t *testing.T) {
	c := newTiered(t, 1, "retention.ms=6000", "trash.retention.ms=0")
	c.produce(0, 10)
	c.settle()
	c.down = true
	c.produce(0, 10)
	c.World.Run(7 * time.Second)
	equal(t, "starts", []int64{c.offset(0, -2), c.offset(0, -4)}, []int64{20, 20})
	equal(t, "problem", strings.Contains(c.Hosts[0].Node().Archive.Health().Error, errDown.Error()), true)
	c.produce(0, 10)
	c.deleteBefore(22)
	c.down = false
	c.settle()
	equal(t, "local start", c.offset(0, -4), 30)
	equal(t, "records", c.consume(0, 5000), c.values[0][22:])
	c.down = true
	c.deleteTopic()
	c.restart(c.Hosts[0])
	c.down = false
	c.settle()
	equal(t, "objects", c.objects(""), nil)
}

// KAFKA-14915, KAFKA-19795, Aiven 404 and 483, AutoMQ 400.
func TestFetchFromASlowOrFailedBucket(t *testing.T) {
	c := newTiered(t, 1)
	for partition := range int32(3) {
		c.produce(partition, 5)
	}
	c.settle()
	served := func(maxBytes int32) (n int) {
		for _, p := range c.fetch(0, maxBytes, 0, 1, 2) {
			equal(t, "error", p.ErrorCode, 0)
			n += min(len(p.RecordBatches), 1)
		}
		return n
	}
	c.down = true
	equal(t, "served while down", served(9000), 0)
	c.down, c.latency = false, time.Second
	for range 2 { // the indexes, and then the chunks
		c.settle()
		equal(t, "served at once", served(9000), 0)
	}
	c.settle()
	equal(t, "served", served(9000), 3)
	equal(t, "served beyond the limit", served(1), 1)
}

// Redpanda 11835 and 18756.
func TestSmallCacheServesEverythingAndEmpties(t *testing.T) {
	c := newTiered(t, 1, "retention.bytes=30000")
	c.produce(0, 100)
	c.Config["bucket.cache.bytes"] = "8000"
	c.restart(c.Hosts[0])
	cache := c.Hosts[0].Node().Archive.Remote.Cache
	equal(t, "records", c.consume(0, 500), c.values[0])
	equal(t, "within the limit", cache.Bytes() > 0 && cache.Bytes() <= 8000, true)
	c.World.Run(3 * time.Minute)
	equal(t, "idle cache", cache.Bytes(), 0)
}

// Redpanda 7819 and 18244.
func TestTransactionsAcrossTheTiers(t *testing.T) {
	c := newTiered(t, 1)
	p := nodetest.TransactionalProducer{Cluster: c.Cluster}
	p.Init()
	p.Produce(0)
	c.produce(0, 11)
	c.settle()
	equal(t, "uploaded while open", c.objects("tiered/"), nil)
	p.Init() // aborts
	p.Produce(0)
	p.Commit()
	c.settle()
	equal(t, "local start", c.offset(0, -4), 15)
	for _, maxBytes := range []int32{1, 9000} {
		equal(t, "records", c.consume(0, maxBytes), append(c.values[0], "value"))
	}
}

func TestDamagedObjectIsNamed(t *testing.T) {
	c := newTiered(t, 1)
	c.produce(0, 5)
	c.settle()
	name := c.objects("tiered/")[0]
	data, _ := bucket.ReadAll(c.store, name)
	data[3] ^= 1 // the batch's own CRC does not cover its offset
	equal(t, "Put", c.store.Put(name, int64(len(data)), bytes.NewReader(data)), nil)
	equal(t, "error", kafka.ErrorCode(c.fetch(0, 9000, 0)[0].ErrorCode), kafka.UnknownServerError)
	equal(t, "named", strings.Contains(fmt.Sprint(c.Hosts[0].Node().Archive.Health().Damaged), name), true)
	c.produce(0, 1)
}

func TestNewReplicaKnowsTheProducersBeforeItsTail(t *testing.T) {
	c := newTiered(t, 1)
	options := record.DefaultBatchOptions()
	options.Producer, options.Sequence = kafka.Producer{ID: 7}, 0
	c.send(0, options, c.World.Now().UnixMilli(), nil, nil)
	c.produce(0, 9)
	c.grow(1)
	c.down = true
	move := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	move.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: "t",
		Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{1}}}}}
	c.Request(c.Controller(), move)
	c.Await("the replica has moved", func() bool { return c.Leader("t", 0) == c.Hosts[1] })
	c.restart(c.Hosts[1])
	equal(t, "copied", c.Hosts[1].Node().Replicas.TopicNamed("t").Partition(0).Log().Size(), 0)
	equal(t, "offset of the retry", c.send(0, options, c.World.Now().UnixMilli(), nil, nil), 0)
}

func TestRetriesAreRecognizedAfterPowerCuts(t *testing.T) {
	c, options := newTiered(t, 1), record.DefaultBatchOptions()
	for id := range int64(8) {
		options.Producer, options.Sequence = kafka.Producer{ID: id}, 0
		offset, h := c.send(0, options, c.World.Now().UnixMilli(), nil, nil), c.Hosts[0]
		c.World.Run(2 * time.Minute) // until the segment's file is gone
		h.Kill()
		h.Disk = h.Disk.Crash(c.Rand)
		h.Start()
		c.Await("the node serves again", h.Serves)
		equal(t, "offset of the retry", c.send(0, options, c.World.Now().UnixMilli(), nil, nil), offset)
	}
}
