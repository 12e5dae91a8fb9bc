package tree

import (
	"fmt"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// Step is a line of EXPLAIN.
type Step struct{ Name, Detail string }

// Readings says in words what each way of reading gives.
var Readings = map[tables.Reading]string{
	tables.Stream: "a stream", tables.CurrentRows: "its current rows", tables.Changes: "its changes", tables.Inserts: "its inserts",
}

// Steps returns what a query does, in the order in which a row passes it. Each further input of a join or a union is indented, and
// comes just before it. more returns the lines that follow an operator's own, and may be nil.
func Steps(q *plan.Query, root Node, more func(Node) []Step) (steps []Step) {
	var visit func(n Node, indent string)
	visit = func(n Node, indent string) {
		for i, input := range n.Base().Inputs {
			visit(input, indent+strings.Repeat("│ ", min(i, 1)))
		}
		own := describe(q, n)
		if more != nil {
			own = append(own, more(n)...)
		}
		for _, step := range own {
			steps = append(steps, Step{indent + step.Name, step.Detail})
		}
	}
	visit(root, "")
	return append(steps, Step{"select", expr.Join(q.Outputs[:len(q.Columns)])})
}

func describe(q *plan.Query, n Node) (steps []Step) {
	add := func(name, format string, args ...any) {
		steps = append(steps, Step{name, fmt.Sprintf(format, args...)})
	}
	switch n := n.(type) {
	case *Scan:
		add("read", "%s", describeSource(n.Source))
	case *Filter:
		add("filter", "%s", n.Condition)
	case *Project:
		for _, c := range n.Columns {
			add("compute", "%s", named(c.Expr.String(), q.Names[c.Slot]))
		}
	case *Union:
		var columns []string
		for _, c := range n.Columns {
			if !q.IsRest(c.Slot) {
				columns = append(columns, named("("+expr.Join(c.Exprs)+")", q.Names[c.Slot]))
			}
		}
		add("union", "of %d inputs%s", len(n.Inputs), strings.TrimSuffix(": "+strings.Join(columns, ", "), ": "))
	case *Window:
		add("window", "%s", n.Window)
	case *Join:
		add("join", "%s", n.Join)
	case *Aggregate:
		switch {
		case n.IsDistinct:
			add("distinct", "all columns")
		case n.Keys == nil:
			add("group", "all rows: %s", expr.Join(n.Aggregates))
		default:
			add("group", "by %s", strings.TrimSuffix(expr.Join(n.Keys)+": "+expr.Join(n.Aggregates), ": "))
		}
	case *Rank:
		add("rank", "%s", n)
	case *Unnest:
		add("unnest", "%s%s", n.Of, map[bool]string{true: ", or else one row of NULLs"}[n.IsLeft])
	case *Over:
		add("over", "%s", n)
	case *Match:
		add("match", "%s", n)
	case *Sort:
		for _, key := range n.Keys {
			add("sort", "%s", describeOrder(key))
		}
		if n.Offset > 0 {
			add("offset", "%d", n.Offset)
		}
		if n.Limit != syntax.NoLimit && n.Limit-n.Offset != syntax.AllRows {
			add("limit", "%d", n.Limit-n.Offset)
		}
	}
	return steps
}

func describeOrder(key plan.SortKey) string {
	return key.Expr.String() + map[bool]string{false: " ascending", true: " descending"}[key.IsDescending]
}

func (n *Rank) String() string {
	text := "all rows"
	if n.Limit != syntax.NoLimit {
		text = fmt.Sprint("the first ", n.Limit-n.Offset)
	}
	if n.Offset > 0 {
		text += fmt.Sprint(" after ", n.Offset)
	}
	return describeSequence(text, n.PartitionBy, n.Order)
}

func named(text, name string) string {
	if name == "" {
		return text
	}
	return text + " AS " + name
}

func describeSource(s *plan.Source) string {
	var decoded []string
	for _, u := range s.Uses {
		if !u.IsRest() {
			decoded = append(decoded, tables.PathText(u.Path))
		}
	}
	if decoded == nil {
		decoded = []string{"no columns"}
	}
	return fmt.Sprintf("%s as %s, decoding %s", s.Table.Name, Readings[s.Table.Read], strings.Join(decoded, ", "))
}
