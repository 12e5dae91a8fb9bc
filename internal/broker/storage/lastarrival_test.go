package storage

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// backfilledLog returns a log on a real disk with the default retention. Two old records have arrived at some time.
func backfilledLog(t *testing.T, dir string, arrivedMs int64) (*Log, *manualRuntime) {
	rt := newManualRuntime(1)
	d, err := OpenDirectory(rt, vfs.OS(false), dir, DirectoryConfig{ClusterID: "c", NodeID: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { d.Close() })
	o := DefaultOptions()
	o.RetentionFromArrival, o.Compact = true, true
	l, _ := openLog(t, d, o)
	for l.End() < 2 {
		big := &Append{Batch: batch(arrivedMs-30*dayMs, kv{"key", strings.Repeat("v", reserveThreshold)})}
		if err := l.AppendAsLeader(0, arrivedMs, []*Append{big}); err != nil {
			t.Fatal(err)
		}
	}
	return l, rt
}

func wantExpiryAfterAWeek(t *testing.T, l *Log, arrivedMs int64) {
	t.Helper()
	for _, now := range []int64{arrivedMs + 7*dayMs, arrivedMs + 7*dayMs + 1} {
		if _, err := l.Retainer().ReadExpiring(now); err != nil {
			t.Fatal(err)
		}
		if _, err := l.Retainer().DeleteExpired(now, l.End()); err != nil {
			t.Fatal(err)
		}
		if isGone := l.LogStart() == l.End(); isGone != (now > arrivedMs+7*dayMs) {
			t.Fatalf("%d ms after the arrival, the log starts at %d", now-arrivedMs, l.LogStart())
		}
	}
}

func TestDefaultRetentionCountsFromTheArrivalAfterARestart(t *testing.T) {
	arrived := newManualRuntime(1).Now().UnixMilli() - dayMs
	for name, change := range map[string]func(*Log, *manualRuntime) error{
		"closed": func(*Log, *manualRuntime) error { return nil },
		"sealed": func(l *Log, _ *manualRuntime) error { return l.Roll(arrived + dayMs) },
		"compacted": func(l *Log, rt *manualRuntime) error {
			if err := l.Roll(arrived + dayMs); err != nil {
				return err
			}
			l.dir.Flush(l)
			rt.run()
			stats, err := l.Rewriter().Clean(arrived+dayMs, l.End())
			if stats.Segments == 0 {
				t.Error("nothing was compacted")
			}
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			l, rt := backfilledLog(t, dir, arrived)
			if err := change(l, rt); err != nil {
				t.Fatal(err)
			}
			rt.run()
			l.dir.Close()
			l, _ = backfilledLog(t, dir, 0)
			wantExpiryAfterAWeek(t, l, arrived)
		})
	}
}

func TestBackdatedRecordsExpireByTheLeadersTime(t *testing.T) {
	now := newManualRuntime(1).Now().UnixMilli()
	l, _ := backfilledLog(t, t.TempDir(), now)
	l.Backdate(0, now-5*dayMs)
	if info, err := os.Stat(l.active().path + logSuffix); err != nil || !info.ModTime().Equal(time.UnixMilli(now-5*dayMs)) {
		t.Errorf("the file is %+v: %v", info, err)
	}
	wantExpiryAfterAWeek(t, l, now-5*dayMs)
}

func TestArrivalByAClockThatWasAheadDoesNotKeepRecords(t *testing.T) {
	now := newManualRuntime(1).Now().UnixMilli()
	l, _ := backfilledLog(t, t.TempDir(), now+20*dayMs)
	wantExpiryAfterAWeek(t, l, now)
}

func TestMoveKeepsTheArrival(t *testing.T) {
	rt, o := newManualRuntime(1), DefaultOptions()
	o.RetentionFromArrival = true
	set := openSet(t, rt, vfs.OS(false), t.TempDir(), t.TempDir())
	l, _, err := set.OpenLog(orders, ordersA, o)
	check(t, err)
	arrived := rt.Now().UnixMilli() - dayMs
	check(t, l.AppendAsLeader(0, arrived, []*Append{{Batch: batch(arrived-30*dayMs, kv{"k", "v"})}}))
	move, err := set.StartMove(l, set.all[1])
	check(t, err)
	moved, err := move.Finish()
	check(t, err)
	wantExpiryAfterAWeek(t, moved, arrived)
}
