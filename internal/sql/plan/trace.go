package plan

import (
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Trace derives a property of each column of the result from the stored columns, through computed columns and groups. stored gets a nil
// source for a window's bound. derived gets an expression that is no column, and the properties of its arguments.
func Trace[T any](q *Query, stored func(s *Source, path []string, t value.Type) T, derived func(e *expr.Expr, args []T) T) []T {
	row := make([]T, q.Slots)
	var traceAll func(all []*expr.Expr) []T
	traceAll = func(all []*expr.Expr) []T {
		properties := make([]T, len(all))
		for i, e := range all {
			if e.Op == expr.Column {
				properties[i] = row[e.Slot]
			} else {
				properties[i] = derived(e, traceAll(e.Args))
			}
		}
		return properties
	}
	if w := q.Window; w != nil {
		row[w.Start.Slot], row[w.End.Slot] = stored(nil, nil, w.Start.Type), stored(nil, nil, w.End.Type)
	}
	for _, s := range q.Sources {
		for _, u := range s.Uses {
			row[u.Slot] = stored(s, u.Path, u.Type)
		}
		for _, c := range s.Computed {
			row[c.Slot] = traceAll([]*expr.Expr{c.Expr})[0]
		}
	}
	if g := q.Grouping; g != nil {
		row = append(traceAll(g.Keys), traceAll(g.Aggregates)...)
	}
	return traceAll(q.Outputs[:len(q.Columns)])
}

// ScaledColumns returns the columns for a format whose decimals have a fixed scale. A DECIMAL without one gets the most places that its
// expression can give, if those have a limit. The values themselves keep their own scales.
func (q *Query) ScaledColumns() []value.Field {
	const usualDigits, wholeDigits = 38, 20 // most readers of Avro and Parquet end at 38; any BIGINT has fewer than 20
	ofStored := func(_ *Source, _ []string, t value.Type) int { return expr.PlacesOfType(t) }
	columns := make([]value.Field, len(q.Columns))
	for i, places := range Trace(q, ofStored, (*expr.Expr).Places) {
		columns[i] = q.Columns[i]
		if t := &columns[i].Type; t.IsUnscaled() && places+wholeDigits <= value.MaxDigits {
			t.Precision, t.Scale = max(usualDigits, places+wholeDigits), places
		}
	}
	return columns
}
