package tree

import (
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
)

// slotSet has the slots that an operator's rows must have.
type slotSet map[int]bool

// with returns the set with the columns of some expressions, which may be nil.
func (s slotSet) with(all ...*expr.Expr) slotSet {
	larger := slotSet{}
	maps.Copy(larger, s)
	for _, e := range all {
		e.Has(func(part *expr.Expr) bool {
			if part.Op == expr.Column {
				larger[part.Slot] = true
			}
			return false
		})
	}
	return larger
}

// Prune removes the columns and aggregates that some expressions on a tree's rows do not need, so that they cost nothing and cannot
// fail. It sets Relation.Live.
func Prune(root Node, results []*expr.Expr) { prune(root, slotSet{}.with(results...)) }

func prune(n Node, needed slotSet) {
	r := n.Base()
	r.Live = nil
	Walk(n, func(below Node) {
		r.Live = append(r.Live, slices.DeleteFunc(slices.Clone(added(below)), func(slot int) bool { return !needed[slot] })...)
	})
	r.Live = slices.Compact(slices.Sorted(slices.Values(r.Live)))
	switch n := n.(type) {
	case *Scan:
		n.Source.Keep(n.Live)
	case *Project:
		n.Columns = slices.DeleteFunc(slices.Clone(n.Columns), func(c plan.Computed) bool { return !needed[c.Slot] })
	case *Union:
		n.Columns = slices.DeleteFunc(slices.Clone(n.Columns), func(c plan.Merged) bool { return !needed[c.Slot] })
		for i, input := range n.Inputs {
			prune(input, slotSet{}.with(exprsOf(n.Branch(i).Columns)...))
		}
		return
	case *Aggregate:
		n.keep(needed)
		needed = slotSet{}
	case *Over:
		n.Functions = slices.DeleteFunc(n.Functions, func(f *plan.Function) bool { return !needed[f.Column.Slot] })
	case *Match:
		n.Measures = slices.DeleteFunc(n.Measures, func(r *plan.Reference) bool { return !needed[r.Column.Slot] })
		needed = slotSet{}
	}
	for _, input := range r.Inputs {
		prune(input, needed.with(Expressions(n)...))
	}
}

func exprsOf(columns []plan.Computed) (all []*expr.Expr) {
	for _, c := range columns {
		all = append(all, c.Expr)
	}
	return all
}

func (a *Aggregate) keep(needed slotSet) {
	all := *a.Grouping
	a.Aggregates, a.AggregateSlots = nil, nil
	for i, slot := range all.AggregateSlots {
		if needed[slot] {
			a.Aggregates, a.AggregateSlots = append(a.Aggregates, all.Aggregates[i]), append(a.AggregateSlots, slot)
		}
	}
}

// Session returns the window of an aggregate over sessions, or nil.
func (a *Aggregate) Session() *plan.Window {
	if w := a.Query.Window; w.IsSession() && !a.IsDistinct {
		return w
	}
	return nil
}

func sessionTime(a *Aggregate) *expr.Expr {
	if w := a.Session(); w != nil {
		return w.Time
	}
	return nil
}
