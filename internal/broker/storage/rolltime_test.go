package storage

import (
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/record"
)

func withCompactionLag(ms int64) Options {
	o := DefaultOptions()
	o.Compact, o.Delete, o.MaxCompactionLagMs = true, false, ms
	return o
}

func TestQuietSegmentAgesAcrossRestarts(t *testing.T) {
	o := withCompactionLag(30_000)
	for _, ms := range []int64{today, today - 400*dayMs, today + 600_000, record.NoTimestamp} {
		for _, killed := range []bool{false, true} {
			rt, fs, d, l := newLog(t, o)
			mustAppend(t, l, 0, batch(ms, kv{"k", "v"}))
			for seconds := 10; seconds <= 30; seconds += 10 {
				rt.now = rt.now.Add(10 * time.Second)
				err := l.RollIfDue(rt.now.UnixMilli())
				if rolled := len(l.list()) > 1; err != nil || rolled != (seconds == 30) {
					t.Errorf("timestamp %d, killed %v: %d segments after %d s: %v", ms, killed, len(l.list()), seconds, err)
				}
				rt.run()
				if killed {
					fs = fs.Clone()
				} else if err := d.Close(); err != nil {
					t.Fatal(err)
				}
				d = openDirectory(t, rt, fs)
				l, _ = openLog(t, d, o)
			}
		}
	}
}

func TestBackfillDoesNotRollForEachBatch(t *testing.T) {
	_, _, _, l := newLog(t, withCompactionLag(30_000))
	for minute := range int64(100) {
		mustAppend(t, l, 0, batch(today-400*dayMs+minute*60_000, kv{"k", "v"}))
		if err := l.RollIfDue(today); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(l.list()); n != 1 {
		t.Errorf("100 batches are in %d segments", n)
	}
}
