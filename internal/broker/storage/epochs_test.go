package storage

import (
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

func TestEndOffsetForEpoch(t *testing.T) {
	_, _, _, l := newLog(t, smallSegments())
	for i := range 30 {
		mustAppend(t, l, []int32{2, 4, 4}[i/10], batch(1, kv{"a", "b"}))
	}
	if err := l.AssignEpochStart(7); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		epoch, found int32
		end          int64
	}{{-1, -1, -1}, {0, 0, 0}, {2, 2, 10}, {3, 2, 10}, {4, 4, 30}, {5, 4, 30}, {7, 7, 30}, {8, -1, -1}} {
		if found, end := l.EndOffsetForEpoch(c.epoch); found != c.found || end != c.end {
			t.Errorf("epoch %d: got epoch %d, end %d; want epoch %d, end %d", c.epoch, found, end, c.found, c.end)
		}
	}
	if err := l.AppendAsLeader(4, 1, []*Append{{Batch: batch(1, kv{"a", "b"})}}); err != kafka.NotLeaderOrFollower {
		t.Errorf("append in an old epoch: %v", err)
	}
}

// TestTruncateToEndForgetsEmptyEpoch covers a follower that was the leader for a moment and wrote nothing. If the
// follower kept that empty epoch, its leader would tell it again and again to truncate its log to the offset at which
// the log already ends.
func TestTruncateToEndForgetsEmptyEpoch(t *testing.T) {
	_, _, _, l := newLog(t, DefaultOptions())
	mustAppend(t, l, 4, batch(1, kv{"a", "v"}))
	if err := l.AssignEpochStart(5); err != nil {
		t.Fatal(err)
	}
	if l.LatestEpoch() != 5 {
		t.Fatal(l.LatestEpoch())
	}
	if end, err := l.Truncate(l.End()); err != nil || end != 1 {
		t.Fatal(end, err)
	}
	if l.LatestEpoch() != 4 {
		t.Errorf("epoch %d is still there", l.LatestEpoch())
	}
}

// TestRecoveryForgetsEmptyEpoch covers a leader that wrote nothing in its epoch, and then copied records of an older
// epoch from the next leader. After the process is killed, the leader epoch file still lists the epoch in which nothing
// was written. Recovery must not mistake the copied records for leftovers of an earlier log.
func TestRecoveryForgetsEmptyEpoch(t *testing.T) {
	rt, fs, d, l := newLog(t, DefaultOptions())
	mustAppend(t, l, 4, batch(1, kv{"a", "v"}))
	d.Flush(l)
	rt.run()
	if err := l.AssignEpochStart(6); err != nil {
		t.Fatal(err)
	}
	if err := d.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Truncate(l.End()); err != nil {
		t.Fatal(err)
	}
	copied := batch(1, kv{"b", "v"})
	copied.SetBaseOffset(1)
	copied.SetLeaderEpoch(5)
	if err := l.AppendAsFollower(1, []record.Batch{copied}); err != nil {
		t.Fatal(err)
	}
	if err := d.identity.lock.Close(); err != nil {
		t.Fatal(err)
	}
	again, report := openLog(t, openDirectory(t, newManualRuntime(2), fs), DefaultOptions())
	if again.End() != 2 || again.LatestEpoch() != 5 {
		t.Errorf("the log ends at %d in epoch %d, want 2 and 5: %+v", again.End(), again.LatestEpoch(), report)
	}
}
