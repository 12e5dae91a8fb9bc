package patterns

import (
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// total has the states of an aggregate for the ranges that begin at one row, by their lengths.
type total struct {
	first  int
	states []expr.State
}

// evaluate sets the slots of some references.
func (m *Matcher) evaluate(all []*plan.Reference) (err error) {
	m.env.NextRow()
	for _, r := range all {
		result, first, end := &m.env.Row[r.Column.Slot], m.start, m.variables[m.latest].end
		if r.Variable > m.latest {
			first = end
		} else if r.Variable != plan.AllVariables {
			first, end = m.variables[r.Variable].first, m.variables[r.Variable].end
		}
		if r.Of.IsAggregate() {
			*result, err = m.aggregate(r, first, end)
		} else {
			*result, err = m.read(r, first, end)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (m *Matcher) read(r *plan.Reference, first, end int) (value.Value, error) {
	row := end - 1 - r.Offset
	if r.IsFirst {
		row = first + r.Offset
	}
	if row < first || row >= end || row < r.Back || m.hasGap(row-r.Back, row) {
		return value.Value{}, nil
	}
	m.load(row - r.Back)
	return r.Of.Eval(m.env)
}

func (m *Matcher) hasGap(from, to int) bool {
	for row := from; m.Gap > 0 && row < to; row++ {
		if m.rows[row+1].Time.Millis()-m.rows[row].Time.Millis() >= m.Gap.Milliseconds() {
			return true
		}
	}
	return false
}

func (m *Matcher) load(row int) {
	for i, slot := range m.slots {
		m.env.Row[slot] = m.rows[row].Values[i]
	}
}

func (m *Matcher) aggregate(r *plan.Reference, first, end int) (value.Value, error) {
	t := m.totals[r]
	if t == nil {
		t = &total{}
		m.totals[r] = t
	}
	if t.first != first || len(t.states) == 0 {
		t.first, t.states = first, append(t.states[:0], expr.State{})
	}
	for row := first + len(t.states) - 1; row < end; row++ {
		m.Steps++
		m.load(row)
		m.env.NextRow()
		state := t.states[row-first]
		input, err := r.Of.Input(m.env)
		if err == nil {
			_, err = r.Of.Add(&state, input)
		}
		if err != nil {
			return value.Value{}, err
		}
		t.states = append(t.states, state)
	}
	return r.Of.Result(&t.states[end-first])
}
