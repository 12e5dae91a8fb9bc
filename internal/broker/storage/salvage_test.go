package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

func scrubAll(l *Log, quick bool) {
	for s, done := l.Scrub(quick), false; !done; {
		_, done = s.Step(300)
	}
}

// dataRecords reads a log like a consumer, which skips markers.
func dataRecords(t *testing.T, l *Log) []logRecord {
	return slices.DeleteFunc(readAll(t, l, 500), func(r logRecord) bool { return r.key != "key" })
}

func flipAnyBit(t *testing.T, fs vfs.FS, name string, random *rand.Rand) {
	data, err := vfs.ReadFile(fs, name, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	at := random.IntN(len(data))
	f, _ := fs.Open(name)
	defer f.Release()
	if _, err := f.WriteAt([]byte{data[at] ^ 1<<random.IntN(8)}, int64(at)); err != nil {
		t.Fatal(err)
	}
}

// TestEveryFlippedBitIsFoundAndCostsOneBatch also covers the header fields that no checksum protects.
func TestEveryFlippedBitIsFoundAndCostsOneBatch(t *testing.T) {
	_, intact, d, l := newFilledLog(t, smallSegments(), 40)
	want, list := dataRecords(t, l), l.list()
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(400) {
		fs, random := intact.Clone(), rand.New(rand.NewPCG(seed, 0))
		flipAnyBit(t, fs, list[random.IntN(len(list)-1)].path+logSuffix, random)
		d := openDirectory(t, newManualRuntime(seed), fs)
		l, _ := openLog(t, d, smallSegments())
		if scrubAll(l, false); l.Flaw() == nil || l.Offline() {
			t.Fatalf("seed %d: flaw %v, offline %v", seed, l.Flaw(), l.Offline())
		}
		if _, err := tryReadAll(l, 500); !errors.Is(err, kafka.KafkaStorageError) {
			t.Fatalf("seed %d: a consumer reads past the flaw: %v", seed, err)
		}
		announced, _ := l.Directory().Loss(l, 0)
		l.TakeOffline("repair")
		lost, err := d.Salvage(l, 0)
		if err != nil || !slices.Equal(lost, announced) || len(lost) > 1 || len(lost) == 1 && lost[0].To != lost[0].From+1 {
			t.Fatalf("seed %d: lost %v, announced %v: %v", seed, lost, announced, err)
		}
		l, report := openLog(t, d, smallSegments())
		scrubAll(l, false)
		left := slices.DeleteFunc(slices.Clone(want), func(r logRecord) bool { return len(lost) == 1 && r.offset == lost[0].From })
		if report.Damaged || l.Flaw() != nil || l.End() != 40 || !slices.Equal(dataRecords(t, l), left) {
			t.Fatalf("seed %d: after losing %v: %+v, flaw %v, end %d", seed, lost, report, l.Flaw(), l.End())
		}
	}
}

func TestMissingSegmentIsFoundByReadersAndQuickScrubs(t *testing.T) {
	_, intact, d, l := newFilledLog(t, smallSegments(), 40)
	gone, next := l.list()[1], l.list()[2]
	if err := errors.Join(d.Close(), gone.unlink()); err != nil {
		t.Fatal(err)
	}
	for name, find := range map[string]func(*Log){
		"reader": func(l *Log) { _, _ = l.Read(gone.base, 500, l.End(), true) },
		"scrub":  func(l *Log) { scrubAll(l, true) },
	} {
		fs := intact.Clone()
		l, _ := openLog(t, openDirectory(t, newManualRuntime(1), fs), smallSegments())
		find(l)
		restarted, _ := openLog(t, openDirectory(t, newManualRuntime(1), fs.Clone()), smallSegments())
		for _, l := range []*Log{l, restarted} {
			if f := l.Flaw(); f == nil || f.From != gone.base || f.To != next.base {
				t.Fatalf("%s: flaw %+v", name, f)
			}
		}
		if err := l.DeleteRecordsBefore(next.base); err != nil || l.Flaw() != nil {
			t.Fatalf("%s: the flaw outlives its records: %v", name, err)
		}
	}
}

func TestCompactionLeavesNoFlawsAndKeepsDamageVisible(t *testing.T) {
	o := smallSegments()
	o.Compact = true
	rt, fs, _, l := newFilledLog(t, o, 40)
	if _, err := l.Rewriter().Clean(1, l.End()); err != nil {
		t.Fatal(err)
	}
	l.SetOptions(smallSegments())
	if scrubAll(l, false); l.Flaw() != nil {
		t.Fatalf("compaction has left %+v", l.Flaw())
	}
	l.SetOptions(o)
	damaged := l.active()
	for range 20 {
		mustAppend(t, l, 0, batch(1, kv{"key", fmt.Sprintf("%50d", 1)}))
	}
	rt.run()
	f, _ := fs.Open(damaged.path + logSuffix)
	defer f.Release()
	_, _ = f.WriteAt([]byte("x"), record.HeaderSize+20)
	if _, err := l.Rewriter().Clean(1, l.End()); err == nil || l.Flaw() == nil || l.Offline() {
		t.Fatalf("compaction of a damaged batch: %v, flaw %v, offline %v", err, l.Flaw(), l.Offline())
	}
}

func TestOnlyChangedBytesCountAsOverwritten(t *testing.T) {
	var tail []byte
	for offset := range int64(3) {
		b := record.NewBuilder(record.DefaultBatchOptions())
		b.Add(1, []byte("key"), []byte("a value"), record.Header{Key: "h", Value: []byte("ends without a zero")})
		built := b.Build()
		built.SetBaseOffset(offset)
		tail = append(tail, built...)
	}
	size := len(tail) / 3
	for kept := range size { // the first write is torn, and the later ones reach the disk or not
		torn := slices.Concat(tail[:kept], make([]byte, size-kept), tail[size:])
		if overwritten(torn, 0) || overwritten(tail[:kept], 0) {
			t.Errorf("a write that is torn after %d bytes counts as damage", kept)
		}
	}
	for at := record.HeaderSize; at < size; at++ {
		changed := slices.Clone(tail)
		if changed[at] ^= 0xff; changed[at] != 0 && !overwritten(changed, 0) {
			t.Errorf("a wrong byte at %d counts as a torn write", at)
		}
	}
}

func TestFailedRollLeavesNoSegment(t *testing.T) {
	rt, memory := newManualRuntime(1), vfs.NewMemory()
	fs := vfs.NewFaulty(memory)
	l, _ := openLog(t, openDirectory(t, rt, fs), DefaultOptions())
	mustAppend(t, l, 0, batch(1, kv{"key", "first"}))
	fs.Add(vfs.Rule{Op: "create", Name: "*.snapshot.tmp", Err: vfs.ErrNoSpace, Times: 1})
	if l.Roll(1) == nil {
		t.Fatal("the roll has succeeded")
	}
	mustAppend(t, l, 0, batch(1, kv{"key", "second"}))
	rt.run()
	if err := l.dir.Close(); err != nil {
		t.Fatal(err)
	}
	if l, report := openLog(t, openDirectory(t, rt, memory), DefaultOptions()); report.Damaged || len(dataRecords(t, l)) != 2 {
		t.Fatalf("%+v", report)
	}
}

// TestStraySurvivesPowerCuts cuts the power after each step of setting a log aside and of adopting it under a new name.
func TestStraySurvivesPowerCuts(t *testing.T) {
	rt, fs, d, l := newFilledLog(t, smallSegments(), 40)
	if err := l.DeleteRecordsBefore(5); err != nil {
		t.Fatal(err)
	}
	want, renamed := dataRecords(t, l), kafka.TopicPartition{Topic: "renamed"}
	check := func(step string, tp kafka.TopicPartition) {
		for seed := range uint64(20) {
			all, err := OpenDirectories(rt, fs.Crash(rand.New(rand.NewPCG(seed, 0))), []string{"/data"}, DirectoryConfig{NodeID: 1})
			if err != nil {
				t.Fatal(err)
			}
			if err := all.ClaimStray(tp, ordersA, 0); err != nil {
				t.Fatal(err)
			}
			l, report, err := all.OpenLog(tp, ordersA, smallSegments())
			if err != nil || report.Damaged || l.End() != 40 || !slices.Equal(dataRecords(t, l)[5-l.LogStart():], want) {
				t.Fatalf("%s, seed %d: %+v, %v", step, seed, report, err)
			}
		}
	}
	stray, err := d.PrepareStray(l, ordersA)
	if check("prepared", orders); err != nil {
		t.Fatal(err)
	}
	err = d.SetAside([]Stray{stray})
	if check("set aside", renamed); err != nil {
		t.Fatal(err)
	}
	if other, report, err := d.OpenLog(orders, kafka.TopicID{9}, smallSegments()); err != nil || report.Damaged || other.End() != 0 {
		t.Fatalf("a new log with the stray's name: %+v, %v", report, err)
	}
	all := &Directories{all: []*Directory{d}, placements: &placements{first: d}}
	if err := all.ClaimStray(renamed, ordersA, -1); err != nil || len(d.Strays()) != 1 {
		t.Fatalf("claimed by a partition with an earlier epoch: %v", err)
	}
	if err := all.ClaimStray(renamed, ordersA, 0); err != nil {
		t.Fatal(err)
	}
	if l, _, err = all.OpenLog(renamed, ordersA, smallSegments()); err != nil || l.LogStart() != 5 || len(d.Strays()) > 0 {
		t.Fatalf("adopted: %v", err)
	}
	check("adopted", renamed)
}

// appendTransactions appends transactions of one producer with two batches each, and aborts every second one. It returns
// the offsets of the committed batches.
func appendTransactions(t *testing.T, l *Log, count int32) (committed []int64) {
	producer := kafka.Producer{ID: 7}
	for i := range count {
		for sequence := 2 * i; sequence < 2*i+2; sequence++ {
			if i%2 == 0 {
				committed = append(committed, l.End())
			}
			mustAppend(t, l, 0, transactionalBatch(producer, sequence, kv{"key", fmt.Sprintf("%50d", i)}))
		}
		mustAppend(t, l, 0, markerBatch(producer, i%2 == 0, 0))
	}
	return committed
}

func expectCommitted(t *testing.T, l *Log, want []int64, lost []OffsetRange) {
	t.Helper()
	want = slices.DeleteFunc(slices.Clone(want), func(offset int64) bool {
		return slices.ContainsFunc(lost, func(r OffsetRange) bool { return r.From <= offset && offset < r.To })
	})
	if got := consumeCommitted(t, l, l.End(), 1<<20); !slices.Equal(got, want) {
		t.Fatalf("after losing %v, the committed offsets are %v, want %v", lost, got, want)
	}
}

func TestRepairAboveRecoveryPointHidesAbortedRecords(t *testing.T) {
	rt, fs, d, l := newLog(t, DefaultOptions())
	committed := appendTransactions(t, l, 10)
	rt.run()
	f, _ := fs.Open(l.active().path + logSuffix)
	defer f.Release()
	_, _ = f.WriteAt([]byte("x"), record.HeaderSize+20)
	var report RecoveryReport
	for range 2 { // the first start raises the recovery point
		fs = fs.Clone()
		d = openDirectory(t, rt, fs)
		if l, report = openLog(t, d, DefaultOptions()); !report.Damaged || d.Checkpoint() != nil {
			t.Fatalf("%+v", report)
		}
	}
	lost, err := d.Salvage(l, 0)
	if err != nil {
		t.Fatal(err)
	}
	l, _ = openLog(t, d, DefaultOptions())
	expectCommitted(t, l, committed, lost)
	if err := d.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	l, _ = openLog(t, openDirectory(t, rt, fs.Crash(rand.New(rand.NewPCG(1, 0)))), DefaultOptions())
	expectCommitted(t, l, committed, lost)
}

func TestMissingSegmentKeepsItsAbortedTransactions(t *testing.T) {
	rt, intact, d, l := newLog(t, smallSegments())
	committed := appendTransactions(t, l, 30)
	list := l.list()
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	for _, gone := range list[1 : len(list)-1] {
		fs, name := intact.Clone(), gone.path+logSuffix
		backup, _ := vfs.ReadFile(fs, name, 1<<20)
		_ = fs.Remove(name)
		d := openDirectory(t, rt, fs)
		l, _ := openLog(t, d, smallSegments())

		restored := fs.Clone()
		_ = vfs.WriteFile(restored, name, backup)
		whole, _ := openLog(t, openDirectory(t, rt, restored), smallSegments())
		expectCommitted(t, whole, committed, nil)

		if scrubAll(l, true); l.Flaw() == nil || l.Flaw().From != gone.base {
			t.Fatalf("%s: flaw %+v", name, l.Flaw())
		}
		l.TakeOffline("repair")
		lost, err := d.Salvage(l, 0)
		if err != nil {
			t.Fatal(err)
		}
		l, _ = openLog(t, d, smallSegments())
		expectCommitted(t, l, committed, lost)
	}
}

func TestCompactionIsRememberedAfterCrash(t *testing.T) {
	o := smallSegments()
	o.Compact = true
	rt, fs, _, l := newFilledLog(t, o, 40)
	if _, err := l.Rewriter().Clean(1, l.End()); err != nil {
		t.Fatal(err)
	}
	l, _ = openLog(t, openDirectory(t, rt, fs.Crash(rand.New(rand.NewPCG(1, 0)))), smallSegments())
	if scrubAll(l, false); l.Flaw() != nil {
		t.Fatalf("compaction has left %+v", l.Flaw())
	}
}
