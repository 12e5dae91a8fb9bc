package storage

import (
	"fmt"
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func expireOldProducers(l *Log) int {
	return l.ExpireProducers(l.Producers()[0].LastTimestamp + 10*l.Options().ProducerExpirationMs)
}

// All records are old enough to expire, so their timestamps cannot tell recovery which producers to keep.
func TestForgottenProducersStayForgottenAfterAKill(t *testing.T) {
	ways := map[string]func(*Log) int{"expired": expireOldProducers, "idle": func(l *Log) int { return l.ForgetIdleProducers(RetryWindow) }}
	for way, forget := range ways {
		for _, checkpoint := range []bool{false, true} {
			t.Run(fmt.Sprint(way, ", checkpoint ", checkpoint), func(t *testing.T) {
				const transactional, gone, returning, recent, later = 1, 2, 3, 4, 5
				rt, fs, d, l := newLog(t, DefaultOptions())
				mustAppend(t, l, 0, transactionalBatch(kafka.Producer{ID: transactional}, 0, kv{"k", "v"}))
				mustAppend(t, l, 0, idempotentBatch(gone, 0, 0, 1))
				mustAppend(t, l, 0, idempotentBatch(returning, 0, 0, 1))
				advanceClock(l, RetryWindow)
				mustAppend(t, l, 0, idempotentBatch(recent, 0, 0, 1))
				if n := forget(l); n != 2 {
					t.Fatalf("forgot %d producers", n)
				}
				writeBookmarks(d)
				if checkpoint {
					check(t, d.Checkpoint())
				}
				mustAppend(t, l, 0, idempotentBatch(returning, 0, 1, 1))
				mustAppend(t, l, 0, idempotentBatch(later, 0, 0, 1))
				rt.run()

				recovered, _ := openLog(t, openDirectory(t, rt, fs.Clone()), DefaultOptions())
				forget(recovered)
				if !slices.Equal(recovered.Producers(), l.Producers()) {
					t.Errorf("recovered %v, want %v", recovered.Producers(), l.Producers())
				}
				if !appendOne(t, recovered, 0, idempotentBatch(recent, 0, 0, 1)).Duplicate {
					t.Error("a retry was stored twice")
				}
			})
		}
	}
}

func TestExpiredProducersOfAnUnchangedLogStayForgottenAfterAStop(t *testing.T) {
	rt, fs, d, l := newLog(t, DefaultOptions())
	restart := func() {
		rt.run()
		check(t, d.Close())
		d = openDirectory(t, rt, fs)
		l, _ = openLog(t, d, DefaultOptions())
	}
	mustAppend(t, l, 0, idempotentBatch(7, 0, 0, 1))
	restart()
	advanceClock(l, RetryWindow)
	expireOldProducers(l)
	restart()
	if l.ProducerCount() != 0 {
		t.Errorf("the log knows %v", l.Producers())
	}
}
