package patterns

// An aggregate is needed for one range of rows after the other. The end of that range moves both ways while a try backtracks, and its
// start moves from try to try. To begin anew each time would cost the square of a long match, and a state for each row would limit its
// length. So a total splits its range at a pivot, and keeps a few states for the rows on each side.

import (
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/value"
)

type total struct {
	pivot         int
	end           int // of the latest range
	before, after checkpoints
}

func (t *total) restart(pivot int) { t.pivot, t.before, t.after = pivot, t.before[:0], t.after[:0] }

// checkpoints has the states for some numbers of rows: the latest number, and those that remain as its lowest bits are cleared one by one.
// Going back row by row then costs the logarithm of the rows for each.
type checkpoints []checkpoint

type checkpoint struct {
	rows  int
	state expr.State
}

// backTo drops the states of more rows, and returns the last one that is left.
func (all *checkpoints) backTo(rows int) checkpoint {
	for ; len(*all) > 0; *all = (*all)[:len(*all)-1] {
		if last := (*all)[len(*all)-1]; last.rows <= rows {
			return last
		}
	}
	return checkpoint{}
}

func (all checkpoints) size() (bytes int) {
	for i := range all {
		bytes += 2 * all[i].state.Size() // with the room for more
	}
	return bytes
}

func (m *Matcher) aggregate(r *plan.Reference, first, end int) (value.Value, error) {
	const fewRows = 64
	if r.Of.CountsRows() {
		return value.NewBigint(int64(end - first)), nil
	}
	t := &m.totals[m.aggregates[r]]
	canSplit := end-first > fewRows && !r.Of.Drifts()
	switch {
	case t.pivot == first, canSplit && first < t.pivot && t.pivot <= end:
	case canSplit && first < t.end:
		t.restart(end)
	default:
		t.restart(first)
	}
	t.end = end
	state, err := m.stateOf(r.Of, &t.after, end-t.pivot, t.pivot, 1)
	if first < t.pivot && err == nil {
		later := state
		if state, err = m.stateOf(r.Of, &t.before, t.pivot-first, t.pivot-1, -1); err == nil {
			_, err = r.Of.Merge(&state, &later)
		}
	}
	if err != nil {
		return value.Value{}, err
	}
	return r.Of.Result(&state)
}

// stateOf aggregates some rows, from one on in a direction.
func (m *Matcher) stateOf(aggregate *expr.Expr, known *checkpoints, rows, from, direction int) (expr.State, error) {
	last := known.backTo(rows)
	for last.rows < rows {
		if err := m.count(); err != nil {
			return last.state, err
		}
		m.load(from + direction*last.rows)
		m.env.NextRow()
		input, err := aggregate.Input(m.env)
		if err == nil {
			_, err = aggregate.Add(&last.state, input)
		}
		if err != nil {
			return last.state, err
		}
		last.rows++
		known.backTo(last.rows & (last.rows - 1))
		*known = append(*known, last)
	}
	return last.state, nil
}
