package plan

import (
	"slices"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// maxKeys limits the entries of GROUP BY, ORDER BY and PER.
const maxKeys = 100

// bindGrouping binds the clauses after WHERE. If the query groups, it then moves all that follows the grouping to the group's row.
func (b *binder) bindGrouping() {
	s, g := b.Syntax, &Grouping{}
	if len(s.GroupBy) > maxKeys || s.Emit != nil && len(s.Emit.Per) > maxKeys {
		panic(syntax.Errorf(s.Span, "a key has more than %d columns", maxKeys).Try("use fewer"))
	}
	var places []int // of each entry among the keys
	for _, written := range s.GroupBy {
		key := expr.RequireScalar(b.bindEntry(written, "GROUP BY"), "GROUP BY")
		expr.RejectAggregates(key, "GROUP BY", "remove it there")
		b.rejectRanks(key, "GROUP BY")
		b.rejectAmbiguousKey(written, key)
		if end := EndOf(key); end != nil && b.Window.IsBound(end) && b.Version.Has(planversion.WindowTime) { // window_time
			key = end
		}
		if !slices.ContainsFunc(g.Keys, key.Equal) {
			g.Keys = append(g.Keys, key)
		}
		places = append(places, slices.IndexFunc(g.Keys, key.Equal))
	}
	if w := b.Window; w != nil && b.From[0].Syntax.Window.IsInGroupBy {
		if w.IsSession() {
			w.PartitionBy = slices.Clone(g.Keys)
		}
		g.Keys = append(g.Keys, w.Start, w.End)
	}
	if s.Having != nil {
		b.Having = expr.RequireCondition(b.bindResult(s.Having, false), "HAVING")
		b.rejectRanks(b.Having, "HAVING")
	}
	b.bindQualify()
	b.bindOrder()
	b.bindDistinctOn()
	if s.Emit != nil {
		for _, written := range s.Emit.Per {
			b.Per = append(b.Per, expr.RequireScalar(b.bindResult(written, false), "PER"))
		}
	}
	hasAggregate := func(e *expr.Expr) bool { return e.Has((*expr.Expr).IsAggregate) }
	ofRanks := b.rankExpressions()
	ranksGroups := slices.ContainsFunc(ofRanks, func(e **expr.Expr) bool { return hasAggregate(*e) })
	if g.Keys == nil && s.Sets == nil && b.Having == nil && !slices.ContainsFunc(b.Outputs, hasAggregate) && !ranksGroups {
		b.checkSession(nil)
		return
	}
	b.Grouping = g
	b.groupByCorrelation()
	b.addSetKey(places)
	for _, key := range g.Keys {
		g.KeySlots = append(g.KeySlots, b.define(key).Slot)
	}
	for _, list := range [][]*expr.Expr{b.Outputs, b.Per} {
		for i, e := range list {
			list[i] = b.lift(e)
		}
	}
	if b.Having != nil {
		b.Having = b.lift(b.Having)
	}
	for _, e := range ofRanks {
		*e = b.lift(*e)
	}
	b.blankKeys()
	b.checkSession(g)
}

// rejectAmbiguousKey fails for a name that means a column, but is also the alias of something else that could be a key. The result
// would hide the real key, and seem to repeat its groups.
func (b *binder) rejectAmbiguousKey(written *syntax.Expr, key *expr.Expr) {
	isAlias := written.Kind == syntax.Path && len(written.Names) == 1 && b.isOutputName(written.Names[0])
	if !isAlias || b.usingColumnOf(written) != nil || slices.ContainsFunc(b.Outputs, key.Equal) {
		return
	}
	i := written.Names[0].Find(value.Names(b.Columns))
	if i < 0 || b.Outputs[i].Has((*expr.Expr).IsAggregate) {
		return
	}
	source, _ := b.locate(written.Names)
	name := value.QuoteName(written.Names[0].Text)
	panic(syntax.Errorf(written.Span, "%s is ambiguous in GROUP BY, because both a column and another output have that name", name).
		Try("for the output, write its position %d or its expression; for the column, write %s.%s", i+1, value.QuoteName(source.Alias), name))
}

// lift returns an expression on the row of a group.
func (b *binder) lift(e *expr.Expr) *expr.Expr {
	g := b.Grouping
	return e.Rewrite(func(part *expr.Expr) *expr.Expr {
		switch key := slices.IndexFunc(g.Keys, part.Equal); {
		case key >= 0:
			if scaled := b.scaledKey(part); scaled != nil {
				return scaled
			}
			return expr.NewColumn(part.String(), g.KeySlots[key], part.Type, part.At)
		case part.Op == groupingFunction:
			return b.liftGroupingCall(part)
		case b.isRank(part), b.isOverFunction(part):
			return part
		case part.IsAggregate():
			b.rejectRanks(part, "an aggregate")
			return expr.NewColumn(part.String(), b.aggregateSlot(part), part.Type, part.At)
		case part.Op == expr.Column && b.usesSemiJoin(part):
			panic(misplacedSemiJoin(part.At))
		case part.Op == expr.Column:
			panic(ungrouped(part))
		}
		return nil
	})
}

func (b *binder) aggregateSlot(a *expr.Expr) int {
	g := b.Grouping
	if i := slices.IndexFunc(g.Aggregates, a.Equal); i >= 0 {
		return g.AggregateSlots[i]
	}
	if len(g.Aggregates) == maxOutputs {
		panic(syntax.Errorf(a.At, "the query has more than %d aggregates", maxOutputs).Try("use fewer"))
	}
	slot := b.define(a).Slot
	g.Aggregates, g.AggregateSlots = append(g.Aggregates, a), append(g.AggregateSlots, slot)
	return slot
}

func ungrouped(column *expr.Expr) *syntax.Error {
	err := syntax.Errorf(column.At, "%s can differ within a group", column).WithCode(syntax.GroupingError)
	if column.Type.Kind == value.Row {
		return err.Try("group by its fields")
	}
	return err.Try("add it to GROUP BY, or use an aggregate such as MAX(%s)", column)
}
