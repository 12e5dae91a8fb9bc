package scan

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// joinTable has the rows of a joined source by their keys. They do not change once they are loaded.
type joinTable struct {
	*tree.Join
	slots []int
	rows  map[string][]joinRow // in the order of their starts
	// tooEarly counts the rows for which a temporal join has found only later versions.
	tooEarly atomic.Int64
}

// joinRow has its time in Start for an interval join, and the times in which it was current for a temporal one.
type joinRow struct {
	plan.Bounds
	packed    string
	isMatched *atomic.Bool // only in a right or full join
}

// join loads the joined side into memory, and then reads the other.
func (r *run) join(ctx context.Context, n *tree.Join, keepsOrder bool, next take) error {
	t, err := r.load(ctx, n)
	if err != nil {
		return err
	}
	r.joined = append(r.joined, t)
	repeat := func(w *worker) error { return w.repeat(next) }
	if err := r.produce(ctx, n.Input(), keepsOrder, func(w *worker) error { return t.probe(w, repeat) }); err != nil || !n.IsRight {
		return err
	}
	return r.alone(ctx, func(w *worker) error { return t.passUnmatched(w, repeat) })
}

// passUnmatched passes on the joined side's rows that have had no match.
func (t *joinTable) passUnmatched(w *worker, next take) error {
	for _, rows := range t.rows {
		for _, row := range rows {
			if row.isMatched.Load() {
				continue
			}
			for _, slot := range t.Input().Base().Live {
				w.env.Row[slot] = value.Value{}
			}
			if err := w.unpack(t.slots, row.packed); err != nil {
				return err
			}
			if err := next(w); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *run) load(ctx context.Context, n *tree.Join) (*joinTable, error) {
	const rowSize = 64
	s, j := n.Source, n.Join
	t, what := &joinTable{Join: n, slots: n.Inputs[1].Base().Live, rows: map[string][]joinRow{}}, "the join with "+s.Table.Name
	var mu sync.Mutex
	err := r.produce(ctx, n.Inputs[1], false, func(w *worker) (err error) {
		row, hasNull := joinRow{Bounds: w.validity, packed: w.pack(t.slots)}, false
		if w.key, hasNull, err = plan.AppendKey(w.key[:0], j.Right, &w.env); err != nil || hasNull && !j.IsRight {
			return err
		}
		if j.IsRight {
			row.isMatched = new(atomic.Bool)
		}
		if j.Interval != nil {
			row.Start = w.env.Row[j.Interval.Right.Slot].Millis()
		}
		mu.Lock()
		defer mu.Unlock()
		list, exists := t.rows[string(w.key)]
		if j.MaxRows > 0 && len(list) == j.MaxRows {
			return statementError{syntax.Errorf(j.At, "a join needs an equality between its tables, since %s has more than %d rows",
				s.Table.Name, j.MaxRows).Try("add one, or join fewer rows")}
		}
		grown := rowSize + len(row.packed)
		if t.rows[string(w.key)] = append(list, row); !exists {
			grown += entrySize + len(w.key)
		}
		return r.memory.take(grown, what)
	})
	if err != nil {
		return nil, err
	}
	for _, list := range t.rows {
		slices.SortFunc(list, func(a, b joinRow) int { return cmp.Compare(a.Start, b.Start) })
	}
	return t, nil
}

// probe puts each matching row into the worker's row, and calls next.
func (t *joinTable) probe(w *worker, next take) error {
	j := t.Join
	candidates, at, err := t.candidates(w)
	if err != nil {
		return err
	}
	isMatched := false
	for _, row := range candidates {
		if err := w.env.Spend(w.rowWork); err != nil {
			return err
		}
		if j.AsOf != nil && at.Millis() >= row.End {
			continue
		}
		if err := w.unpack(t.slots, row.packed); err != nil {
			return err
		}
		if j.Interval != nil && !j.Interval.Admits(at, w.env.Row[j.Interval.Right.Slot]) {
			continue
		}
		w.env.NextRow()
		holds, err := j.Residual.Holds(&w.env)
		if holds && j.IsRight {
			row.isMatched.Store(true)
		}
		if isMatched = isMatched || holds; holds {
			err = next(w)
		}
		if err != nil {
			return err
		}
	}
	if isMatched || !j.IsLeft {
		return nil
	}
	for _, slot := range t.slots {
		w.env.Row[slot] = value.Value{}
	}
	return next(w)
}

// candidates returns the rows that may match, and the time that they must suit.
func (t *joinTable) candidates(w *worker) (rows []joinRow, at value.Value, err error) {
	j, hasNull := t.Join, false
	if w.key, hasNull, err = plan.AppendKey(w.key[:0], j.Left, &w.env); err != nil || hasNull {
		return nil, at, err
	}
	rows = t.rows[string(w.key)]
	before := func(ms int64) int {
		n, _ := slices.BinarySearchFunc(rows, ms, func(row joinRow, ms int64) int { return cmp.Compare(row.Start, ms) })
		return n
	}
	switch {
	case j.AsOf != nil:
		if at, err = j.AsOf.Eval(&w.env); at.IsNull() {
			return nil, at, err
		}
		earlier := rows[:before(at.Millis()+1)]
		if len(earlier) == 0 && len(rows) > 0 {
			t.tooEarly.Add(1)
		}
		return earlier, at, nil
	case j.Interval != nil:
		const rounding = 2 // milliseconds
		at = w.env.Row[j.Interval.Left.Slot]
		first := before(at.Millis() + j.Interval.Lower.Milliseconds() - rounding)
		return rows[first:max(first, before(at.Millis()+j.Interval.Upper.Milliseconds()+rounding+1))], at, nil
	}
	return rows, at, nil
}
