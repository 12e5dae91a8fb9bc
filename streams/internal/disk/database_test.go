package disk

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"strconv"
	"testing"
	"time"

	"github.com/gregorhq/gregor/streams/internal/store"
)

// rounds multiplies the number of random inputs. "make test-long" sets GREGOR_TEST_ROUNDS.
var rounds = func() int {
	n, err := strconv.Atoi(os.Getenv("GREGOR_TEST_ROUNDS"))
	if err != nil || n < 1 {
		return 1
	}
	return n
}()

// testDatabase is a database that a test can close and reopen in the same directory.
type testDatabase struct {
	t   *testing.T
	dir string
	db  *database
}

func (o *testDatabase) open() {
	o.t.Helper()
	d, err := NewBudget(DefaultMemory).openDatabase(o.dir, 1)
	if err != nil {
		o.t.Fatal(err)
	}
	o.db = d
}

func (o *testDatabase) commit(offset int64) {
	o.t.Helper()
	if err := o.db.Commit(map[string]int64{"log": offset}); err != nil {
		o.t.Fatal(err)
	}
}

// reopen closes the database, which discards uncommitted changes, and opens it again.
func (o *testDatabase) reopen() {
	o.t.Helper()
	if err := o.db.Close(); err != nil {
		o.t.Fatal(err)
	}
	o.open()
}

func newTestDatabase(t *testing.T) *testDatabase {
	o := &testDatabase{t: t, dir: t.TempDir()}
	o.open()
	t.Cleanup(func() {
		if err := o.db.Close(); err != nil {
			t.Error(err)
		}
	})
	return o
}

func rangeOf(s store.KeyValue, from, to []byte, backwards bool) (all []string) {
	for k, v := range s.Range(from, to, backwards) {
		all = append(all, fmt.Sprintf("%s=%s", k, v))
	}
	return all
}

// The rows must match those of an in-memory store, whether or not they are committed, and even after the database is
// reopened.
func TestKeyValueMatchesMemory(t *testing.T) {
	t.Parallel()
	for seed := range uint64(2 * rounds) {
		random := rand.New(rand.NewPCG(seed, 4))
		o, twin := newTestDatabase(t), store.NewKeyValue()
		s, other := o.db.KeyValue("s"), o.db.KeyValue("other")
		key := func() []byte { return fmt.Append(nil, random.IntN(30)) }
		for i := range 400 {
			k, v := key(), fmt.Append(nil, i)
			switch random.IntN(12) {
			case 0, 1, 2:
				v = nil
			case 3:
				o.commit(int64(i))
			case 4:
				o.commit(int64(i))
				o.reopen()
				s, other = o.db.KeyValue("s"), o.db.KeyValue("other")
				if at, ok := o.db.Offset("log"); !ok || at != int64(i) {
					t.Fatalf("seed %d: offset %d %v, want %d", seed, at, ok, i)
				}
			}
			s.Put(k, v)
			twin.Put(k, v)
			other.Put(k, []byte("x"))
			from, to := key(), key()
			for _, backwards := range []bool{false, true} {
				if got, want := rangeOf(s, from, to, backwards), rangeOf(twin, from, to, backwards); !reflect.DeepEqual(got, want) {
					t.Fatalf("seed %d step %d: from %s to %s\n got %v\nwant %v", seed, i, from, to, got, want)
				}
				if got, want := rangeOf(s, nil, nil, backwards), rangeOf(twin, nil, nil, backwards); !reflect.DeepEqual(got, want) {
					t.Fatalf("seed %d step %d\n got %v\nwant %v", seed, i, got, want)
				}
			}
			if got, want := s.Get(from), twin.Get(from); !bytes.Equal(got, want) || s.Len() != twin.Len() {
				t.Fatalf("seed %d step %d: %s is %q, want %q; %d rows, want %d", seed, i, from, got, want, s.Len(), twin.Len())
			}
		}
	}
}

// After the database is reopened, it is in the state of the last commit. This applies to its rows, its changelog
// offset, and the integers that a store keeps with database.Number, such as a sequence number.
func TestReopenReturnsToLastCommit(t *testing.T) {
	t.Parallel()
	o := newTestDatabase(t)
	s := o.db.KeyValue("s")
	s.Put([]byte("a"), []byte("1"))
	*o.db.Number("s", "seq", 0) = 7
	o.commit(5)
	s.Put([]byte("a"), []byte("2"))
	*o.db.Number("s", "seq", 0) = 8
	o.reopen()
	at, ok := o.db.Offset("log")
	if v := o.db.KeyValue("s").Get([]byte("a")); string(v) != "1" || at != 5 || !ok || *o.db.Number("s", "seq", 0) != 7 {
		t.Errorf("a = %q, offset = %d (%v), number = %d", v, at, ok, *o.db.Number("s", "seq", 0))
	}
}

// Rows from a changelog are written in batches and can be read immediately. If the process crashes during a restore,
// the database has no changelog offset yet, so the next restore starts over.
func TestInterruptedRestoreStartsOver(t *testing.T) {
	t.Parallel()
	o := newTestDatabase(t)
	s := o.db.KeyValue("s")
	if err := o.db.BeginRestore(); err != nil {
		t.Fatal(err)
	}
	big := bytes.Repeat([]byte("x"), 100_000)
	for i := range 100 {
		s.Put(fmt.Append(nil, i), big)
	}
	if o.db.restoring.Len() > restoreBatchBytes || o.db.dirty > 0 {
		t.Errorf("%d bytes in the batch, %d in memory", o.db.restoring.Len(), o.db.dirty)
	}
	if !bytes.Equal(s.Get([]byte("99")), big) {
		t.Error("the last restored row is missing")
	}
	o.reopen()
	if _, ok := o.db.Offset("log"); ok {
		t.Error("found an offset although nothing was committed")
	}
	s = o.db.KeyValue("s")
	if err := o.db.BeginRestore(); err != nil {
		t.Fatal(err)
	}
	for i := range 100 {
		s.Put(fmt.Append(nil, i), []byte("small"))
	}
	o.commit(100)
	o.reopen()
	if s = o.db.KeyValue("s"); s.Len() != 100 || string(s.Get([]byte("0"))) != "small" {
		t.Errorf("%d rows", s.Len())
	}
}

// Even at a low write rate, only the last hour of changes has to be restored after a crash.
func TestCommittedRowsAreFlushedHourly(t *testing.T) {
	t.Parallel()
	o := newTestDatabase(t)
	o.db.KeyValue("s").Put([]byte("a"), []byte("1"))
	o.commit(1)
	if n := o.db.db.Metrics().Flush.Count; n > 0 {
		t.Errorf("%d flushes in the first hour", n)
	}
	o.db.flushed = time.Now().Add(-flushInterval)
	o.commit(2)
	for deadline := time.Now().Add(20 * time.Second); o.db.db.Metrics().Flush.Count == 0; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the rows are not on disk")
		}
	}
}

// If there are too many uncommitted rows, they are written early, ahead of the commit.
func TestUncommittedRowsAreWrittenEarly(t *testing.T) {
	t.Parallel()
	o := newTestDatabase(t)
	s := o.db.KeyValue("s")
	big := bytes.Repeat([]byte("x"), 100_000)
	for i := range 2 * o.db.budget.dirtyShare() / len(big) {
		s.Put(fmt.Append(nil, i), big)
		if o.db.dirty > o.db.budget.dirtyShare() {
			t.Fatalf("%d bytes in memory", o.db.dirty)
		}
	}
	if o.db.empty {
		t.Error("nothing was written")
	}
	if o.reopen(); !o.db.Uncommitted() {
		t.Error("the database does not report the uncommitted rows that it wrote")
	}
	if o.commit(1); o.db.Uncommitted() {
		t.Error("the database reports uncommitted rows after a commit")
	}
}

// Windows and sessions must match those of the in-memory stores, and must expire at the same time.
func TestWindowsMatchMemory(t *testing.T) {
	t.Parallel()
	for seed := range uint64(2 * rounds) {
		random := rand.New(rand.NewPCG(seed, 5))
		retention := 1 + random.Int64N(200_000)
		e := store.Expiry{Retention: retention, Exactly: seed%2 == 0}
		o, index := newTestDatabase(t), seed%4 < 2
		w, twin := o.db.Window("w", e, index), store.NewWindow(e, index)
		ss, twins := o.db.Session("ss", e, index), store.NewSession(e, index)
		now := int64(0)
		for i := range 300 {
			if random.IntN(20) == 0 {
				o.commit(int64(i))
			}
			if random.IntN(40) == 0 {
				o.commit(int64(i))
				o.reopen()
				w, ss = o.db.Window("w", e, index), o.db.Session("ss", e, index)
			}
			now += random.Int64N(retention/3 + 2)
			start, seq := max(0, now-random.Int64N(3*retention)), int32(random.IntN(2))
			key, value := bytes.Repeat([]byte("a"), 1+random.IntN(3)), fmt.Append(nil, i)
			if random.IntN(5) == 0 {
				value = nil
			}
			if got, want := w.Put(key, start, seq, value), twin.Put(key, start, seq, value); got != want {
				t.Fatalf("seed %d step %d: kept %v", seed, i, got)
			}
			ss.Put(key, start, start+5, value)
			twins.Put(key, start, start+5, value)
			from := random.Int64N(now + 1)
			to := from + random.Int64N(2*retention)
			same(t, seed, i, w.Fetch(key, from, to), twin.Fetch(key, from, to))
			same(t, seed, i, w.FetchAll(from, to), twin.FetchAll(from, to))
			same(t, seed, i, ss.Find(key, from, to), twins.Find(key, from, to))
			same(t, seed, i, ss.FindAll(from, to), twins.FindAll(from, to))
			same(t, seed, i, string(w.Get(key, start)), string(twin.Get(key, start)))
			same(t, seed, i, string(ss.Get(key, start, start+5)), string(twins.Get(key, start, start+5)))
		}
	}
}

func same[T any](t *testing.T, seed uint64, step int, got, want T) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("seed %d step %d\n got %v\nwant %v", seed, step, got, want)
	}
}

// Versions must match those of an in-memory store.
func TestVersionsMatchMemory(t *testing.T) {
	t.Parallel()
	for seed := range uint64(2 * rounds) {
		random := rand.New(rand.NewPCG(seed, 6))
		o := newTestDatabase(t)
		v, twin := o.db.Versioned("v", 20, nil), store.NewVersioned(20, nil)
		now := int64(0)
		for i := range 300 {
			if random.IntN(40) == 0 {
				o.commit(int64(i))
				o.reopen()
				v = o.db.Versioned("v", 20, nil)
			}
			now += random.Int64N(4)
			at := max(0, now-random.Int64N(30))
			key, value := bytes.Repeat([]byte("a"), 1+random.IntN(3)), fmt.Append(nil, i)
			if random.IntN(4) == 0 {
				value = nil
			}
			kept, latest := v.Put(key, value, at)
			twinKept, twinLatest := twin.Put(key, value, at)
			same(t, seed, i, fmt.Sprint(kept, latest), fmt.Sprint(twinKept, twinLatest))
			got, ok := v.Get(key)
			want, there := twin.Get(key)
			same(t, seed, i, fmt.Sprint(ok, ok && got.Time == want.Time && bytes.Equal(got.Value, want.Value)), fmt.Sprint(there, there))
			for ask := max(0, now-30); ask <= now+2; ask++ {
				got, ok := v.GetAsOf(key, ask)
				want, there := twin.GetAsOf(key, ask)
				same(t, seed, i, fmt.Sprint(ok, got), fmt.Sprint(there, want))
			}
		}
	}
}

// The size of a segment follows the retention, which a deploy can change. Reads would then miss the stored rows.
func TestRowsInOtherSegmentsAreRefused(t *testing.T) {
	t.Parallel()
	const start, hour = 1_700_000_000_000, 3_600_000
	o := newTestDatabase(t)
	o.db.Window("w", store.Expiry{Retention: hour}, false).Put([]byte("k"), start, 0, []byte("v"))
	o.commit(1)
	o.reopen()
	defer func() {
		if err, _ := recover().(error); err != nil && !errors.Is(err, store.ErrFormat) {
			t.Error(err)
		}
	}()
	if v := o.db.Window("w", store.Expiry{Retention: 2 * hour}, false).Get([]byte("k"), start); string(v) != "v" {
		t.Errorf("the store opens, but the row is %q", v)
	}
}
