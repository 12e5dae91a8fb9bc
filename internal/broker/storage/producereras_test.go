package storage

import (
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

var copyingEpochs = []int32{0, RestoredEpoch + 1, RestoredEpoch + eraEpochs - 1, RestoredEpoch + eraEpochs, MaxFirstEpoch}

func TestPromotedLogForgetsOnceAcrossRestarts(t *testing.T) {
	for _, copying := range copyingEpochs {
		rt, fs, d, l := newLog(t, DefaultOptions())
		promoted := PromotedEpoch(copying)
		for step, epoch := range []int32{copying, copying, promoted, promoted + 1} {
			if a := mustAppend(t, l, epoch, idempotentBatch(7, 0, 0, 1)); a.BaseOffset != int64(step/2) {
				t.Errorf("step %d in epoch %d gets the offset %d", step, epoch, a.BaseOffset)
			}
			rt.run()
			check(t, d.Close())
			d = openDirectory(t, rt, fs)
			l, _ = openLog(t, d, DefaultOptions())
		}
	}
}

// After an unclean election, a replica can lead before it has all copied batches, and fetch them later.
func TestLogForgetsCopiedProducersThatArriveAfterAnEmptyEpoch(t *testing.T) {
	for _, copying := range copyingEpochs {
		_, _, _, l := newLog(t, DefaultOptions())
		check(t, l.AssignEpochStart(PromotedEpoch(copying)))
		_, err := l.Truncate(0)
		check(t, err)
		copied := idempotentBatch(7, 0, 0, 1)
		copied.SetLeaderEpoch(copying)
		check(t, l.AppendAsFollower(0, []record.Batch{copied}))
		if mustAppend(t, l, PromotedEpoch(copying)+2, idempotentBatch(7, 0, 0, 1)).Duplicate {
			t.Errorf("after epoch %d, a new producer's batch is dropped", copying)
		}
	}
}

func TestOpenTransactionOutlastsItsEra(t *testing.T) {
	_, _, _, l := newLog(t, DefaultOptions())
	mustAppend(t, l, RestoredEpoch+eraEpochs-1, transactionalBatch(kafka.Producer{ID: 1}, 0, kv{"k", "v"}))
	check(t, l.AssignEpochStart(RestoredEpoch+eraEpochs))
	if !l.producers.HasBatches(1) {
		t.Error("the log has forgotten an open transaction")
	}
}
