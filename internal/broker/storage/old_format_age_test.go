package storage

import (
	"os"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/record/recordtest"
)

const (
	today = 1_700_000_000_000
	dayMs = 24 * 3_600_000
)

// misstated returns a gzip batch whose header states some largest timestamp.
func misstated(stated int64, timestamps ...int64) *recordtest.Draft {
	draft := recordtest.New(int(record.Gzip), timestamps...)
	draft.Header.MaxTimestamp = stated
	return draft
}

// writtenLog returns a log on a real disk with the default retention of 7 days, and one sealed segment.
func writtenLog(t *testing.T, written int64, batches ...*recordtest.Draft) *Log {
	rt := newManualRuntime(1)
	d, err := OpenDirectory(rt, vfs.OS(false), t.TempDir(), DirectoryConfig{ClusterID: "c", NodeID: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { d.Close() })
	l, _ := openLog(t, d, DefaultOptions())
	for _, b := range batches {
		mustAppend(t, l, 0, b.Bytes())
	}
	if err := l.Roll(today); err != nil {
		t.Fatal(err)
	}
	rt.run()
	if err := os.Chtimes(l.list()[0].path+logSuffix, time.Time{}, time.UnixMilli(written)); err != nil {
		t.Fatal(err)
	}
	return l
}

func TestRetentionDoesNotTrustHeaders(t *testing.T) {
	const old = today - 8*dayMs
	type batches = []*recordtest.Draft
	unreadable := misstated(old, old)
	unreadable.Flip(-5, 1)
	for _, test := range []struct {
		name    string
		written int64
		batches batches
		age     int64 // the time from which the retention counts
	}{
		{"the first record's time", today, batches{misstated(old, old, today, today)}, today},
		{"-1 after an old record", today, batches{misstated(old, old), misstated(-1, today)}, today},
		{"only -1", today, batches{misstated(-1, today)}, today},
		{"a file with a wrong time", 5000, batches{misstated(old, old, today)}, today},
		{"a backfill", today, batches{misstated(old, old)}, old},
		{"records from 1969", today, batches{misstated(-1, -dayMs)}, today},
		{"unreadable records", today, batches{unreadable}, today},
	} {
		t.Run(test.name, func(t *testing.T) {
			l := writtenLog(t, test.written, test.batches...)
			retain := func(now int64) int64 {
				if _, err := l.Retainer().ReadExpiring(now); err != nil {
					t.Fatal(err)
				}
				if _, err := l.Retainer().DeleteExpired(now, l.End()); err != nil {
					t.Fatal(err)
				}
				return l.LogStart()
			}
			if n, err := l.Retainer().DeleteExpired(today, l.End()); n != 0 || err != nil {
				t.Fatalf("%d segments were deleted unread: %v", n, err)
			}
			if start := retain(test.age + 7*dayMs); start != 0 {
				t.Fatalf("the log starts at %d before its records have expired", start)
			}
			if start := retain(test.age + 7*dayMs + 1); start != l.End() {
				t.Fatalf("the log starts at %d after its records have expired", start)
			}
		})
	}
}

func TestOrdinarySegmentExpiresUnread(t *testing.T) {
	l := writtenLog(t, today+20, misstated(today, today))
	if n, err := l.Retainer().DeleteExpired(today+8*dayMs, l.End()); n != 1 || err != nil {
		t.Fatalf("%d segments were deleted: %v", n, err)
	}
}

func TestCompactionLagDoesNotTrustHeaders(t *testing.T) {
	l, o := writtenLog(t, today, misstated(1000, 1000, today)), DefaultOptions()
	o.Compact, o.MinCompactionLagMs = true, dayMs
	l.SetOptions(o)
	for now, want := range map[int64]int{today + 1: 0, today + dayMs: 1} {
		if got, err := l.rewriter.cleanable(l.list(), now, l.End()); got != want || err != nil {
			t.Errorf("after %d ms, %d segments can be compacted: %v", now-today, got, err)
		}
	}
}

func TestLookupReadsBatchesThatStateNoTime(t *testing.T) {
	l := writtenLog(t, today, misstated(-1, today-9, today-8), misstated(-1, today-7, today-1))
	if found, ok, err := l.Timestamps().OffsetForTimestamp(today-5, l.End()); !ok || found.Offset != 3 {
		t.Fatalf("found %+v, %t: %v", found, ok, err)
	}
}

func TestLookupReadsTheNewestSegmentIfItLooksTooOld(t *testing.T) {
	const old = today - 6*dayMs
	l := writtenLog(t, today, misstated(old, old, today))
	if found, ok, err := l.Timestamps().OffsetForTimestamp(today-5, l.End()); !ok || found.Offset != 1 {
		t.Fatalf("found %+v, %t: %v", found, ok, err)
	}
}

func TestProducerWithoutATimeIsRemembered(t *testing.T) {
	draft := misstated(-1, today)
	draft.Header.ProducerID, draft.Header.ProducerEpoch, draft.Header.FirstSequence = 7, 0, 0
	l := writtenLog(t, today, draft)
	l.ExpireProducers(today)
	if !appendOne(t, l, 0, draft.Bytes()).Duplicate {
		t.Fatal("a retry was stored twice")
	}
	advanceClock(l, RetryWindow)
	if l.ExpireProducers(today+l.Options().ProducerExpirationMs) != 1 {
		t.Fatal("the producer does not expire")
	}
}
