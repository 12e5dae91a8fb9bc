package storage

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

func TestAppendAsFollowerKeepsOffsets(t *testing.T) {
	_, _, _, leader := newFilledLog(t, smallSegments(), 30)
	_, _, _, l := newLog(t, smallSegments())
	var batches []record.Batch
	for from := int64(0); from < 30; {
		r, err := leader.Read(from, 700, 30, true)
		if err != nil {
			t.Fatal(err)
		}
		data := make([]byte, r.Size)
		if _, err := r.ReadAt(data, 0); err != nil {
			t.Fatal(err)
		}
		r.Release()
		record.Split(data, func(b record.Batch) error { batches = append(batches, b); return nil })
		from = r.NextOffset
	}
	if err := l.AppendAsFollower(1, batches); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(readAll(t, l, 1000), readAll(t, leader, 1000)) {
		t.Fatal("the follower's log differs")
	}
	if err := l.AppendAsFollower(1, batches[:1]); err == nil || l.End() != 30 {
		t.Fatal("accepted a batch twice")
	}
	if err := l.TruncateFullyAndStartAt(100); err != nil || l.LogStart() != 100 || l.End() != 100 || l.Size() != 0 {
		t.Fatal(err, l.End())
	}
}

func TestAppendWritesAllBatchesTogether(t *testing.T) {
	rt, fs := newManualRuntime(1), vfs.NewFaulty(vfs.NewMemory())
	d := openDirectory(t, rt, fs)
	l, _ := openLog(t, d, DefaultOptions())
	fs.Add(vfs.Rule{Op: "write", Name: "*.log", Skip: 1, Err: vfs.ErrNoSpace}) // a second write would fail
	var appends []*Append
	for i := range 100 {
		appends = append(appends, &Append{Batch: batch(1, kv{"a", fmt.Sprint(i)})})
	}
	if err := l.AppendAsLeader(0, 1, appends); err != nil {
		t.Fatal(err)
	}
	if l.End() != 100 {
		t.Fatalf("the log ends at %d, want 100", l.End())
	}
}

func TestAppendDoesNotAllocate(t *testing.T) {
	fs := vfs.OS(false)
	d, err := OpenDirectory(newManualRuntime(1), fs, t.TempDir(), DirectoryConfig{NodeID: 1})
	if err != nil {
		t.Fatal(err)
	}
	l, _ := openLog(t, d, DefaultOptions())
	appends := []*Append{{Batch: idempotentBatch(7, 0, 0, 10)}, {Batch: batch(1, kv{"a", "b"})}, {Batch: batch(1, kv{"a", "b"})}}
	sequence := int32(0)
	allocations := testing.AllocsPerRun(2000, func() {
		b := appends[0].Batch
		setSequence(b, sequence)
		sequence += 10
		if err := l.AppendAsLeader(0, 1, appends); err != nil || appends[0].Err != kafka.None {
			t.Fatal(err, appends[0].Err)
		}
	})
	if allocations > 0 {
		t.Fatalf("%v allocations per append", allocations)
	}
}

func setSequence(b record.Batch, sequence int32) {
	b[53], b[54], b[55], b[56] = byte(sequence>>24), byte(sequence>>16), byte(sequence>>8), byte(sequence)
}

func TestFullDiskThatRejectsTruncationsLosesNothing(t *testing.T) {
	for name, next := range map[string]func(*Log) error{
		"append":   func(l *Log) error { return l.AppendAsLeader(0, 1, []*Append{{Batch: batch(1, kv{"k", "v"})}}) },
		"roll":     func(l *Log) error { return l.Roll(1) },
		"shutdown": func(l *Log) error { return l.dir.Close() },
	} {
		memory := vfs.NewMemory()
		disk := vfs.NewFaulty(memory)
		l, _ := openLog(t, openDirectory(t, newManualRuntime(1), disk), DefaultOptions())
		mustAppend(t, l, 0, batch(1, kv{"key", "first"}))
		first := l.active()
		disk.Add(vfs.Rule{Op: "write", Name: "*.log", Err: vfs.ErrNoSpace, Partial: true, Times: 1})
		disk.Add(vfs.Rule{Op: "truncate", Name: "*.log", Err: vfs.ErrNoSpace})
		for range 2 {
			err := l.AppendAsLeader(0, 1, []*Append{{Batch: batch(1, kv{"key", strings.Repeat("rejected", 100)})}})
			if err == nil || !l.dir.Full() || l.dir.Failed() != nil {
				t.Fatalf("%s: the append returns %v, and the directory has failed with %v", name, err, l.dir.Failed())
			}
		}
		disk.Clear()
		if err := next(l); err != nil {
			t.Fatal(name, err)
		}
		if size, err := memory.Size(first.path + logSuffix); size != first.size.Load() {
			t.Errorf("%s: the file has %d bytes instead of %d: %v", name, size, first.size.Load(), err)
		}
	}
}
