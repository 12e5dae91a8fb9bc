package scan

import (
	"cmp"
	"container/heap"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const sliceSize = 48 // with the room that a slice of slices keeps for growing

// enough ends the input of a LIMIT that has all its rows.
type enough struct{ of *tree.Sort }

func (enough) Error() string { return "the limit has been reached" }

// sort applies ORDER BY, LIMIT and OFFSET.
func (r *run) sort(ctx context.Context, n *tree.Sort, keepsOrder bool, next take) error {
	switch {
	case n.Limit == n.Offset:
		return nil
	case n.Keys == nil && n == r.root: // other operators could not finish their work once it ends their workers
		return r.limit(ctx, n, keepsOrder, next)
	}
	s := &sorter{Sort: n, slots: n.Input().Base().Live, memory: r.memory}
	for _, key := range n.Order {
		s.places = append(s.places, slices.Index(s.slots, key.Expr.Slot))
	}
	var err error
	if n.Keys == nil {
		err = r.limit(ctx, n, keepsOrder, s.add)
	} else {
		err = r.produce(ctx, n.Input(), false, s.add)
		slices.SortFunc(s.rows, s.compare)
		s.rows = s.rows[min(n.Offset, int64(len(s.rows))):]
	}
	if err != nil {
		return err
	}
	return r.alone(ctx, func(w *worker) error {
		for i, row := range s.rows {
			for j, slot := range s.slots {
				w.env.Row[slot] = row[j]
			}
			s.rows[i] = nil
			_ = r.memory.take(-sliceSize-value.SizeOf(row), "") // giving back never fails
			if err := cmp.Or(ctx.Err(), w.repeat(next)); err != nil {
				return err
			}
		}
		return nil
	})
}

// limit passes on one row at a time, so that a row which fails takes no place.
func (r *run) limit(ctx context.Context, n *tree.Sort, keepsOrder bool, next take) error {
	var mu sync.Mutex
	var passed int64
	err := r.produce(ctx, n.Input(), keepsOrder, func(w *worker) error {
		mu.Lock()
		defer mu.Unlock()
		if passed < n.Offset {
			passed++
		} else if passed < n.Limit {
			if err := next(w); err != nil {
				return err
			}
			passed++
		}
		if passed == n.Limit {
			return enough{n}
		}
		return nil
	})
	if errors.Is(err, enough{n}) {
		return nil
	}
	return err
}

// sorter has the rows that wait to be sorted. Once they have reached the limit, they are a heap with the last one on top.
type sorter struct {
	*tree.Sort
	slots  []int
	places []int // of the keys in a row; -1 for PROCTIME()
	memory *budget

	bound atomic.Pointer[value.Value] // the first key of the heap's last row, or of an earlier last one; may be nil

	mu   sync.Mutex
	rows [][]value.Value
}

// isBehindLimit spares most rows of a top N the copy and the lock.
func (s *sorter) isBehindLimit(row []value.Value) bool {
	bound := s.bound.Load()
	return bound != nil && compareBy(s.Order[0], row[s.Order[0].Expr.Slot], *bound) > 0
}

func (s *sorter) add(w *worker) error {
	if s.isBehindLimit(w.env.Row) {
		return nil
	}
	w.values = appendSlots(w.values[:0], w.env.Row, s.slots)
	row, size := w.values, sliceSize+value.SizeOf(w.values)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.Limit == syntax.NoLimit || int64(len(s.rows)) < s.Limit:
		if s.rows = append(s.rows, slices.Clone(row)); int64(len(s.rows)) == s.Limit && s.Keys != nil {
			heap.Init(s)
		}
	case s.compare(row, s.rows[0]) < 0:
		size -= sliceSize + value.SizeOf(s.rows[0])
		copy(s.rows[0], row)
		heap.Fix(s, 0)
		if len(s.places) > 0 && s.places[0] >= 0 {
			s.bound.Store(new(s.rows[0][s.places[0]]))
		}
	default:
		return nil
	}
	return s.memory.take(size, "ORDER BY")
}

func (s *sorter) compare(a, b []value.Value) int {
	for i, key := range s.Order {
		if s.places[i] < 0 {
			continue
		}
		if order := compareBy(key, a[s.places[i]], b[s.places[i]]); order != 0 {
			return order
		}
	}
	return 0
}

func compareBy(key plan.SortKey, x, y value.Value) int {
	isReversed := key.IsDescending
	if x.IsNull() || y.IsNull() {
		isReversed = !key.NullsFirst
	}
	if isReversed {
		return value.Compare(y, x)
	}
	return value.Compare(x, y)
}

// These methods implement heap.Interface. The heap keeps its size.

func (s *sorter) Len() int           { return len(s.rows) }
func (s *sorter) Less(i, j int) bool { return s.compare(s.rows[i], s.rows[j]) > 0 }
func (s *sorter) Swap(i, j int)      { s.rows[i], s.rows[j] = s.rows[j], s.rows[i] }
func (s *sorter) Push(any)           { panic("the heap of a sort does not grow") }
func (s *sorter) Pop() any           { panic("the heap of a sort does not shrink") }
