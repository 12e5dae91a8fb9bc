package storage

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// roomFor returns limits for a map with a number of keys.
func roomFor(keys int64) CleanerLimits {
	return CleanerLimits{MapBytes: 16 * keys * offsetSlotSize, LoadFactor: 1.0 / 16}
}

func TestSmallMapCompactsLikeLargeMap(t *testing.T) {
	o := smallSegments()
	o.Compact, o.MinCleanableDirtyRatio = true, 0
	compact := func(keys int64) []logRecord {
		rt, _, _, l := newLog(t, o)
		for range 40 {
			records := make([]kv, 1+rt.rand.IntN(20))
			for i := range records {
				records[i] = kv{fmt.Sprint(rt.rand.IntN(100)), []string{"-", "a", "b"}[rt.rand.IntN(3)]}
			}
			mustAppend(t, l, 0, batch(today, records...))
		}
		rt.run()
		for r := l.Rewriter(); r.Backlog(today, l.End()).Due; {
			before := r.CleanedTo()
			if stats, err := r.CleanWithin(roomFor(keys), today, l.End()); err != nil || r.CleanedTo() <= before {
				t.Fatalf("%d keys: %+v %v", keys, stats, err)
			}
		}
		return readAll(t, l, 1000)
	}
	want := compact(1000)
	for _, keys := range []int64{1, 7, 30} {
		if got := compact(keys); !slices.Equal(got, want) {
			t.Errorf("a map for %d keys leaves\n%v, want\n%v", keys, got, want)
		}
	}
}

func TestCompactionReadsKeysOnlyFromWhatFitsInTheMap(t *testing.T) {
	l, disk := newTable(t, 40, 20_000)
	for range 4 {
		disk.read = 0
		stats, err := l.Rewriter().CleanWithin(roomFor(10_000), today, l.End())
		if err != nil || disk.read > stats.BytesBefore+l.Size()/3 {
			t.Errorf("read %d bytes of %d for %+v: %v", disk.read, l.Size(), stats, err)
		}
	}
}

func TestOffsetMapTouchesMemoryByItsKeys(t *testing.T) {
	m, err := newOffsetMap(math.MaxInt64, DefaultMapBytes, DefaultLoadFactor)
	if err != nil {
		t.Fatal(err)
	}
	defer m.free()
	for i := range int64(100_000) {
		m.put(fmt.Append(nil, i%1000), i)
	}
	if len(m.slots) != firstOffsetSlots {
		t.Errorf("1,000 keys take %d slots", len(m.slots))
	}
}

func TestCompactionKeepsOnlyLastHeaderOfQuietProducer(t *testing.T) {
	rt, _, _, l := newLog(t, withCompactionLag(dayMs))
	options := record.DefaultBatchOptions()
	options.Producer = kafka.Producer{ID: 7}
	for i, key := range []string{"a", "b"} {
		options.Sequence = int32(i)
		mustAppend(t, l, 0, batchOf(options, today, kv{key, "1"}))
	}
	for _, b := range []record.Batch{batch(today, kv{"c", "1"}), batch(today, kv{"a", "2"}, kv{"b", "2"})} {
		mustAppend(t, l, 0, b)
		if err := l.Roll(today); err != nil {
			t.Fatal(err)
		}
		rt.run()
		if _, err := l.Rewriter().Clean(today, l.End()); err != nil {
			t.Fatal(err)
		}
	}
	r, err := l.Read(0, 1, l.End(), true)
	defer r.Release()
	if err != nil || r.FirstOffset != 1 || r.Size != record.HeaderSize {
		t.Errorf("the log begins with %+v: %v", r, err)
	}
}

// cleanWithEvent compacts a log, and calls event in the middle of the first copy.
func cleanWithEvent(t *testing.T, l *Log, event func() error) CleanerStats {
	t.Helper()
	limits := roomFor(l.End())
	limits.Throttle = func(bytes int64) int64 {
		if event != nil && l.rewriter.copying.Load() != nil {
			if err := event(); err != nil {
				t.Fatal(err)
			}
			event = nil
		}
		return bytes
	}
	stats, err := l.Rewriter().CleanWithin(limits, today, l.End())
	if err != nil || event != nil {
		t.Fatal(stats, err)
	}
	return stats
}

func TestCompactionGoesOnAfterRetention(t *testing.T) {
	l, _ := newTable(t, 30, 200_000)
	stats := cleanWithEvent(t, l, func() error { return l.DeleteRecordsBefore(l.list()[1].base) })
	if n := len(readAll(t, l, 1<<20)); stats.FirstDirtyOffset != l.End() || int64(n) != l.End()-l.LogStart() {
		t.Errorf("%d records are left after %+v", n, stats)
	}
}

func TestTruncationInterruptsCompaction(t *testing.T) {
	l, _ := newTable(t, 30, 200_000)
	stats := cleanWithEvent(t, l, func() error {
		_, err := l.Truncate(29_000)
		return err
	})
	if !stats.Interrupted || stats.Segments > 0 {
		t.Errorf("%+v", stats)
	}
}

func TestErasureAndCompactionDoNotWaitForEachOther(t *testing.T) {
	l, _ := newTable(t, 30, 200_000)
	erase := func(offset int64) {
		x, _ := l.Rewriter().NewErasure(new(record.Eraser), offset)
		defer x.Close()
		for _, step := range []func() error{x.Copy, x.Commit} {
			if err := step(); err != nil {
				t.Fatal(err)
			}
		}
	}
	stats := cleanWithEvent(t, l, func() error {
		erase(29_000)
		err := l.dir.BeginPurge([]*Log{l})
		if erase(0); l.rewriter.outdatedCopy() == nil {
			t.Error("a purge would not wait for the copy of the erased segment")
		}
		return err
	})
	if n := len(readAll(t, l, 1<<20)); stats.FirstDirtyOffset != l.End() || n != 30_000 {
		t.Errorf("%d records are left after %+v", n, stats)
	}
}
