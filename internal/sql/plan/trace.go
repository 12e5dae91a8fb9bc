package plan

import (
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Trace derives a property of each column of the result from the stored columns, through computed columns, groups and unions. stored gets
// a nil source for a window's bound, an element's number and PROCTIME(). derived gets an expression that is no column, and the properties
// of its arguments. A union's column is like COALESCE of its parts.
func Trace[T any](q *Query, stored func(s *Source, path []string, t value.Type) T, derived func(e *expr.Expr, args []T) T) []T {
	known := map[int]T{}
	for _, s := range q.Sources {
		for _, u := range s.Uses {
			if !u.IsRest() && !u.IsElement() {
				known[u.Slot] = stored(s, u.Path, u.Type)
			}
		}
	}
	var traceAll func(all []*expr.Expr) []T
	traceColumn := func(e *expr.Expr) T {
		switch parts := q.definitions[e.Slot]; len(parts) {
		case 0:
			return stored(nil, nil, e.Type)
		case 1:
			return traceAll(parts)[0]
		default:
			return derived(&expr.Expr{Op: "COALESCE", Args: parts, Type: e.Type}, traceAll(parts))
		}
	}
	traceAll = func(all []*expr.Expr) []T {
		properties := make([]T, len(all))
		for i, e := range all {
			if e.Op != expr.Column {
				properties[i] = derived(e, traceAll(e.Args))
				continue
			}
			if _, isKnown := known[e.Slot]; !isKnown {
				known[e.Slot] = traceColumn(e)
			}
			properties[i] = known[e.Slot]
		}
		return properties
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
		if places+wholeDigits <= value.MaxDigits {
			columns[i].Type = columns[i].Type.WithScale(max(usualDigits, places+wholeDigits), places)
		}
	}
	return columns
}
