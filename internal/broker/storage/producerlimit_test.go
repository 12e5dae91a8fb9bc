package storage

import (
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// advanceClock advances the clock of a log's node.
func advanceClock(l *Log, d time.Duration) {
	rt := l.dir.runtime.(*manualRuntime)
	rt.now = rt.now.Add(d)
}

func TestOnlyIdleProducersWithoutTransactionsAreForgotten(t *testing.T) {
	_, _, _, l := newLog(t, DefaultOptions())
	mustAppend(t, l, 0, transactionalBatch(kafka.Producer{ID: 1}, 0, kv{"k", "v"}))
	mustAppend(t, l, 0, idempotentBatch(2, 0, 0, 1))
	mustAppend(t, l, 0, idempotentBatch(3, 0, 0, 1))
	advanceClock(l, RetryWindow)
	mustAppend(t, l, 0, idempotentBatch(2, 0, 1, 1))
	if n := l.ForgetIdleProducers(RetryWindow); n != 1 || l.producers.HasBatches(3) {
		t.Errorf("forgot %d producers, and kept %v", n, l.Producers())
	}
}

func TestProducerOfOldRecordsDoesNotExpireWhileItWrites(t *testing.T) {
	_, _, _, l := newLog(t, DefaultOptions())
	advanceClock(l, time.Hour)
	mustAppend(t, l, 0, idempotentBatch(7, 0, 0, 1))
	l.ExpireProducers(l.Producers()[0].LastTimestamp + 10*l.Options().ProducerExpirationMs)
	if !appendOne(t, l, 0, idempotentBatch(7, 0, 0, 1)).Duplicate {
		t.Error("a retry was stored twice")
	}
}

// logsWithRoomFor returns logs that share the memory for a number of producers.
func logsWithRoomFor(t *testing.T, producers int64, count int) (pool *memory.Pool, logs []*Log) {
	pool = memory.NewPool(producers * producerBytes)
	d, err := OpenDirectory(newManualRuntime(1), vfs.NewMemory(), "/data", DirectoryConfig{ClusterID: "c", NodeID: 1, Producers: pool})
	check(t, err)
	for i := range count {
		l, _, err := d.OpenLog(partitionNumber(i), ordersA, DefaultOptions())
		check(t, err)
		logs = append(logs, l)
	}
	return pool, logs
}

func TestFloodOfManyLogsStaysWithinTheMemory(t *testing.T) {
	pool, logs := logsWithRoomFor(t, 2000, 30)
	for id := range int64(400) {
		for _, l := range logs {
			mustAppend(t, l, 0, idempotentBatch(id, 0, 0, 1))
			if pool.Free() < 0 {
				t.Fatalf("with producer %d, %d of %d bytes are in use", id, pool.Used(), pool.Limit())
			}
		}
	}
}

func TestLargeLogCanGainProducersBesideAFlood(t *testing.T) {
	pool, logs := logsWithRoomFor(t, 2000, 10)
	large, flooded := logs[0], logs[1]
	for id := range int64(500) {
		mustAppend(t, large, 0, idempotentBatch(id, 0, 0, 1))
	}
	var peak int64
	for id := int64(0); id < 2000 || pool.Used() < peak; id++ { // ends at the worst moment
		mustAppend(t, flooded, 0, idempotentBatch(id, 0, 0, 1))
		peak = max(peak, pool.Used())
	}
	for id := range int64(minProducers) {
		mustAppend(t, large, 0, idempotentBatch(500+id, 0, 0, 1))
	}
	if large.ProducerCount() != 500+minProducers || pool.Free() < 0 {
		t.Errorf("the log has %d producers, and %d of %d bytes are in use", large.ProducerCount(), pool.Used(), pool.Limit())
	}
}
