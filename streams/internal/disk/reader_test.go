package disk

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/gregorhq/gregor/test/harness/bubble"
)

func numberedKey(i int) []byte { return fmt.Appendf(nil, "key-%08d", i) }

// fill sets the rows with the even numbers below 2n, to values that cannot be compressed.
func fill(s *table, n, valueBytes int) {
	random := rand.NewChaCha8([32]byte{})
	for i := range n {
		value := make([]byte, valueBytes)
		_, _ = random.Read(value)
		s.Put(numberedKey(2*i), value)
	}
}

func TestPointReadsShareAnIteratorAndUseAllFilters(t *testing.T) {
	const rows = 2000
	o := newTestDatabase(t)
	fill(o.db.table("s"), rows, 10)
	o.commit(1)
	check(o.db.db.Compact(t.Context(), []byte{0}, []byte{255}, false))
	o.reopen()
	if files := o.db.db.Metrics().Levels[6].TablesCount; files == 0 {
		t.Fatal("the last level has no file")
	}
	s := o.db.table("s")
	for i := range 2 * rows {
		if found := s.Get(numberedKey(i)) != nil; found != (i%2 == 0) {
			t.Fatalf("row %d: found is %v", i, found)
		}
	}
	if opened := o.db.reader.opened; opened > rows/20 { // a slow machine outlasts some
		t.Errorf("the reads have opened %d iterators", opened)
	}
	if spared := o.db.db.Metrics().Filter.Hits; spared < rows*9/10 {
		t.Errorf("the filters have answered %d reads of %d absent keys", spared, rows)
	}
}

func TestPointReadsSeeEachWrite(t *testing.T) {
	o := newTestDatabase(t)
	o.commit(0)
	s, key := o.db.table("s"), []byte("k")
	for i, value := range [][]byte{[]byte("a"), {}, nil, []byte("b")} {
		check(o.db.BeginRestore()) // so that no row stays in memory
		s.Get([]byte("j"))
		s.Put(key, value)
		if got := s.Get(key); !bytes.Equal(got, value) || (got == nil) != (value == nil) {
			t.Errorf("got %#v, want %#v", got, value)
		}
		o.commit(int64(i))
	}
}

func TestIdleReaderReleasesItsIterator(t *testing.T) {
	o := newTestDatabase(t)
	o.commit(0)
	bubble.Test(t, func(t *testing.T) {
		var r pointReader
		_, err := r.get(o.db.db, []byte("k"))
		check(err)
		<-time.After(2 * readerLifetime)
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.rows != nil {
			t.Error("the iterator is still open")
		}
	})
}

func TestStoreSizeFollowsRowsToTheirFiles(t *testing.T) {
	const rows, valueBytes = 2000, 200
	o := newTestDatabase(t)
	expect := func(when string) {
		t.Helper()
		o.db.table("small")
		o.db.table("large")
		if size := o.db.StoreSize("large"); size < rows*valueBytes*9/10 || size > rows*valueBytes*3/2 {
			t.Errorf("%s, the large store has %d bytes", when, size)
		}
		if size := o.db.StoreSize("small"); size == 0 || size > 2*blockSize {
			t.Errorf("%s, the small store has %d bytes", when, size)
		}
	}
	fill(o.db.table("large"), rows, valueBytes)
	fill(o.db.table("small"), 1, 1)
	expect("before the commit")
	o.commit(1)
	expect("after the commit")
	check(o.db.db.Flush())
	expect("after the flush")
	o.reopen()
	expect("after a restart")
}

func BenchmarkReads(b *testing.B) {
	const rows, chunk = 200_000, 256
	budget, dir := NewBudget(DefaultMemory), b.TempDir()
	d, err := budget.openDatabase(dir, 1)
	check(err)
	fill(d.table("s"), rows, 40)
	check(d.Commit(nil))
	check(d.db.Compact(b.Context(), []byte{0}, []byte{255}, false))
	check(d.Close())
	d, err = budget.openDatabase(dir, 1)
	check(err)
	defer func() { check(d.Close()) }()
	s, keys := d.table("s"), make([][]byte, 2*rows)
	for i := range keys {
		keys[i] = numberedKey(i)
	}
	for name, read := range map[string]func(i int){
		"Ascending": func(i int) { s.Get(keys[2*i%len(keys)]) },
		"Random":    func(i int) { s.Get(keys[2*i*7919%len(keys)]) },
		"Absent":    func(i int) { s.Get(keys[(2*i*7919+1)%len(keys)]) },
		"Chunk": func(i int) {
			n := 0
			for range s.Range(keys[2*i*chunk%len(keys)], nil, false) {
				if n++; n == chunk {
					break
				}
			}
		},
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				read(i)
			}
		})
	}
}
