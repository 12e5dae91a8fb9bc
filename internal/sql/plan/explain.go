package plan

import (
	"fmt"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// Step is a line of EXPLAIN.
type Step struct{ Name, Detail string }

// Readings says in words what each way of reading gives.
var Readings = map[tables.Reading]string{
	tables.Stream: "a stream", tables.CurrentRows: "its current rows", tables.Changes: "its changes", tables.Inserts: "its inserts",
}

// Steps returns what the query does, in order.
func (q *Query) Steps() (steps []Step) {
	add := func(name, format string, args ...any) {
		steps = append(steps, Step{name, fmt.Sprintf(format, args...)})
	}
	for i, s := range q.Sources {
		add("read", "%s", s.explain())
		if i == 0 && q.Window != nil {
			add("window", "%s", q.Window)
		}
		if s.Join != nil {
			add("join", "%s", s.Join)
		}
	}
	if q.Where != nil {
		add("filter", "%s", q.Where)
	}
	if g := q.Grouping; g != nil && g.Keys == nil {
		add("group", "all rows: %s", expr.Join(g.Aggregates))
	} else if g != nil {
		add("group", "by %s", strings.TrimSuffix(expr.Join(g.Keys)+": "+expr.Join(g.Aggregates), ": "))
	}
	if q.Having != nil {
		add("filter", "%s", q.Having)
	}
	add("select", "%s", expr.Join(q.Outputs[:len(q.Columns)]))
	if q.Syntax.IsDistinct {
		add("distinct", "all columns")
	}
	for _, o := range q.Order {
		add("sort", "%s %s", q.Outputs[o.Output], map[bool]string{false: "ascending", true: "descending"}[o.IsDescending])
	}
	if q.Syntax.Limit != syntax.NoLimit {
		add("limit", "%d", q.Syntax.Limit)
	}
	return steps
}

func (s *Source) explain() string {
	var decoded []string
	for _, u := range s.Uses {
		decoded = append(decoded, tables.PathText(u.Path))
	}
	if decoded == nil {
		decoded = []string{"no columns"}
	}
	return fmt.Sprintf("%s as %s, decoding %s", s.Table.Name, Readings[s.Table.Read], strings.Join(decoded, ", "))
}

// String describes the window. The state of continuous queries is tied to this text, so it never changes.
func (w *Window) String() string {
	text := fmt.Sprintf("%s of %s, %s", w.Function, w.Time, syntax.FormatInterval(w.Size))
	if w.Function == syntax.Hop {
		text += " every " + syntax.FormatInterval(w.Slide)
	}
	if w.Zone != time.UTC && !w.IsSession() {
		text += " in " + w.Zone.String()
	}
	return text
}

// String describes the join. The state of continuous queries is tied to this text, so it never changes.
func (j *Join) String() string {
	var conditions []string
	for i, left := range j.Left {
		conditions = append(conditions, left.String()+" = "+j.Right[i].String())
	}
	if i := j.Interval; i != nil {
		conditions = append(conditions, fmt.Sprintf("%s is %v to %v after %s", i.Right, i.Lower, i.Upper, i.Left))
	}
	if j.Residual != nil {
		conditions = append(conditions, j.Residual.String())
	}
	text := map[bool]string{false: "inner", true: "left"}[j.IsLeft] + ", on " + strings.Join(conditions, " AND ")
	if j.AsOf != nil {
		text += ", as of " + j.AsOf.String()
	}
	return text
}
