package tree

// Some aggregates depend on the order of their rows. The order in which rows arrive differs between the executors, and from run to run.
// So, like the key, the order of a relation follows from its operators, and is in columns that the statement need not select.

import (
	"slices"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// rowOrder is the order of a relation's rows.
type rowOrder struct {
	// record has the timestamp, the partition and the offset with which the order begins. It is nil if it begins otherwise.
	record []*expr.Expr
	rest   []plan.SortKey
}

func ascending(columns ...*expr.Expr) (keys []plan.SortKey) {
	for _, column := range columns {
		keys = append(keys, plan.SortKey{Expr: column, NullsFirst: true})
	}
	return keys
}

func directionOf(key plan.SortKey) expr.Direction {
	return expr.Direction{IsDescending: key.IsDescending, NullsFirst: key.NullsFirst}
}

func (o rowOrder) keys() []plan.SortKey { return append(ascending(o.record...), o.rest...) }

func (o rowOrder) then(keys []plan.SortKey) rowOrder {
	return rowOrder{o.record, slices.Concat(o.rest, keys)}
}

// orderOf adds the columns that are missing, so it must precede Prune.
func orderOf(s *plan.Statement, n Node) rowOrder {
	switch n := n.(type) {
	case *Values:
		return rowOrder{}
	case *Scan:
		return rowOrder{n.Source.RecordOrder(), ascending(n.Source.ElementOrder()...)}
	case *Sort:
		return rowOrder{rest: n.Keys}.withTies(orderOf(s, n.Input()))
	case *Join:
		return orderOf(s, n.Inputs[0]).withTies(orderOf(s, n.Inputs[1]))
	case *Unnest:
		return orderOf(s, n.Input()).then(ascending(n.Position))
	case *Aggregate:
		return rowOrder{rest: ascending(timesFirst(KeyOf(s, n).Columns)...)}
	case *Match:
		return n.rowOrder(s)
	case *Union:
		return n.rowOrder(s)
	}
	return orderOf(s, n.Base().Input())
}

func (o rowOrder) withTies(ties rowOrder) rowOrder {
	if o.record == nil && o.rest == nil {
		return ties
	}
	return o.then(ties.keys())
}

// timesFirst puts the results of windows in the order of time, wherever GROUP BY has their bounds.
func timesFirst(columns []*expr.Expr) []*expr.Expr {
	var times, others []*expr.Expr
	for _, column := range columns {
		if column.Type.Kind.IsTime() {
			times = append(times, column)
		} else {
			others = append(others, column)
		}
	}
	return append(times, others...)
}

// rowOrder is that of each match's first row.
func (n *Match) rowOrder(s *plan.Statement) (o rowOrder) {
	input := orderOf(s, n.Input())
	for _, e := range input.record {
		o.record = append(o.record, n.ofFirstRow(s, e))
	}
	for _, key := range input.rest {
		key.Expr = n.ofFirstRow(s, key.Expr)
		o.rest = append(o.rest, key)
	}
	return o
}

// rowOrder interleaves the branches by their records if all of them have such an order. Otherwise, one branch follows the other.
func (n *Union) rowOrder(s *plan.Statement) (o rowOrder) {
	var orders []rowOrder
	for _, input := range n.Inputs {
		orders = append(orders, orderOf(s, input))
	}
	merge := func(name string, part func(branch int) *expr.Expr) *expr.Expr {
		parts := make([]*expr.Expr, len(orders))
		for i := range parts {
			parts[i] = part(i)
		}
		return n.merged(s, name, parts)
	}
	if slices.ContainsFunc(orders, func(own rowOrder) bool { return own.record == nil }) {
		for i, own := range orders {
			orders[i] = rowOrder{rest: own.keys()}
		}
	}
	for place, e := range orders[0].record {
		o.record = append(o.record, merge(e.String(), func(i int) *expr.Expr { return orders[i].record[place] }))
	}
	number := func(i int) *expr.Expr { return expr.NewConstant(value.NewBigint(int64(i+1)), value.Of(value.Bigint)) }
	o.rest = ascending(merge("_branch", number))
	if !slices.ContainsFunc(orders, func(own rowOrder) bool { return own.rest != nil }) {
		return o
	}
	return o.then(ascending(merge("_order", func(i int) *expr.Expr { return asOneKey(orders[i].rest) })))
}

// asOneKey lets the branches of a union share a column, although their keys differ in number, type and direction.
func asOneKey(keys []plan.SortKey) *expr.Expr {
	var directions []expr.Direction
	for _, key := range keys {
		directions = append(directions, directionOf(key))
	}
	return expr.NewOrderKey(sortedBy(keys), directions)
}

// orderAggregates lets the order of the rows decide where that of an aggregate does not.
func (n *Aggregate) orderAggregates(s *plan.Statement) {
	if !slices.ContainsFunc(n.Aggregates, (*expr.Expr).NeedsRowOrder) {
		return
	}
	keys := orderOf(s, n.Input()).keys()
	for _, a := range n.Aggregates {
		for i := 0; i < len(keys) && a.NeedsRowOrder(); i++ {
			a.ThenBy(keys[i].Expr, directionOf(keys[i]))
		}
	}
}

// writtenOrder returns that of ORDER BY. Without one, a function that picks a value takes the rows in the order that a group has.
func (n *Over) writtenOrder(s *plan.Statement) []plan.SortKey {
	picks := func(f *plan.Function) bool { return expr.IsPickingName(f.Name) }
	if n.OrderBy == nil && slices.ContainsFunc(n.Functions, picks) {
		return orderOf(s, n.Input()).keys()
	}
	return n.OrderBy
}
