package storage

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/base/vfs"
)

// truncateAndRegrow returns a disk holding a log whose first segment was sealed, truncated in the middle, and then
// refilled and sealed again with batches of different sizes. stale holds the segment's index files from before the
// truncation, and want holds the records of the log.
func truncateAndRegrow(t *testing.T) (fs *vfs.Memory, stale map[string][]byte, want []logRecord) {
	t.Helper()
	rt, fs, d, l := newLog(t, smallSegments())
	grow := func(value string) {
		for segments := len(l.list()); len(l.list()) < segments+2; {
			mustAppend(t, l, 1, batch(1_700_000_000_000+l.End(), kv{"k", fmt.Sprint(value, l.End())}))
			rt.run()
		}
	}
	grow("one")
	stale = map[string][]byte{}
	for _, name := range []string{indexName(l.list()[0].path), timeIndexName(l.list()[0].path)} {
		data, err := vfs.ReadFile(fs, name, 1<<20)
		if err != nil || len(data) == 0 {
			t.Fatal(name, err)
		}
		stale[name] = data
		f, err := fs.Open(name)
		if err != nil {
			t.Fatal(err)
		}
		if err := f.Sync(); err != nil { // the log does not sync index files, but the kernel may write them at any time
			t.Fatal(err)
		}
		f.Release()
	}
	if _, err := l.Truncate(3); err != nil {
		t.Fatal(err)
	}
	grow("another of another size ")
	if err := d.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	return fs, stale, readAll(t, l, 300)
}

// TestTruncatedIndexEntriesStayGoneAfterCrash checks that a crash does not bring back index entries of truncated
// batches.
func TestTruncatedIndexEntriesStayGoneAfterCrash(t *testing.T) {
	fs, _, want := truncateAndRegrow(t)
	for seed := range uint64(100) {
		left := fs.Crash(rand.New(rand.NewPCG(seed, 0)))
		d := openDirectory(t, newManualRuntime(2), left)
		l, report := openLog(t, d, smallSegments())
		if report.Damaged || !slices.Equal(readAll(t, l, 300), want) {
			t.Fatalf("seed %d: %+v", seed, report)
		}
		for _, s := range l.list() {
			file, err := s.acquire()
			if err != nil {
				t.Fatal(err)
			}
			x, err := readIndexFiles(left, s.path, s.size.Load())
			if err != nil {
				t.Fatal(err)
			}
			for i := range x.len() {
				e := x.at(i)
				if last, err := lastOffsetAt(file, int64(e.position), s.size.Load()); err != nil || last != s.base+int64(e.last) {
					t.Fatalf("seed %d: %s has an entry for offset %d at position %d, but the batch there ends at offset %d (%v)", seed, s.path, s.base+int64(e.last), e.position, last, err)
				}
			}
			file.Release()
		}
	}
}

// TestStaleIndexIsNotTrusted restores the index files from before a truncation. Lookups by time must still find the
// records in the log.
func TestStaleIndexIsNotTrusted(t *testing.T) {
	fs, stale, want := truncateAndRegrow(t)
	fs = fs.Clone()
	for name, data := range stale {
		f, err := fs.Open(name)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.WriteAt(data, 0); err != nil {
			t.Fatal(err)
		}
		if err := f.Truncate(int64(len(data))); err != nil {
			t.Fatal(err)
		}
		f.Release()
	}
	d := openDirectory(t, newManualRuntime(2), fs)
	l, report := openLog(t, d, smallSegments())
	if report.Damaged {
		t.Fatalf("%+v", report)
	}
	newest := want[len(want)-1]
	if found, ok, err := l.Timestamps().MaxTimestamp(l.End()); err != nil || !ok || found.Offset != newest.offset {
		t.Errorf("newest record: %+v, %v, %v", found, ok, err)
	}
	for _, w := range want {
		if found, ok, err := l.Timestamps().OffsetForTimestamp(w.ms, l.End()); err != nil || !ok || found.Offset != w.offset {
			t.Errorf("lookup of %+v: %+v, %v, %v", w, found, ok, err)
		}
	}
	if _, err := l.Retainer().DeleteExpired(newest.ms, l.End()); err != nil || l.Offline() || !strings.HasPrefix(want[0].value, "one") {
		t.Errorf("retention: %v, offline %v", err, l.Offline())
	}
	if got := readAll(t, l, 300); !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestIndexLookupMatchesScan(t *testing.T) {
	_, _, _, l := newFilledLog(t, smallSegments(), 200)
	for _, s := range l.list() {
		file, err := s.acquire()
		if err != nil {
			t.Fatal(err)
		}
		size := s.size.Load()
		for offset := s.base; offset < s.base+30; offset++ {
			var want batchStart
			w := newWalker(file, 0, size)
			for {
				b, err := w.peek()
				if err != nil {
					want = batchStart{size, offset}
					break
				}
				if b.LastOffset() >= offset {
					want = batchStart{w.position, b.BaseOffset()}
					break
				}
				w.skip(b)
			}
			w.close()
			tail := s.tail.Load()
			for _, with := range []*ring{tail, nil} {
				s.tail.Store(with)
				if got, err := s.findBatch(file, offset, size); err != nil || got != want {
					t.Fatalf("offset %d: %+v %v, want %+v", offset, got, err, want)
				}
			}
			s.tail.Store(tail)
		}
		file.Release()
	}
}

// TestIndexCacheStaysWithinLimit checks the cache's memory limit. It also checks that the cache keeps the indexes that
// are in use, and forgets the segments of a deleted log.
func TestIndexCacheStaysWithinLimit(t *testing.T) {
	rt, pool := newManualRuntime(1), memory.NewPool(6000)
	d, err := OpenDirectory(rt, vfs.NewMemory(), "/data", DirectoryConfig{NodeID: 1, Indexes: pool})
	if err != nil {
		t.Fatal(err)
	}
	l, _ := openLog(t, d, smallSegments())
	for len(l.list()) < 40 {
		mustAppend(t, l, 1, batch(1_700_000_000_000+l.End(), kv{"k", "some value"}))
		rt.run()
		first := l.list()[0]
		if file, err := first.acquire(); err != nil {
			t.Fatal(err)
		} else {
			if _, err := first.loadIndex(file, first.size.Load()); err != nil {
				t.Fatal(err)
			}
			file.Release()
		}
	}
	cached := 0
	for _, s := range l.list() {
		if s.index.Load() != nil {
			cached++
		}
	}
	if pool.Used() > pool.Limit() || cached < 3 || cached > 30 {
		t.Errorf("%d indexes are in the cache, which uses %d bytes", cached, pool.Used())
	}
	if l.list()[0].index.Load() == nil {
		t.Error("the index that was always in use is not in the cache")
	}
	if err := d.DeleteLog(l); err != nil || pool.Used() != 0 {
		t.Errorf("after the deletion, the cache uses %d bytes: %v", pool.Used(), err)
	}
}

func TestLookupByTimeNoticesATornTimeIndex(t *testing.T) {
	const batches = 20
	_, fs, d, l := newFilledLog(t, smallSegments(), batches)
	check(t, l.active().writeIndex(l.active().size.Load()))
	check(t, d.Checkpoint())
	left := fs.Clone()
	for _, s := range l.list() {
		file, err := left.Open(timeIndexName(s.path))
		check(t, err)
		check(t, file.Truncate(timeIndexEntrySize))
		check(t, file.Release())
	}
	l, _ = openLog(t, openDirectory(t, newManualRuntime(1), left), smallSegments())
	for offset := range int64(batches) {
		if found, _, err := l.Timestamps().OffsetForTimestamp(offset*1000, batches); err != nil || found.Offset != offset {
			t.Errorf("the time of offset %d leads to %d: %v", offset, found.Offset, err)
		}
	}
}
