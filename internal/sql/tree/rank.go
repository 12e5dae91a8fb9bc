package tree

import (
	"slices"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// ranked adds the ranks of a query.
func ranked(n Node, q *plan.Query) Node {
	for _, r := range q.Ranks {
		n = &Rank{Relation: over(n), Rank: r, Order: r.OrderBy, Limit: syntax.NoLimit}
	}
	return n
}

// sorted adds ORDER BY, LIMIT and OFFSET. A continuous query limits its rows with a rank. Its Sort only tells later aggregates the order
// of their rows, and Lower then removes it.
func sorted(n Node, q *plan.Query) Node {
	s := q.Syntax
	if q.Order == nil && s.Limit == syntax.NoLimit {
		return n
	}
	var keys []plan.SortKey
	for _, o := range q.Order {
		keys = append(keys, plan.SortKey{Expr: q.Kept[o.Output], IsDescending: o.IsDescending, NullsFirst: o.NullsFirst})
	}
	if !q.Now.IsZero() || s.Limit == syntax.NoLimit {
		return &Sort{Relation: over(n), Keys: keys, Order: keys, Limit: s.Limit + s.Offset, Offset: s.Offset}
	}
	r := &plan.Rank{OrderBy: keys, Number: q.NewColumn("ROW_NUMBER()", value.Of(value.Bigint), s.Span)}
	n = &Rank{Relation: over(n), Rank: r, Order: keys, Limit: s.Limit + s.Offset, Offset: s.Offset, Spelling: Limit}
	return &Sort{Relation: over(n), Keys: keys, Limit: syntax.NoLimit}
}

// withoutSorts returns a tree without its Sorts, which must have no limits.
func withoutSorts(n Node) Node {
	for i, input := range n.Base().Inputs {
		n.Base().Inputs[i] = withoutSorts(input)
	}
	if sort, isSort := n.(*Sort); isSort {
		return sort.Input()
	}
	return n
}

// orderOfLimit breaks the ties of ORDER BY by the ascending key, so that both executors choose the same rows.
func orderOfLimit(s *plan.Statement, input Node, order []plan.SortKey) []plan.SortKey {
	for _, column := range KeyOf(s, input).Columns {
		if !slices.ContainsFunc(sortedBy(order), column.Equal) {
			order = append(slices.Clip(order), ascending(column)...)
		}
	}
	return order
}

// limitRank lets a rank drop the rows that a later condition on its number excludes. It reports whether the condition then always holds.
func limitRank(n Node, condition *expr.Expr) (isImplied bool) {
	switch n := n.(type) {
	case *Filter, *Project:
		return limitRank(n.Base().Input(), condition)
	case *Join: // without a match, a row gets NULLs, and these fail the condition too
		isOfLeft, isOfRight := limitRank(n.Inputs[0], condition), limitRank(n.Inputs[1], condition)
		return isOfLeft && !n.IsRight || isOfRight && !n.IsLeft
	case *Rank:
		limit, isExact := highestNumber(condition, n.Number)
		if limit != syntax.NoLimit && (n.Limit == syntax.NoLimit || limit < n.Limit) {
			n.Limit = limit
		}
		return isExact
	}
	return false
}

// highestNumber returns the limit that a condition sets on a column, or syntax.NoLimit. It is exact if all numbers from 1 to there pass.
func highestNumber(condition, number *expr.Expr) (limit int64, isExact bool) {
	if len(condition.Args) != 2 {
		return syntax.NoLimit, false
	}
	op, column, bound := condition.Op, condition.Args[0], condition.Args[1]
	if bound.Equal(number) {
		op, column, bound = map[string]string{"=": "=", ">": "<", ">=": "<="}[op], bound, column
	}
	if !column.Equal(number) || bound.Op != expr.Constant || bound.Value.Kind() != value.Bigint {
		return syntax.NoLimit, false
	}
	switch limit = max(bound.Value.Int(), 0); op {
	case "<":
		return max(limit-1, 0), true
	case "<=":
		return limit, true
	case "=":
		return limit, limit <= 1
	}
	return syntax.NoLimit, false
}
