package storage

import (
	"errors"
	"math"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

func TestCompactionEndsWhileATruncationWritesItsCheckpoint(t *testing.T) {
	useOneProcessor(t)
	m := newModelLog(t, 0)
	check(t, m.checkpoint())
	compaction := startParked(m.disk, vfs.Rule{Op: "write", Name: "*" + cleanedSuffix}, m.compact)
	compaction.mustPark(t)
	truncation := startParked(m.disk, vfs.Rule{Op: "rename", Name: recoveryPointFile}, func() error { return m.truncate(m.watermark) })
	truncation.mustPark(t)
	compaction.resume()
	truncation.resume()
	check(t, errors.Join(compaction.wait(), truncation.wait()))
	m.judge(m.rt.rand)
}

func TestCompactionDuringATruncationKnowsTheAbortedTransactions(t *testing.T) {
	useOneProcessor(t)
	m := newModelLog(t, 0)
	truncation := startParked(m.disk, vfs.Rule{Op: "truncate", Name: "*" + logSuffix}, func() error { return m.truncate(m.watermark) })
	truncation.mustPark(t)
	compaction := startParked(m.disk, vfs.Rule{Skip: math.MaxInt32}, m.compact)
	truncation.resume()
	check(t, errors.Join(compaction.wait(), truncation.wait()))
	m.judge(m.rt.rand)
}

func TestCompactionWithAnOutdatedLimitSparesAReopenedTransaction(t *testing.T) {
	m := newModelLog(t, 0)
	l := m.log.Load()
	lastAbort := l.list()[3].base
	check(t, m.truncate(lastAbort))
	m.compacted.Store(true)
	_, err := l.Rewriter().Clean(modelNow, m.watermark)
	check(t, err)
	m.judge(m.rt.rand)
}

func (p *parkedTask) mustPark(t *testing.T) {
	t.Helper()
	if p.awaitParking(); p.at.Load() == nil {
		t.Fatalf("the operation did not make the expected call; error: %v", p.err)
	}
}
