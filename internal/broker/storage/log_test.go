package storage

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

func TestReadReturnsAppendedRecords(t *testing.T) {
	_, _, _, l := newLog(t, smallSegments())
	var want []logRecord
	for i := range 50 {
		a := mustAppend(t, l, 3, batch(int64(i), kv{"a", fmt.Sprint(i)}, kv{"b", fmt.Sprint(i)}))
		want = append(want, logRecord{a.BaseOffset, int64(i), "a", fmt.Sprint(i), 3}, logRecord{a.LastOffset, int64(i) + 1, "b", fmt.Sprint(i), 3})
	}
	if len(l.list()) < 3 {
		t.Fatalf("only %d segments", len(l.list()))
	}
	for _, maxBytes := range []int{1, 200, 100_000} {
		if got := readAll(t, l, maxBytes); !slices.Equal(got, want) {
			t.Fatalf("maxBytes %d: got %v, want %v", maxBytes, got, want)
		}
	}
}

func TestCleanRestartKeepsRecordsAndProducers(t *testing.T) {
	rt, fs, d, l := newLog(t, smallSegments())
	for i := range 20 {
		mustAppend(t, l, 3, idempotentBatch(7, 0, int32(i*3), 3))
	}
	want := readAll(t, l, 1000)
	rt.run()
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	d = openDirectory(t, rt, fs.Crash(rt.rand))
	if !d.CleanStart() || d.Meta().BootSeq != 2 {
		t.Fatalf("clean %v, boot %d", d.CleanStart(), d.Meta().BootSeq)
	}
	l, report := openLog(t, d, smallSegments())
	if report.Unclean || report.TruncatedBytes > 0 || l.Durable() != 60 || l.Offline() {
		t.Fatalf("%+v durable %d", report, l.Durable())
	}
	if got := readAll(t, l, 1000); !slices.Equal(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
	// The producer's last five batches are still known.
	for i := 15; i < 20; i++ {
		if a := appendOne(t, l, 3, idempotentBatch(7, 0, int32(i*3), 3)); !a.Duplicate || a.BaseOffset != int64(i*3) {
			t.Fatalf("batch %d: %+v", i, a)
		}
	}
}

func TestFlushReportsDurableOffset(t *testing.T) {
	rt, fs, d, l := newLog(t, DefaultOptions())
	var reported []int64
	l.OnDurable(func(end int64) { reported = append(reported, end) })
	mustAppend(t, l, 0, batch(1, kv{"a", "1"}))
	mustAppend(t, l, 0, batch(1, kv{"a", "2"}))
	if l.Durable() != 0 {
		t.Fatal("the log is durable before a sync")
	}
	rt.run()
	if !slices.Equal(reported, []int64{2}) || l.Durable() != 2 {
		t.Fatalf("reported %v", reported)
	}
	_ = d
	crashed := openDirectory(t, rt, fs.Crash(rt.rand))
	l, _ = openLog(t, crashed, DefaultOptions())
	if l.End() != 2 {
		t.Fatalf("end %d after a power cut", l.End())
	}
}

func TestReadRejectsOffsetsOutsideLog(t *testing.T) {
	_, _, _, l := newLog(t, smallSegments())
	for range 30 {
		mustAppend(t, l, 0, batch(1, kv{"a", "some value or other"}))
	}
	if err := l.DeleteRecordsBefore(10); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		from, limit int64
		err         error
		empty       bool
	}{
		{9, 30, kafka.OffsetOutOfRange, true}, {31, 30, kafka.OffsetOutOfRange, true},
		{30, 30, nil, true}, {20, 20, nil, true}, {25, 20, nil, true}, {10, 30, nil, false}, {29, 30, nil, false},
	} {
		r, err := l.Read(c.from, 1<<20, c.limit, true)
		if err != c.err || (r.File == nil) != c.empty {
			t.Errorf("read %d below %d: %+v, %v", c.from, c.limit, r, err)
		}
		r.Release()
	}
	if r, err := l.Read(15, 10, 30, false); err != nil || r.File != nil {
		t.Errorf("returned a batch above the size limit: %+v, %v", r, err)
	}
	if r, err := l.Read(15, 1<<20, 17, false); err != nil || r.NextOffset != 17 {
		t.Errorf("limit within the log: %+v, %v", r, err)
	}
}

func TestTailReadDoesNotAllocate(t *testing.T) {
	_, _, _, l := newLog(t, DefaultOptions())
	for range 100 {
		mustAppend(t, l, 0, batch(1, kv{"a", "b"}))
	}
	if n := testing.AllocsPerRun(100, func() {
		r, err := l.Read(95, 1<<20, 99, true)
		if err != nil || r.NextOffset != 99 {
			t.Fatal(r, err)
		}
		r.Release()
	}); n > 0 {
		t.Fatalf("%v allocations per read", n)
	}
}

// model is the simplest implementation of a log: a list of records.
type model struct {
	start, end int64
	lines      []logRecord
	batches    []int64 // end offsets
}

// TestLogMatchesModel compares a log with a model under random operations and restarts.
func TestLogMatchesModel(t *testing.T) {
	t.Parallel()
	for seed := range uint64(40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { compareWithModel(t, seed) })
	}
}

func compareWithModel(t *testing.T, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 7))
	rt, fs := newManualRuntime(seed), vfs.NewMemory()
	o := smallSegments()
	o.RetentionMs = -1
	d := openDirectory(t, rt, fs)
	l, _ := openLog(t, d, o)
	var w model
	ms, epoch := int64(1_700_000_000_000), int32(1)
	for step := range 300 {
		switch n := random.IntN(100); {
		case n < 60:
			var appends []*Append
			for range 1 + random.IntN(8) {
				var records []kv
				for range 1 + random.IntN(5) {
					records = append(records, kv{fmt.Sprint(random.IntN(20)), fmt.Sprint(step, string(make([]byte, random.IntN(80))))})
				}
				options := record.DefaultBatchOptions()
				options.Codec = record.Codec(random.IntN(5))
				ms += int64(random.IntN(100)) - 20
				for i, r := range records {
					w.lines = append(w.lines, logRecord{w.end + int64(i), ms + int64(i), r.key, r.value, epoch})
				}
				w.end += int64(len(records))
				w.batches = append(w.batches, w.end)
				appends = append(appends, &Append{Batch: batchOf(options, ms, records...)})
			}
			if err := l.AppendAsLeader(epoch, ms, appends); err != nil {
				t.Fatal(err)
			}
			d.Flush(l)
		case n < 65:
			rt.run()
		case n < 70:
			if err := d.Checkpoint(); err != nil {
				t.Fatal(err)
			}
		case n < 75 && w.end > w.start:
			to := w.start + random.Int64N(w.end-w.start)
			end := int64(0)
			for _, e := range w.batches {
				if e <= to {
					end = max(end, e)
				}
			}
			got, err := l.Truncate(to)
			if err != nil || got > to || got < min(end, to) {
				t.Fatalf("truncate %d: %d, %v; want %d", to, got, err, end)
			}
			w.cut(got)
			epoch++
		case n < 78 && w.end > w.start:
			w.start += random.Int64N(w.end - w.start)
			if err := l.DeleteRecordsBefore(w.start); err != nil {
				t.Fatal(err)
			}
			if err := d.RemoveDeleted(ms + 1e9); err != nil {
				t.Fatal(err)
			}
		case n < 80:
			if err := l.Roll(ms); err != nil {
				t.Fatal(err)
			}
		case n < 83:
			rt.run()
			if err := d.Close(); err != nil {
				t.Fatal(err)
			}
			rt.run()
			d = openDirectory(t, rt, fs)
			var report RecoveryReport
			if l, report = openLog(t, d, o); report.Unclean || report.TruncatedBytes > 0 {
				t.Fatalf("%+v", report)
			}
		case n < 86: // kill -9 loses nothing that was written
			rt.run()
			fs = fs.Clone()
			d = openDirectory(t, rt, fs)
			before := l.LogStart()
			var report RecoveryReport
			if l, report = openLog(t, d, o); report.TruncatedBytes > 0 || report.Damaged {
				t.Fatalf("%+v", report)
			}
			if l.LogStart() > before {
				t.Fatalf("the log starts at offset %d, but started at %d before the kill", l.LogStart(), before)
			}
			if err := l.DeleteRecordsBefore(w.start); err != nil {
				t.Fatal(err)
			}
		default:
			w.compare(t, l, random, ms)
		}
	}
	w.compare(t, l, random, ms)
}

func (w *model) cut(end int64) {
	w.end, w.start = end, min(w.start, end)
	w.lines = slices.DeleteFunc(w.lines, func(r logRecord) bool { return r.offset >= end })
	w.batches = slices.DeleteFunc(w.batches, func(e int64) bool { return e > end })
}

func (w *model) compare(t *testing.T, l *Log, random *rand.Rand, ms int64) {
	t.Helper()
	if l.End() != w.end || l.LogStart() != w.start {
		t.Fatalf("the log covers [%d, %d), want [%d, %d)", l.LogStart(), l.End(), w.start, w.end)
	}
	w.lines = slices.DeleteFunc(w.lines, func(r logRecord) bool { return r.offset < w.start })
	if got := readAll(t, l, 1+random.IntN(3000)); !slices.Equal(got, w.lines) {
		t.Fatalf("got %v\nwant %v", got, w.lines)
	}
	for range 5 {
		at := ms - random.Int64N(2000)
		limit := w.start + random.Int64N(w.end-w.start+1)
		i := slices.IndexFunc(w.lines, func(r logRecord) bool { return r.ms >= at && r.offset < limit })
		found, ok, err := l.Timestamps().OffsetForTimestamp(at, limit)
		if err != nil || ok != (i >= 0) || ok && (found.Offset != w.lines[i].offset || found.Timestamp != w.lines[i].ms || found.LeaderEpoch != w.lines[i].epoch) {
			t.Fatalf("lookup of time %d below offset %d: got %+v, %v, %v; want record %d of %v", at, limit, found, ok, err, i, w.lines)
		}
		largest := -1
		for i, r := range w.lines {
			if r.offset < limit && (largest < 0 || r.ms > w.lines[largest].ms) {
				largest = i
			}
		}
		found, ok, err = l.Timestamps().MaxTimestamp(limit)
		if err != nil || ok != (largest >= 0) || ok && found.Offset != w.lines[largest].offset {
			t.Fatalf("largest timestamp below offset %d: got %+v, %v, %v; want record %d of %v", limit, found, ok, err, largest, w.lines)
		}
	}
	for _, r := range w.lines {
		if l.EpochAt(r.offset) != r.epoch {
			t.Fatalf("epoch at %d is %d, want %d", r.offset, l.EpochAt(r.offset), r.epoch)
		}
	}
}
