package plan

// In a one-off query, a query in an expression is a statement of its own, which runs first, and once. correlation.go says how it can
// depend on the outer one. A continuous query joins it instead; see semi_join.go.

import (
	"slices"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Subquery is a query in an expression. An alias can repeat that, so it can have several results.
type Subquery struct {
	*Query
	Results []*expr.Subquery

	written *syntax.Select
	outer   *binder
	correlation
}

func (b *binder) subquery(e *syntax.Expr) *expr.Expr {
	if e.Query.Emit != nil {
		panic(misplacedEmit(e.Query.Emit))
	}
	if test := b.existsElement(e); test != nil {
		return test
	}
	if b.Now.IsZero() {
		return b.semiJoin(e)
	}
	i := slices.IndexFunc(b.Subqueries, func(s *Subquery) bool { return s.written == e.Query && s.outer == b })
	if i < 0 {
		i, b.Subqueries = len(b.Subqueries), append(b.Subqueries, b.bindSubquery(e))
	}
	s := b.Subqueries[i]
	requireOneColumn(e, len(s.Columns)-len(s.outerKeys))
	bound, result := b.exprs.BindSubquery(e, s.Columns, s.outerKeys, i+1)
	s.Results = append(s.Results, result)
	return bound
}

func requireOneColumn(e *syntax.Expr, shown int) {
	if shown != 1 && e.Name != syntax.Exists {
		panic(syntax.Errorf(e.Query.Span, "a subquery in an expression has one column, but this one has %d", shown).Try("select only one"))
	}
}

func (b *binder) bindSubquery(e *syntax.Expr) *Subquery {
	s := new(*e.Query) // correlation changes it
	if e.Name == syntax.Exists {
		simplifyForExists(s)
	}
	result := &Subquery{written: e.Query, outer: b}
	result.isExists = e.Name == syntax.Exists
	script := *b.script
	script.Views = b.views
	inner := newBinder(b.ctx, s, &script, b.catalog, b.Now, b)
	inner.correlation = &result.correlation
	q, err := inner.bindStatement()
	if err != nil {
		b.failure = err
		panic(syntax.Errorf(s.Span, "%v", err))
	}
	for _, warning := range q.Warnings {
		b.warn(warning)
	}
	result.Query = q
	return result
}

// simplifyForExists leaves out what cannot decide whether there is a row.
func simplifyForExists(s *syntax.Select) {
	if len(s.Items) == 1 && s.Items[0].Expr == nil && !s.IsDistinct && s.OrderBy == nil && s.DistinctOn == nil {
		s.Items = []syntax.Item{{Span: s.Items[0].Span, Expr: literalOf(s.Items[0].Span, value.NewBigint(1))}}
	}
	if s.Limit == syntax.NoLimit {
		s.Limit = 1
	}
}

// rejectCorrelation takes a path that no table of this query has.
func (b *binder) rejectCorrelation(e *syntax.Expr) {
	for outer := b.outer; outer != nil; outer = outer.outer {
		if outer.knows(e) {
			panic(syntax.Errorf(e.Span, "a subquery can use a column of the outer query only in an equality of its own WHERE, joined by AND").
				Try("join a subquery that groups by that column"))
		}
	}
}

// AllSources returns the sources of the statement, and of the queries in its expressions.
func (s *Statement) AllSources() []*Source {
	all := slices.Clone(s.Sources)
	for _, inner := range s.Subqueries {
		all = append(all, inner.AllSources()...)
	}
	return all
}
