package blocks_test

import (
	"fmt"
	"iter"
	"testing"
	"time"

	"github.com/tidwall/btree"

	"github.com/gregorhq/gregor/internal/sql/blocks"
)

// sweptStore has marks of an earlier run, and a clock that moves only when a test says so.
type sweptStore struct {
	*blocks.Deletions
	entries btree.Map[string, *blocks.Mark]
	now     time.Time
}

func newSweptStore(marks int64) *sweptStore {
	s := &sweptStore{now: time.UnixMilli(1000)}
	s.entries.Set("row", nil)
	for offset := range marks {
		s.entries.Set(fmt.Sprint(offset), &blocks.Mark{Offset: offset})
	}
	s.Deletions = &blocks.Deletions{
		Arrivals: blocks.Arrivals{Now: func() time.Time { return s.now }, Wait: time.Minute,
			IsComplete: func(moment int64) bool { return moment <= s.now.UnixMilli() }},
		Delete: func(key []byte) { s.entries.Delete(string(key)) },
		Entries: func(from []byte) iter.Seq2[[]byte, *blocks.Mark] {
			return func(yield func([]byte, *blocks.Mark) bool) {
				s.entries.Ascend(string(from), func(key string, m *blocks.Mark) bool { return yield([]byte(key), m) })
			}
		}}
	s.pass(0)
	return s
}

func (s *sweptStore) mark(key string, m blocks.Mark) {
	s.entries.Set(key, &m)
	s.Note(m)
}

// pass returns how many entries are left.
func (s *sweptStore) pass(d time.Duration) int {
	s.now = s.now.Add(d)
	for range 2 { // one turn ends a sweep, and another begins the next
		s.Work(func() bool { return false })
	}
	return s.entries.Len()
}

func TestMarksOfAnEarlierRunGoWithoutANewDeletion(t *testing.T) {
	s := newSweptStore(5000)
	if early := s.pass(time.Minute - time.Millisecond); early != 5001 {
		t.Errorf("%d entries are left before the wait has ended", early)
	}
	if s.pass(time.Millisecond); s.pass(time.Minute) != 1 {
		t.Errorf("the entries are %v, want the row", s.entries.Keys())
	}
}

func TestEachMarkGetsTheWholeWait(t *testing.T) {
	s := newSweptStore(0)
	s.mark("first", blocks.Mark{Offset: 1})
	s.mark("future", blocks.Mark{Offset: 2, Time: time.Hour.Milliseconds()})
	s.pass(0)
	s.pass(time.Second)
	s.mark("later", blocks.Mark{Offset: 3})
	s.mark("other", blocks.Mark{Partition: 1})
	for _, want := range []string{"[future later other row]", "[future row]"} {
		if s.pass(time.Minute); fmt.Sprint(s.entries.Keys()) != want {
			t.Errorf("the entries are %v, want %s", s.entries.Keys(), want)
		}
	}
}

func TestMarksStayADayIfKeysAreSpread(t *testing.T) {
	s := newSweptStore(10)
	s.NoteSpread()
	if early, late := s.pass(23*time.Hour), s.pass(time.Hour); early != 11 || late != 1 {
		t.Errorf("%d entries are left after 23 hours, and %d after 24", early, late)
	}
}
