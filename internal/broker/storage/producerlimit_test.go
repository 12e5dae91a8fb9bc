package storage

import (
	"testing"
	"time"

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
