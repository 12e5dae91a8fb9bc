package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage/journal"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// powerCut is a file system after a power cut, along with bounds on what the log must and may contain.
type powerCut struct {
	at      string // the change to the disk that did not happen
	fs      *vfs.Memory
	durable int64       // the log must have all records below this offset
	start   int64       // the log must not start after this offset
	written []logRecord // the log may have these records, and no others
}

// TestPowerCutBeforeEveryDiskChange runs a workload and simulates a power cut before each call that changes the disk.
// After each power cut, the reopened log must have all durable records, and no record that was not written.
func TestPowerCutBeforeEveryDiskChange(t *testing.T) {
	t.Parallel()
	for _, journaled := range []bool{false, true} {
		for seed := range uint64(12) {
			t.Run(fmt.Sprintf("seed %d, journal %v", seed, journaled), func(t *testing.T) {
				for _, c := range runWithPowerCuts(t, seed, journaled) {
					checkPowerCut(t, c, seed)
				}
			})
		}
	}
}

func runWithPowerCuts(t *testing.T, seed uint64, journaled bool) []powerCut {
	openDirectory := openDirectory
	if journaled {
		openDirectory = openJournaled
	}
	random := rand.New(rand.NewPCG(seed, 9))
	rt, fs := newManualRuntime(seed), vfs.NewMemory()
	o := smallSegments()
	o.RetentionMs = -1
	o.FileDeleteDelayMs = 0
	var l *Log
	var written []logRecord
	var cuts []powerCut
	fs.BeforeChange(func(c vfs.Change) {
		at := powerCut{at: fmt.Sprintf("%d: %s %s", len(cuts), c.Op, c.Name), fs: fs.Crash(random), written: written}
		if l != nil {
			at.durable, at.start = l.Durable(), l.LogStart()
		}
		cuts = append(cuts, at)
	})
	d := openDirectory(t, rt, fs)
	l, _ = openLog(t, d, o)
	epoch := int32(1)
	for step := range 60 {
		switch n := random.IntN(20); {
		case n < 11:
			var appends []*Append
			for range 1 + random.IntN(4) {
				offset := int64(len(written)) + l.base(written)
				records := []kv{{"a", fmt.Sprint(step, string(make([]byte, random.IntN(150))))}, {"b", "x"}}
				written = append(slices.Clip(written), logRecord{offset, int64(step), "a", records[0].value, epoch}, logRecord{offset + 1, int64(step) + 1, "b", "x", epoch})
				appends = append(appends, &Append{Batch: batch(int64(step), records...)})
			}
			if err := l.AppendAsLeader(epoch, int64(step), appends); err != nil {
				t.Fatal(err)
			}
			d.Flush(l)
		case n < 16:
			rt.run()
		case n < 17:
			if err := d.Checkpoint(); err != nil {
				t.Fatal(err)
			}
		case n < 18 && l.End() > l.LogStart()+4:
			end, err := l.Truncate(l.End() - random.Int64N(min(l.End()-l.LogStart(), 12)))
			if err != nil {
				t.Fatal(err)
			}
			written = slices.Clone(slices.DeleteFunc(slices.Clone(written), func(r logRecord) bool { return r.offset >= end }))
			epoch++
		case n < 19 && l.Durable() > l.LogStart():
			if err := l.DeleteRecordsBefore(l.LogStart() + random.Int64N(l.Durable()-l.LogStart())); err != nil {
				t.Fatal(err)
			}
			if err := d.RemoveDeleted(1e15); err != nil {
				t.Fatal(err)
			}
		default:
			rt.run()
			if err := d.Close(); err != nil {
				t.Fatal(err)
			}
			rt.run()
			d = openDirectory(t, rt, fs)
			l, _ = openLog(t, d, o)
		}
	}
	return cuts
}

// base returns the offset of the first record in lines, or the end of the log if there are none. The next record has
// the offset base + len(lines), because the offsets have no gaps.
func (l *Log) base(lines []logRecord) int64 {
	if len(lines) == 0 {
		return l.End()
	}
	return lines[0].offset
}

func checkPowerCut(t *testing.T, c powerCut, seed uint64) {
	t.Helper()
	rt := newManualRuntime(seed)
	d := openDirectory(t, rt, c.fs)
	d.journal.FirstSize = 4 * journal.BlockSize // creating larger files takes most of the test's time
	l, report := openLog(t, d, smallSegments())
	if report.Damaged || l.Offline() {
		t.Fatalf("cut at %s: %+v", c.at, report)
	}
	if l.End() < c.durable {
		t.Fatalf("cut at %s: end %d, but %d was durable: %+v", c.at, l.End(), c.durable, report)
	}
	if l.LogStart() > c.start {
		t.Fatalf("cut at %s: the log start is %d, but was %d", c.at, l.LogStart(), c.start)
	}
	got, err := tryReadAll(l, 500)
	if err != nil {
		t.Fatalf("cut at %s: %v", c.at, err)
	}
	want := slices.DeleteFunc(slices.Clone(c.written), func(r logRecord) bool { return r.offset < l.LogStart() || r.offset >= l.End() })
	if !slices.Equal(got, want) {
		t.Fatalf("cut at %s: start %d end %d durable %d\ngot  %v\nwant %v", c.at, l.LogStart(), l.End(), c.durable, got, want)
	}
	before := l.End()
	a := mustAppend(t, l, 100, batch(1, kv{"z", "z"}))
	rt.runSome(3)
	again := powerCut{fs: c.fs.Crash(rt.rand), durable: l.Durable()}
	rt.run()
	if a.BaseOffset != before || l.Durable() != before+1 {
		t.Fatalf("cut at %s: appended at %d, durable %d", c.at, a.BaseOffset, l.Durable())
	}
	l, report = openLog(t, openDirectory(t, rt, again.fs), smallSegments())
	if l.End() < again.durable || report.Damaged {
		t.Fatalf("cut at %s, and again soon after the restart: end %d, but %d was durable: %+v",
			c.at, l.End(), again.durable, report)
	}
}

// TestPowerCutDuringCompaction simulates a power cut at each step of a compaction. Afterwards each key must have its
// last value, and the offsets must be in ascending order.
func TestPowerCutDuringCompaction(t *testing.T) {
	for seed := range uint64(6) {
		random := rand.New(rand.NewPCG(seed, 11))
		rt, fs := newManualRuntime(seed), vfs.NewMemory()
		o := smallSegments()
		o.Compact, o.Delete = true, false
		d := openDirectory(t, rt, fs)
		l, _ := openLog(t, d, o)
		last := map[string]string{}
		for i := range 80 {
			key, value := fmt.Sprint(random.IntN(10)), fmt.Sprint(i)
			last[key] = value
			mustAppend(t, l, 1, batch(int64(i), kv{key, value}))
		}
		rt.run()
		if err := d.Checkpoint(); err != nil {
			t.Fatal(err)
		}
		var crashes []powerCut
		fs.BeforeChange(func(c vfs.Change) { crashes = append(crashes, powerCut{at: c.Op + " " + c.Name, fs: fs.Crash(random)}) })
		cleaned, err := l.Rewriter().Clean(100, l.End())
		if err != nil || cleaned.BytesAfter >= cleaned.BytesBefore || len(crashes) < 5 {
			t.Fatalf("%+v %v, %d crashes", cleaned, err, len(crashes))
		}
		crashes = append(crashes, powerCut{at: "the end", fs: fs.Crash(random)})
		for _, c := range crashes {
			d := openDirectory(t, rt, c.fs)
			again, report := openLog(t, d, o)
			if report.Damaged || again.End() != 80 {
				t.Fatalf("cut at %s: %+v end %d", c.at, report, again.End())
			}
			lines, err := tryReadAll(again, 300)
			if err != nil {
				t.Fatalf("cut at %s: %v", c.at, err)
			}
			found, before := map[string]string{}, int64(-1)
			for _, r := range lines {
				if r.offset <= before {
					t.Fatalf("cut at %s: offset %d after %d", c.at, r.offset, before)
				}
				found[r.key], before = r.value, r.offset
			}
			if fmt.Sprint(found) != fmt.Sprint(last) {
				t.Fatalf("cut at %s: %v, want %v", c.at, found, last)
			}
		}
	}
}

// TestKillAfterCompactionLosesNothing kills the process between a compaction and the next checkpoint. Recovery must not
// mistake the gaps that compaction left for the end of the log.
func TestKillAfterCompactionLosesNothing(t *testing.T) {
	o := smallSegments()
	o.Compact = true
	_, fs, d, l := newFilledLog(t, o, 60)
	if cleaned, err := l.Rewriter().Clean(100, l.End()); err != nil || cleaned.Segments == 0 {
		t.Fatal(cleaned, err)
	}
	before := readAll(t, l, 500)
	if err := d.identity.lock.Close(); err != nil {
		t.Fatal(err)
	}
	again, report := openLog(t, openDirectory(t, newManualRuntime(2), fs), o)
	if after := readAll(t, again, 500); again.End() != 60 || !slices.Equal(before, after) || report.TruncatedBytes > 0 {
		t.Fatalf("ends at %d, %+v\n%v\n%v", again.End(), report, before, after)
	}
}

// readHook calls a function before each read of a file.
type readHook struct {
	vfs.FS
	read func()
}

type hookedFile struct {
	vfs.File
	read func()
}

func (h readHook) Open(name string) (vfs.File, error) {
	file, err := h.FS.Open(name)
	if err != nil {
		return nil, err
	}
	return hookedFile{file, h.read}, nil
}

func (f hookedFile) ReadAt(p []byte, offset int64) (int, error) {
	f.read()
	return f.File.ReadAt(p, offset)
}

// TestRecoveryRestartsAfterStop stops the recovery of a log after the first read, then after the second, and so on. The
// next process must then recover the log as if the stopped process had never run.
func TestRecoveryRestartsAfterStop(t *testing.T) {
	o := smallSegments()
	o.AckAfterSync = false // all records reach the files
	_, disk, d, l := newFilledLog(t, o, 30)
	if err := d.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	for i := range 60 {
		mustAppend(t, l, 1, batch(int64(i)*1000, kv{"key", fmt.Sprintf("value %50d", i)}))
	}
	want := readAll(t, l, 500)
	if err := disk.Remove("/data/orders-0/" + leaderEpochFile); err != nil { // so that recovery also reads durable batches
		t.Fatal(err)
	}
	stopped := 0
	for n, recovered := 0, false; !recovered; n++ {
		fs, reads := disk.Clone(), 0
		var d *Directory
		d = openDirectory(t, newManualRuntime(2), readHook{fs, func() {
			if d != nil {
				if reads++; reads > n {
					d.StopRecovery()
				}
			}
		}})
		_, _, err := d.OpenLog(orders, ordersA, o)
		recovered = err == nil
		if !recovered && !errors.Is(err, ErrRecoveryStopped) {
			t.Fatal(err)
		}
		if !recovered {
			stopped++
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		d = openDirectory(t, newManualRuntime(3), fs)
		if d.CleanStart() != recovered {
			t.Fatalf("stopped after %d reads: CleanStart is %v at the next start, want the opposite", n, d.CleanStart())
		}
		again, report := openLog(t, d, o)
		if got := readAll(t, again, 500); !slices.Equal(got, want) || report.Damaged || report.TruncatedBytes > 0 {
			t.Fatalf("%d reads: %+v\ngot  %v\nwant %v", n, report, got, want)
		}
	}
	if stopped < 10 {
		t.Fatalf("recovery was stopped only %d times", stopped)
	}
}

// TestCompactionNeedsDurableRecoveryPoint fills the disk during a checkpoint. Compaction must not rely on a recovery
// point that the checkpoint could not write.
func TestCompactionNeedsDurableRecoveryPoint(t *testing.T) {
	o := smallSegments()
	o.Compact = true
	rt, memory := newManualRuntime(1), vfs.NewMemory()
	fs := vfs.NewFaulty(memory)
	d := openDirectory(t, rt, fs)
	l, _ := openLog(t, d, o)
	for i := range 60 {
		mustAppend(t, l, 0, batch(int64(i)*1000, kv{"key", fmt.Sprintf("value %50d", i)}))
	}
	rt.run()
	fs.Add(vfs.Rule{Op: "create", Name: "recovery-point-offset-checkpoint.tmp", Err: vfs.ErrNoSpace})
	if err := d.Checkpoint(); err == nil {
		t.Fatal("the checkpoint succeeded on a full disk")
	}
	if cleaned, err := l.Rewriter().Clean(100, l.End()); err == nil || cleaned.Segments > 0 {
		t.Fatal(cleaned, err)
	}
	fs.Clear()
	if cleaned, err := l.Rewriter().Clean(100, l.End()); err != nil || cleaned.Segments == 0 {
		t.Fatal(cleaned, err)
	}
}

// TestCheckpointKeepsLogsOpenedDuringWrite opens a compacted log while a checkpoint is being written, and then crashes.
// If the checkpoint lost the log's recovery point, recovery would mistake the gaps that compaction left for missing
// segments and truncate the log.
func TestCheckpointKeepsLogsOpenedDuringWrite(t *testing.T) {
	o := smallSegments()
	o.Compact = true
	_, fs, d, l := newFilledLog(t, o, 60)
	if stats, err := l.Rewriter().Clean(100, l.End()); err != nil || stats.Segments == 0 {
		t.Fatal(stats, err)
	}
	if err := d.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	want := readAll(t, l, 300)

	rt, fs := newManualRuntime(2), fs.Clone()
	d = openDirectory(t, rt, fs)
	other, _, err := d.OpenLog(kafka.TopicPartition{Topic: "other"}, ordersA, o)
	if err != nil {
		t.Fatal(err)
	}
	mustAppend(t, other, 7, batch(1, kv{"a", "b"})) // the checkpoint has to write its leader epochs
	opened := false
	fs.BeforeChange(func(c vfs.Change) {
		if !opened && strings.Contains(c.Name, leaderEpochFile) {
			opened = true
			openLog(t, d, o)
		}
	})
	if err := d.Checkpoint(); err != nil || !opened {
		t.Fatal(err, opened)
	}
	again, report := openLog(t, openDirectory(t, rt, fs.Clone()), o)
	if got := readAll(t, again, 300); !slices.Equal(got, want) || report.TruncatedBytes > 0 {
		t.Fatalf("%+v\ngot  %v\nwant %v", report, got, want)
	}
}
