package scan

import (
	"cmp"
	"container/heap"
	"context"
	"slices"
	"sync"

	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const (
	// maxRowBytes limits a row of the result, which can repeat a large column many times.
	maxRowBytes = 16 << 20
	sliceSize   = 48 // with the room that a slice of slices keeps for growing
)

// result applies DISTINCT, ORDER BY and LIMIT.
type result struct {
	query  *plan.Query
	memory *budget

	mu      sync.Mutex
	out     Output
	written int64
	seen    map[string]struct{}
	key     []byte
	// rows wait to be sorted. Once they have reached the limit, they are a heap with the last one on top.
	rows [][]value.Value
}

func newResult(q *plan.Query, memory *budget, out Output) *result {
	return &result{query: q, memory: memory, out: out, seen: map[string]struct{}{}}
}

func (r *result) begin() error {
	if err := r.out.Begin(r.query.Columns, r.query.Settings.Zone); err != nil || r.query.Syntax.Limit != 0 {
		return err
	}
	return errEnough
}

func (r *result) add(row []value.Value) error {
	size := sliceSize + value.SizeOf(row)
	if size > maxRowBytes {
		return syntax.Errorf(r.query.Syntax.Items[0].Span, "a row of the result has more than %d MiB", maxRowBytes>>20).Try("select fewer columns")
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.query.Syntax.IsDistinct {
		if isNew, err := r.remember(row); !isNew {
			return err
		}
	}
	switch limit := r.query.Syntax.Limit; {
	case r.query.Order == nil:
		return r.write(row)
	case int64(len(r.rows)) != limit:
		if r.rows = append(r.rows, slices.Clone(row)); int64(len(r.rows)) == limit {
			heap.Init(r)
		}
	case r.compare(row, r.rows[0]) < 0:
		size -= sliceSize + value.SizeOf(r.rows[0])
		copy(r.rows[0], row)
		heap.Fix(r, 0)
	default:
		return nil
	}
	return r.memory.take(size, "ORDER BY")
}

// remember also gives each value the form that all equal ones have.
func (r *result) remember(row []value.Value) (isNew bool, err error) {
	r.key = r.key[:0]
	for i, v := range row {
		r.key, row[i] = value.AppendKey(r.key, v), v.Canonical(r.query.Outputs[i].Type)
	}
	if _, isSeen := r.seen[string(r.key)]; isSeen {
		return false, nil
	}
	r.seen[string(r.key)] = struct{}{}
	err = r.memory.take(entrySize+len(r.key), "DISTINCT")
	return err == nil, err
}

func (r *result) write(row []value.Value) error {
	if r.written == r.query.Syntax.Limit {
		return errEnough
	}
	if err := r.out.Row(row[:len(r.query.Columns)]); err != nil {
		return err
	}
	if r.written++; r.written == r.query.Syntax.Limit {
		return errEnough
	}
	return nil
}

func (r *result) end(ctx context.Context) error {
	slices.SortFunc(r.rows, r.compare)
	for _, row := range r.rows {
		if err := cmp.Or(ctx.Err(), r.write(row)); err != nil {
			return err
		}
	}
	return nil
}

func (r *result) compare(a, b []value.Value) int {
	for _, o := range r.query.Order {
		x, y := a[o.Output], b[o.Output]
		order, isReversed := value.Compare(x, y), o.IsDescending
		if x.IsNull() || y.IsNull() {
			isReversed = !o.NullsFirst
		}
		if order != 0 && isReversed {
			return -order
		} else if order != 0 {
			return order
		}
	}
	return 0
}

// These methods implement heap.Interface. The heap keeps its size.

func (r *result) Len() int           { return len(r.rows) }
func (r *result) Less(i, j int) bool { return r.compare(r.rows[i], r.rows[j]) > 0 }
func (r *result) Swap(i, j int)      { r.rows[i], r.rows[j] = r.rows[j], r.rows[i] }
func (r *result) Push(any)           { panic("the heap of a result does not grow") }
func (r *result) Pop() any           { panic("the heap of a result does not shrink") }
