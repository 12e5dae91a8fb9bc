package tree

import (
	"slices"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
)

// Lower returns the operators of a query. Its outputs are expressions on the rows of the result.
func Lower(q *plan.Query) Node {
	root := lower(q)
	read := slotSet{}.with(q.Outputs...).with(q.Per...)
	Walk(root, func(n Node) { read = read.with(Expressions(n)...) })
	Walk(root, func(n Node) {
		switch n := n.(type) {
		case *Rank:
			if n.Spelling == Limit {
				n.Order = orderOfLimit(q.Statement, n.Input(), n.OrderBy)
			} else {
				n.IsNumbered, n.Order = read[n.Number.Slot], withTies(q.Statement, n.Input(), n.PartitionBy, n.OrderBy)
			}
		case *Sort:
			if n.Keys != nil && n.Limit != syntax.NoLimit {
				n.Order = orderOfLimit(q.Statement, n.Input(), n.Keys)
			}
		case *Aggregate:
			n.orderAggregates(q.Statement)
		case *Over:
			n.Order = withTies(q.Statement, n.Input(), n.PartitionBy, n.writtenOrder(q.Statement))
		case *Match:
			n.Order = withTies(q.Statement, n.Input(), n.PartitionBy, n.OrderBy)
		}
	})
	noteState(root)
	if q.Now.IsZero() {
		return withoutSorts(root)
	}
	return root
}

// noteState tells the tables below an operator with state about it.
func noteState(root Node) {
	Walk(root, func(n Node) {
		switch n.(type) {
		case *Aggregate, *Join, *Rank, *Over, *Match:
			Walk(n, func(below Node) {
				if scan, isScan := below.(*Scan); isScan {
					scan.Source.Table.MeetsState = true
				}
			})
		}
	})
}

func lower(q *plan.Query) Node {
	var n Node = &Values{}
	for i, s := range q.From {
		if s.Unnest != nil {
			n = &Unnest{over(n), s.Unnest}
		} else if i > 0 {
			n = join(n, s)
		} else if n = lowerSource(s); q.Window != nil {
			n = &Window{over(n), q.Window}
		}
	}
	if q.Match != nil {
		return &Match{Relation: over(n), Match: q.Match, Order: q.Match.OrderBy}
	}
	n = where(n, q)
	for _, u := range q.Repeats {
		n = &Unnest{over(n), u}
	}
	if q.Grouping != nil {
		n = filter(&Aggregate{Relation: over(n), Grouping: q.Grouping, Query: q}, q.Having)
	}
	for _, o := range q.Overs {
		n = &Over{Relation: over(n), Over: o, Order: o.OrderBy}
	}
	n = filter(ranked(n, q), q.Qualify)
	if f := q.First; f != nil {
		n = &Rank{Relation: over(n), Rank: f.Rank, Order: f.OrderBy, Limit: f.Limit, Spelling: DistinctOn}
	}
	if q.Syntax.IsDistinct {
		n = distinct(n, q)
	} else {
		n = project(n, q.Results)
	}
	return sorted(n, q)
}

// where applies WHERE, and the semi-joins. Each join follows the conditions that are written before it, since they may guard its keys.
func where(n Node, q *plan.Query) Node {
	var waiting *expr.Expr
	joins := q.SemiJoins
	for _, part := range q.Where.Conjuncts() {
		isImplied := false
		for slices.ContainsFunc(joins, func(j *plan.SemiJoin) bool { return j.IsUsedBy(part) }) {
			if isImplied = part.Equal(joins[0].Found); isImplied { // rows without a match are not wanted
				joins[0].Source.Join.IsLeft = false
			}
			n, waiting, joins = join(filter(n, waiting), joins[0].Source), nil, joins[1:]
		}
		if !isImplied {
			waiting = expr.And(waiting, part)
		}
	}
	n = filter(n, waiting)
	for _, j := range joins {
		n = join(n, j.Source)
	}
	return n
}

func over(inputs ...Node) Relation { return Relation{Inputs: inputs} }

func join(left Node, s *plan.Source) *Join {
	n := &Join{over(left, lowerSource(s)), s.Join, s}
	for _, condition := range n.Residual.Conjuncts() {
		if !n.IsLeft {
			limitRank(n.Inputs[0], condition)
		}
		if !n.IsRight {
			limitRank(n.Inputs[1], condition)
		}
	}
	return n
}

func lowerSource(s *plan.Source) Node {
	var branches []Node
	for _, q := range s.Branches {
		branches = append(branches, lower(q))
	}
	switch len(branches) {
	case 0:
		return &Scan{Source: s}
	case 1:
		return project(branches[0], s.Computed)
	}
	return &Union{over(branches...), s.Merged}
}

func project(n Node, columns []plan.Computed) Node {
	if len(columns) == 0 {
		return n
	}
	return &Project{over(n), columns}
}

// distinct compares window_end instead of window_time, and computes that afterwards, so that it is a grouping by the window.
func distinct(n Node, q *plan.Query) Node {
	var before, after []plan.Computed
	for _, c := range q.Results {
		if end := plan.EndOf(c.Expr); end != nil && q.Window != nil && q.Grouping == nil && end.Equal(q.Window.End) {
			after = append(after, c)
		} else {
			before = append(before, c)
		}
	}
	g := &plan.Grouping{}
	for _, column := range q.Kept[:len(q.Columns)] {
		if slices.ContainsFunc(after, func(c plan.Computed) bool { return c.Slot == column.Slot }) {
			column = q.Window.End
		}
		if !slices.Contains(g.KeySlots, column.Slot) {
			g.Keys, g.KeySlots = append(g.Keys, column), append(g.KeySlots, column.Slot)
		}
	}
	return project(&Aggregate{Relation: over(project(n, before)), Grouping: g, Query: q, IsDistinct: true}, after)
}

// filter puts each part of a condition, which may be nil, as far down as it can go. A part that can fail stays after those before it,
// since they may guard it.
func filter(n Node, condition *expr.Expr) Node {
	var rest *expr.Expr
	for _, part := range condition.Conjuncts() {
		if limitRank(n, part) {
			continue
		}
		if u, isUnnest := n.(*Unnest); isUnnest && u.IsFunction && rest == nil && Provides(u.Input(), part) {
			u.Inputs[0] = filter(u.Input(), part) // it may guard the function, as it does in PostgreSQL
			continue
		}
		if part.CanFail() || !pushDown(n, part) {
			rest = expr.And(rest, part)
		}
	}
	if rest == nil {
		return n
	}
	return &Filter{over(n), rest}
}

// pushDown moves a condition before a join or a window, which then have fewer rows. It reports false if the condition cannot pass one.
func pushDown(n Node, condition *expr.Expr) bool {
	isCostly := false
	switch n := n.(type) {
	case *Filter, *Project:
	case *Window, *Unnest:
		isCostly = true
	case *Join:
		if n.IsRight || n.Interval != nil { // the state of an interval join then outlasts a change of the condition
			return false
		}
		isCostly = true
	default:
		return false
	}
	input := &n.Base().Inputs[0]
	if !Provides(*input, condition) {
		return false
	}
	if pushDown(*input, condition) {
		return true
	}
	if isCostly {
		*input = &Filter{over(*input), condition}
	}
	return isCostly
}

// Provides reports whether all columns of an expression come from a node or from those below it.
func Provides(n Node, e *expr.Expr) bool {
	var slots []int
	Walk(n, func(below Node) { slots = append(slots, added(below)...) })
	return !e.Has(func(part *expr.Expr) bool { return part.Op == expr.Column && !slices.Contains(slots, part.Slot) })
}

// added returns the slots that a node sets.
func added(n Node) (slots []int) {
	switch n := n.(type) {
	case *Scan:
		return n.Source.Slots
	case *Project:
		for _, c := range n.Columns {
			slots = append(slots, c.Slot)
		}
	case *Union:
		for _, c := range n.Columns {
			slots = append(slots, c.Slot)
		}
	case *Window:
		return []int{n.Start.Slot, n.End.Slot}
	case *Aggregate:
		return slices.Concat(n.KeySlots, n.AggregateSlots)
	case *Rank:
		return []int{n.Number.Slot}
	case *Unnest:
		for _, column := range n.Parts {
			slots = append(slots, column.Slot)
		}
		if n.Whole != nil {
			slots = append(slots, n.Whole.Slot)
		}
		return append(slots, n.Position.Slot)
	case *Over:
		for _, f := range n.Functions {
			slots = append(slots, f.Column.Slot)
		}
	case *Match:
		for _, r := range n.Measures {
			slots = append(slots, r.Column.Slot)
		}
	}
	return slots
}
