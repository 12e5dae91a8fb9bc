package patterns

import (
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// evaluate sets the slots of some references.
func (m *Matcher) evaluate(all []*plan.Reference) (err error) {
	m.env.NextRow()
	for _, r := range all {
		result, first, end := &m.env.Row[r.Column.Slot], m.start, m.choices[m.current].end
		if r.Variable > m.current {
			first = end
		} else if r.Variable != plan.AllVariables {
			first, end = m.choices[r.Variable].first, m.choices[r.Variable].end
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
	if row < first || row >= end || row-r.Back < m.dropped || m.hasGap(row-r.Back, row) {
		return value.Value{}, nil
	}
	m.load(row - r.Back)
	return r.Of.Eval(m.env)
}

// hasGap halves a range, so that it reads few of its rows.
func (m *Matcher) hasGap(from, to int) bool {
	if m.Gap == 0 || from == to || m.timeOf(to).Millis()-m.timeOf(from).Millis() < m.Gap.Milliseconds() {
		return false
	}
	middle := (from + to) / 2
	return middle == from || m.hasGap(from, middle) || m.hasGap(middle, to)
}

func (m *Matcher) load(row int) {
	_, values := m.rows.At(row - m.dropped)
	for i, slot := range m.slots {
		m.env.Row[slot] = values[i]
	}
}
