package scan

import (
	"context"
	"errors"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const overName = "OVER"

// over applies the functions with OVER that share a partition and an order.
func (r *run) over(ctx context.Context, n *tree.Over, next take) error {
	all := &ranker{what: overName, PartitionBy: n.PartitionBy, Order: n.Order, Limit: syntax.NoLimit, slots: tree.PassedSlots(n)}
	all.appendMore = func(values []value.Value, env *expr.Env) (_ []value.Value, err error) {
		values = append(make([]value.Value, 0, len(values)+2*len(n.Functions)), values...)
		for i := 0; i < len(n.Functions) && err == nil; i++ {
			values, err = n.Functions[i].AppendInputs(values, env)
		}
		return values, err
	}
	return r.inOrder(ctx, n.Input(), all, func(w *worker, rows []rankedRow) error {
		p := &partition{order: n.OrderBy, rows: rows}
		frames := make([]frame, len(n.Functions))
		for i, f := range n.Functions {
			frames[i] = frame{Function: f, partition: p, place: len(n.Order) + 2*i, memory: r.memory}
			defer frames[i].release()
		}
		for p.current = range rows {
			p.findPeers()
			pass := next
			for i := range frames {
				result, err := frames[i].result()
				w.env.Row[frames[i].Column.Slot] = result
				if failure, isOfResult := errors.AsType[resultError](err); isOfResult {
					pass = func(*worker) error { return r.skipResult(failure.error) }
				} else if err != nil {
					return err
				}
			}
			if err := all.pass(w, rows[p.current], pass); err != nil {
				return err
			}
		}
		return nil
	})
}

// partition has sorted rows, and the place of the one whose results are next.
type partition struct {
	order   []plan.SortKey
	rows    []rankedRow
	current int
	// The peers of a row tie with it in ORDER BY. ranks counts the groups of them so far.
	firstPeer, afterPeers, ranks int
}

func (p *partition) findPeers() {
	if p.current < p.afterPeers {
		return
	}
	p.firstPeer, p.ranks = p.current, p.ranks+1
	for p.afterPeers < len(p.rows) && compareRows(p.order, p.rows[p.current], p.rows[p.afterPeers]) == 0 {
		p.afterPeers++
	}
}

// frame computes a function for one row after the other. It takes no row out of an aggregate. Instead, it splits its rows in two: it has
// the state of each end of the older ones, and one for all newer ones. When the older ones are gone, the newer ones take their place.
type frame struct {
	*plan.Function
	*partition
	place  int // of its inputs in a row
	memory *budget
	bytes  int

	start      int // of the latest bounds
	first, end int
	older      []expr.State // the last has all older rows, and the first only the latest
	newer      expr.State
	distinct   map[string]int
}

func (f *frame) input(row int) value.Value { return f.rows[row].order[f.place] }

// other returns the current row's default, or the start of its range.
func (f *frame) other() value.Value { return f.rows[f.current].order[f.place+1] }

func (f *frame) result() (value.Value, error) {
	neighbor := int64(f.current) - f.Offset
	switch f.Name {
	case plan.RankName:
		return value.NewBigint(int64(f.firstPeer + 1)), nil
	case plan.DenseRank:
		return value.NewBigint(int64(f.ranks)), nil
	case plan.PercentRank:
		return value.NewDouble(float64(f.firstPeer) / float64(max(len(f.rows)-1, 1))), nil
	case plan.CumeDist:
		return value.NewDouble(float64(f.afterPeers) / float64(len(f.rows))), nil
	case plan.Ntile:
		return value.NewBigint(tile(int64(f.current), int64(len(f.rows)), f.Offset)), nil
	case plan.Lead:
		neighbor = int64(f.current) + f.Offset
	}
	switch {
	case f.Aggregate != nil && f.Aggregate.IsDistinct():
		return f.countDistinct(f.bounds())
	case f.Aggregate != nil && f.Aggregate.Picks():
		return f.pick(f.bounds())
	case f.Aggregate != nil:
		return f.aggregate(f.bounds())
	case neighbor < 0 || neighbor >= int64(len(f.rows)):
		return f.other(), nil
	}
	return f.input(int(neighbor)), nil
}

// tile returns the number of a row's part. The first parts each take one of the rows that are left over.
func tile(row, rows, parts int64) int64 {
	size, larger := rows/parts, rows%parts
	if row < larger*(size+1) {
		return row/(size+1) + 1
	}
	return (row-larger)/size + 1
}

// bounds never move back, so each row enters and leaves the frame once.
func (f *frame) bounds() (first, end int) {
	switch end = f.clamp(int64(f.current) + 1 + f.RowsAfter); {
	case f.IsWhole, f.IsEndless:
		end = len(f.rows)
	case f.IsRange:
		end = f.afterPeers
	}
	switch first = f.start; {
	case f.IsUnbounded:
	case !f.IsRange:
		first = min(f.clamp(int64(f.current)-f.Rows), end)
	case f.From == nil:
		first = f.firstPeer
	default:
		for first < f.firstPeer && compareBy(f.order[0], f.rows[first].order[0], f.other()) < 0 {
			first++
		}
	}
	f.start = first
	return first, end
}

func (f *frame) clamp(row int64) int { return int(min(max(row, 0), int64(len(f.rows)))) }

func (f *frame) aggregate(first, end int) (_ value.Value, err error) {
	for ; f.end < end && err == nil; f.end++ {
		_, err = f.Aggregate.Add(&f.newer, f.input(f.end))
	}
	if gone := first - f.first; gone <= len(f.older) {
		f.older = f.older[:len(f.older)-gone]
	} else if err == nil {
		err = f.makeOlder(first)
	}
	f.first = first
	all := f.newer
	if len(f.older) > 0 && err == nil {
		_, err = f.Aggregate.Merge(&all, &f.older[len(f.older)-1])
	}
	if err != nil {
		return value.Value{}, err
	}
	result, err := f.Aggregate.Result(&all)
	if err != nil {
		return result, resultError{err}
	}
	return result, nil
}

// resultError leaves its frame sound for the further rows.
type resultError struct{ error }

// pick moves f.first to the row with the result, so it passes each row once.
func (f *frame) pick(first, end int) (value.Value, error) {
	if first == end {
		return value.Value{}, nil
	}
	if f.first = max(f.first, first); f.Name == expr.LastValue {
		for ; f.end < end; f.end++ {
			if !f.input(f.end).IsNull() {
				f.first = max(f.first, f.end)
			}
		}
	} else {
		for f.first < end-1 && f.input(f.first).IsNull() {
			f.first++
		}
	}
	var state expr.State
	if _, err := f.Aggregate.Add(&state, f.input(f.first)); err != nil {
		return value.Value{}, err
	}
	return f.Aggregate.Result(&state)
}

func (f *frame) makeOlder(first int) error {
	var state expr.State
	room := cap(f.older)
	f.older, f.newer = f.older[:0], state
	for row := f.end - 1; row >= first; row-- {
		if _, err := f.Aggregate.Add(&state, f.input(row)); err != nil {
			return err
		}
		f.older = append(f.older, state)
	}
	return f.take((cap(f.older) - room) * expr.StateSize)
}

func (f *frame) countDistinct(first, end int) (value.Value, error) {
	if f.distinct == nil {
		f.distinct = map[string]int{}
	}
	grown := 0
	count := func(v value.Value, change int) {
		if v.IsNull() {
			return
		}
		key := string(value.AppendKey(nil, v))
		if f.distinct[key] += change; f.distinct[key] == max(change, 0) {
			grown += change * (entrySize + len(key))
		}
		if f.distinct[key] == 0 {
			delete(f.distinct, key)
		}
	}
	for ; f.end < end; f.end++ {
		count(f.input(f.end), 1)
	}
	for ; f.first < first; f.first++ {
		count(f.input(f.first), -1)
	}
	return value.NewBigint(int64(len(f.distinct))), f.take(grown)
}

func (f *frame) take(bytes int) error {
	f.bytes += bytes
	return f.memory.take(bytes, overName)
}

func (f *frame) release() { _ = f.take(-f.bytes) } // that never fails
