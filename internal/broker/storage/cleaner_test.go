package storage

import (
	"encoding/binary"
	"fmt"
	"math"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/record"
)

func TestCompactionKeepsLastRecordOfEachKey(t *testing.T) {
	o := smallSegments()
	o.Compact, o.Delete, o.DeleteRetentionMs = true, false, 1000
	rt, fs, d, l := newLog(t, o)
	mustAppend(t, l, 0, batch(1, kv{"gone", "1"}, kv{"stays", "1"}))
	mustAppend(t, l, 0, batch(1, kv{"gone", "-"}))
	for i := range 40 {
		options := record.DefaultBatchOptions()
		options.Codec = record.Codec(i % 5)
		mustAppend(t, l, 0, batchOf(options, 10, kv{fmt.Sprint(i % 3), fmt.Sprint(i)}, kv{"x", fmt.Sprint(i)}))
	}
	mustAppend(t, l, 0, idempotentBatch(7, 0, 0, 2)) // later records replace these
	mustAppend(t, l, 0, batch(1, kv{"k0", "later"}, kv{"k1", "later"}))
	if err := l.Roll(1); err != nil {
		t.Fatal(err)
	}
	rt.run()
	if b := l.Rewriter().Backlog(100, l.End()); b.CleanBytes != 0 || !b.Due {
		t.Fatal(b)
	}
	end := l.End()
	cleaned, err := l.Rewriter().Clean(100, end)
	if err != nil || cleaned.FirstDirtyOffset != end {
		t.Fatalf("%+v %v", cleaned, err)
	}
	values := func(lines []logRecord) map[string]string {
		m := map[string]string{}
		for _, r := range lines {
			if _, twice := m[r.key]; twice {
				t.Fatalf("key %s occurs twice", r.key)
			}
			m[r.key] = r.value
		}
		return m
	}
	want := map[string]string{"gone": "-", "stays": "1", "0": "39", "1": "37", "2": "38", "x": "39", "k0": "later", "k1": "later"}
	if got := values(readAll(t, l, 100)); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("got %v\nwant %v", got, want)
	}
	if b := l.Rewriter().Backlog(100, l.End()); b.DirtyBytes != 0 || b.Due {
		t.Fatal(b)
	}
	// The tombstone is removed after delete.retention.ms, but not before.
	for _, now := range []int64{1099, 1100} {
		mustAppend(t, l, 0, batch(1, kv{"y", "1"}))
		if err := l.Roll(1); err != nil {
			t.Fatal(err)
		}
		rt.run()
		if _, err := l.Rewriter().Clean(now, l.End()); err != nil {
			t.Fatal(err)
		}
		if _, there := values(readAll(t, l, 100))["gone"]; there != (now < 1100) {
			t.Fatalf("at %d ms: tombstone exists: %v", now, there)
		}
	}
	// Offsets have not changed. The producer's state can be rebuilt from the log alone.
	if l.End() != end+2 {
		t.Fatal(l.End())
	}
	if err := d.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	lost := fs.Clone()
	names, _ := lost.List("/data/orders-0")
	for _, name := range names {
		if _, ok := parseSnapshotName(name); ok {
			lost.Remove("/data/orders-0/" + name)
		}
	}
	again, report := openLog(t, openDirectory(t, rt, lost), o)
	if report.Damaged || again.End() != l.End() {
		t.Fatalf("%+v end %d", report, again.End())
	}
	if a := appendOne(t, again, 0, idempotentBatch(7, 0, 0, 2)); !a.Duplicate {
		t.Fatalf("the producer's last batch is unknown: %+v", a)
	}
}

// Each compaction run rewrites the whole log, which is expensive. A run must therefore not stop early: the offset map
// must accept keys until it has used all of its memory.
func TestOffsetMapUsesAllOfItsMemory(t *testing.T) {
	const slots = 100_000 // the table grows twice
	m, err := newOffsetMap(math.MaxInt64, slots*offsetSlotSize, 0.9)
	if err != nil {
		t.Fatal(err)
	}
	defer m.free()
	key := func(i int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(i)) }
	var keys int64
	for m.put(key(keys), keys) {
		keys++
	}
	if keys != slots*9/10 {
		t.Errorf("the map holds %d keys, want %d", keys, slots*9/10)
	}
	for i := range keys {
		if got := m.latest(key(i)); got != i {
			t.Fatalf("key %d has offset %d", i, got)
		}
	}
	if got := m.latest(key(keys)); got != -1 {
		t.Errorf("the key that did not fit has offset %d", got)
	}
}

// TestCompactionLag checks that max.compaction.lag.ms applies to the age of a segment's first record, not its last, and
// that the active segment does not stay open for longer than this lag.
func TestCompactionLag(t *testing.T) {
	o := DefaultOptions()
	o.Compact, o.Delete, o.MaxCompactionLagMs, o.MinCleanableDirtyRatio = true, false, 1000, 2
	rt, _, _, l := newLog(t, o)
	created := rt.Now().UnixMilli()
	mustAppend(t, l, 0, batch(created, kv{"k", "1"}))
	mustAppend(t, l, 0, batch(created+900, kv{"k", "2"}))
	for segments, age := range []int64{999, 1000} {
		if err := l.RollIfDue(created + age); err != nil || len(l.list()) != segments+1 {
			t.Fatalf("after %d ms, the log has %d segments: %v", age, len(l.list()), err)
		}
	}
	rt.run()
	for age, want := range map[int64]bool{1000: false, 1001: true} {
		if due := l.Rewriter().Backlog(created+age, l.End()).Due; due != want {
			t.Errorf("after %d ms, the log is due for compaction: %v", age, due)
		}
	}
}

func TestACopyOfACompactedLogReachesItsEnd(t *testing.T) {
	o := DefaultOptions()
	o.Compact, o.Delete, o.DeleteRetentionMs = true, false, 1000
	rt, fs, _, l := newLog(t, o)
	mustAppend(t, l, 0, batch(1, kv{"stays", "1"}))
	mustAppend(t, l, 0, batch(1, kv{"gone", "-"}))
	if err := l.Roll(1); err != nil {
		t.Fatal(err)
	}
	rt.run()
	for _, now := range []int64{100, 2000, 4000} {
		if _, err := l.Rewriter().Clean(now, l.End()); err != nil {
			t.Fatal(err)
		}
	}
	_, _, _, follower := newLog(t, o)
	err := InspectLog(fs, l.list()[0].path+logSuffix, func(_ int64, b record.Batch) error {
		return follower.AppendAsFollower(1, []record.Batch{b})
	})
	if records := readAll(t, follower, 1000); err != nil || len(records) != 1 || follower.End() != l.End() {
		t.Errorf("the copy ends at %d of %d, and has %v (%v)", follower.End(), l.End(), records, err)
	}
}
