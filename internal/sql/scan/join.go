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
	slots     []int
	keys      numbering
	packed    arena
	rows      []joinRow     // in the order of their keys, and then of their starts
	ends      []int         // of each key's rows; while it loads, their counts
	isMatched []atomic.Bool // for each row, in a right or full join
	// tooEarly counts the rows for which a temporal join has found only later versions.
	tooEarly atomic.Int64
}

// joinRow has its time in Start for an interval join, and the times in which it was current for a temporal one.
type joinRow struct {
	plan.Bounds
	key int
	at  place
}

func (t *joinTable) size() int {
	const rowSize, keySize = 44, 10 // with the room that their slices keep for growing
	return t.keys.size() + t.packed.bytes + len(t.rows)*rowSize + len(t.ends)*keySize
}

func (t *joinTable) unpack(w *worker, row joinRow) error {
	packed, _ := cutText(t.packed.from(row.at))
	return w.unpack(t.slots, packed)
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
	for i, row := range t.rows {
		if t.isMatched[i].Load() {
			continue
		}
		for _, slot := range t.Input().Base().Live {
			w.env.Row[slot] = value.Value{}
		}
		if err := t.unpack(w, row); err != nil {
			return err
		}
		if err := next(w); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) load(ctx context.Context, n *tree.Join) (*joinTable, error) {
	s, j := n.Source, n.Join
	t, what := &joinTable{Join: n, slots: n.Inputs[1].Base().Live}, "the join with "+s.Table.Name
	var mu sync.Mutex
	var counted int
	err := r.produce(ctx, n.Inputs[1], false, func(w *worker) (err error) {
		row, hasNull := joinRow{Bounds: w.validity}, false
		if w.key, hasNull, err = plan.AppendKey(w.key[:0], j.Right, &w.env); err != nil || hasNull && !j.IsRight {
			return err
		}
		if j.Interval != nil {
			row.Start = w.env.Row[j.Interval.Right.Slot].Millis()
		}
		mu.Lock()
		defer mu.Unlock()
		if count := t.add(w, row); j.MaxRows > 0 && count > j.MaxRows {
			return statementError{syntax.Errorf(j.At, "a join needs an equality between its tables, since %s has more than %d rows",
				s.Table.Name, j.MaxRows).Try("add one, or join fewer rows")}
		}
		return r.memory.resize(&counted, t.size(), what)
	})
	if err != nil {
		return nil, err
	}
	t.finish()
	return t, nil
}

// add takes the worker's row and key, and returns how many rows that key has.
func (t *joinTable) add(w *worker, row joinRow) (count int) {
	var isNew bool
	if row.key, isNew = t.keys.number(w.key); isNew {
		t.ends = append(t.ends, 0)
	}
	w.key = appendText(w.key[:0], w.pack(t.slots))
	row.at = t.packed.add(w.key)
	t.rows = append(t.rows, row)
	t.ends[row.key]++
	return t.ends[row.key]
}

func (t *joinTable) finish() {
	slices.SortFunc(t.rows, func(a, b joinRow) int {
		return cmp.Or(cmp.Compare(a.key, b.key), cmp.Compare(a.Start, b.Start), cmp.Compare(a.at, b.at))
	})
	for i := 1; i < len(t.ends); i++ {
		t.ends[i] += t.ends[i-1]
	}
	if t.IsRight {
		t.isMatched = make([]atomic.Bool, len(t.rows))
	}
}

// rowsOf returns those of a key, and the index of the first.
func (t *joinTable) rowsOf(key []byte) (first int, rows []joinRow) {
	number, exists := t.keys.lookUp(key)
	if !exists {
		return 0, nil
	} else if number > 0 {
		first = t.ends[number-1]
	}
	return first, t.rows[first:t.ends[number]]
}

// probe puts each matching row into the worker's row, and calls next.
func (t *joinTable) probe(w *worker, next take) error {
	j := t.Join
	first, candidates, at, err := t.candidates(w)
	if err != nil {
		return err
	}
	isMatched := false
	for i, row := range candidates {
		if err := w.env.Spend(w.rowWork); err != nil {
			return err
		}
		if j.AsOf != nil && at.Millis() >= row.End {
			continue
		}
		if err := t.unpack(w, row); err != nil {
			return err
		}
		if j.Interval != nil && !j.Interval.Admits(at, w.env.Row[j.Interval.Right.Slot]) {
			continue
		}
		w.env.NextRow()
		holds, err := j.Residual.Holds(&w.env)
		if holds && j.IsRight {
			t.isMatched[first+i].Store(true)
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

// candidates returns the rows that may match, the index of the first, and the time that they must suit.
func (t *joinTable) candidates(w *worker) (first int, rows []joinRow, at value.Value, err error) {
	j, hasNull := t.Join, false
	if w.key, hasNull, err = plan.AppendKey(w.key[:0], j.Left, &w.env); err != nil || hasNull {
		return 0, nil, at, err
	}
	first, rows = t.rowsOf(w.key)
	before := func(ms int64) int {
		n, _ := slices.BinarySearchFunc(rows, ms, func(row joinRow, ms int64) int { return cmp.Compare(row.Start, ms) })
		return n
	}
	switch {
	case j.AsOf != nil:
		if at, err = j.AsOf.Eval(&w.env); at.IsNull() {
			return 0, nil, at, err
		}
		earlier := rows[:before(at.Millis()+1)]
		if len(earlier) == 0 && len(rows) > 0 {
			t.tooEarly.Add(1)
		}
		return first, earlier, at, nil
	case j.Interval != nil:
		const rounding = 2 // milliseconds
		at = w.env.Row[j.Interval.Left.Slot]
		early := before(at.Millis() + j.Interval.Lower.Milliseconds() - rounding)
		return first + early, rows[early:max(early, before(at.Millis()+j.Interval.Upper.Milliseconds()+rounding+1))], at, nil
	}
	return first, rows, at, nil
}
