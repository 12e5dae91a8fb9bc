package storage

import (
	"bytes"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/base/vfs"
)

// indexedLog opens a log as a node does, with some memory for indexes.
func indexedLog(t *testing.T, fs vfs.FS, pool *memory.Pool) *Log {
	t.Helper()
	d, err := OpenDirectory(newManualRuntime(1), fs, "/data", DirectoryConfig{NodeID: 1, Indexes: pool})
	if err != nil {
		t.Fatal(err)
	}
	o := &Opening{Partition: orders, ID: ordersA, Options: DefaultOptions()}
	if d.openGroup([]*Opening{o}); o.Err != nil {
		t.Fatal(o.Err)
	}
	return o.Log
}

// fillIndex appends batches that each get an index entry, up to a size.
func fillIndex(t *testing.T, l *Log, size int64) {
	value := strings.Repeat("v", 4200)
	for l.Size() < size {
		appendOne(t, l, 0, batch(today+l.End()/3*10-l.End()%7, kv{"k", value[l.End()%100:]}))
	}
}

func TestGrowthOfActiveIndex(t *testing.T) {
	fs, pool := vfs.NewMemory(), memory.NewPool(32<<10)
	l := indexedLog(t, fs, pool)
	held := func() int64 { return l.active().index.Load().len() * indexEntryMemory }
	fillIndex(t, l, 9<<20)
	small := held()
	fillIndex(t, l, 37<<20)
	t.Logf("the index takes %d bytes at 9 MiB and %d at 37 MiB, of which %d are charged", small, held(), pool.Used())
	if held() > 2*small || pool.Used() < held()-indexChunk*indexEntryMemory {
		t.Error("the index grows with the segment, or is outside the budget")
	}
	if err := l.dir.Close(); err != nil || pool.Used() != 0 {
		t.Fatalf("%d bytes are still charged: %v", pool.Used(), err)
	}
	if l = indexedLog(t, fs, pool); held() > 2*small {
		t.Errorf("after a restart, the index takes %d bytes", held())
	}
}

func TestThinIndexMatchesWholeIndex(t *testing.T) {
	thin := indexedLog(t, vfs.NewMemory(), memory.NewPool(1))
	whole := indexedLog(t, vfs.NewMemory(), memory.NewPool(1<<30))
	for _, step := range []func(*Log) error{
		func(l *Log) error { fillIndex(t, l, 13<<20); return nil },
		func(l *Log) error { _, err := l.Truncate(1501); return err },
		func(l *Log) error { fillIndex(t, l, 15<<20); return l.Roll(today) },
	} {
		for _, l := range []*Log{thin, whole} {
			if err := step(l); err != nil {
				t.Fatal(err)
			}
		}
		if thin.list()[0].index.Load().len() > whole.list()[0].index.Load().len()/2 {
			t.Fatal("the index was not thinned")
		}
		for offset := int64(0); offset < whole.End(); offset += 7 {
			if got, want := lookUpInIndex(t, thin, offset), lookUpInIndex(t, whole, offset); got != want {
				t.Fatalf("offset %d: got %v, want %v", offset, got, want)
			}
		}
	}
	for _, name := range []string{indexName(whole.list()[0].path), timeIndexName(whole.list()[0].path)} {
		got, _ := vfs.ReadFile(thin.dir.fs, name, 1<<20)
		if want, err := vfs.ReadFile(whole.dir.fs, name, 1<<20); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s differs: %v", name, err)
		}
	}
}

// lookUpInIndex returns the results of all kinds of lookups near an offset in the first segment.
func lookUpInIndex(t *testing.T, l *Log, offset int64) [4]int64 {
	r, err := l.Read(offset, 50_000, l.End(), true)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Release()
	s := l.list()[0]
	start, err := s.startFromIndex(r.File, s.size.Load(), func(e *indexEntry) bool { return int64(e.last) <= offset })
	if err != nil {
		t.Fatal(err)
	}
	byTime, _, err := l.Timestamps().OffsetForTimestamp(today+offset*3, l.End())
	if err != nil {
		t.Fatal(err)
	}
	return [4]int64{r.Position, r.NextOffset, start, byTime.Offset}
}
