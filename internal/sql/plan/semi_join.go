package plan

// A continuous query cannot run a subquery first, as a one-off query does, because that never ends. So it answers EXISTS and IN with a
// join. The subquery becomes part of the statement, and gives the distinct values that the outer query can ask for: its sides of the
// correlated equalities, and for IN its column. Each outer row then has one match at most, and keeps its key. Rows that are DISTINCT are
// no topic, so the join is never a lookup, and a change on either side revises the results.
//
// A join does not tell FALSE from NULL. EXISTS is never NULL, but IN can be, so it is accepted only where the two have one effect.

import (
	"slices"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// SemiJoin is EXISTS or IN in a continuous query. It joins the rows of FROM.
type SemiJoin struct {
	Source *Source    // it has a left join
	Found  *expr.Expr // holds if a row has a match

	written *syntax.Expr
}

// IsUsedBy reports whether an expression needs the join.
func (j *SemiJoin) IsUsedBy(e *expr.Expr) bool {
	hasOwn, _ := j.Source.Reach(e)
	return hasOwn
}

func (b *binder) usesSemiJoin(e *expr.Expr) bool {
	return slices.ContainsFunc(b.SemiJoins, func(j *SemiJoin) bool { return j.IsUsedBy(e) })
}

func (b *binder) semiJoin(e *syntax.Expr) *expr.Expr {
	if i := slices.IndexFunc(b.SemiJoins, func(j *SemiJoin) bool { return j.written == e }); i >= 0 {
		return b.SemiJoins[i].Found
	}
	b.checkSemiJoin(e)
	inner := b.bindJoinedQuery(e)
	left, right := b.semiJoinKeys(e, inner)
	distinct := b.distinctOf(inner.Query, right)
	s := &Source{Syntax: syntax.Source{Span: e.Span}, Table: &tables.Table{Name: unnamed, Read: tables.Stream}, Alias: unnamed, binder: b}
	s.Branches, s.Join = []*Query{distinct}, &Join{IsLeft: true, At: e.Span, Left: left, Right: distinct.Kept}
	for _, column := range distinct.Kept {
		s.Slots = append(s.Slots, column.Slot)
	}
	j := &SemiJoin{Source: s, Found: b.exprs.IsNotNull(placed(distinct.Kept[0], e.Span)), written: e} // NULL matches nothing
	b.SemiJoins = append(b.SemiJoins, j)
	return j.Found
}

func (b *binder) checkSemiJoin(e *syntax.Expr) {
	isIn := len(e.Args) > 0
	isNegation := func(c *syntax.Expr) bool { return c.Kind == syntax.Call && c.Name == "NOT" && c.Args[0] == e }
	switch conditions := andedOrOred(b.Syntax.Where); {
	case e.Name != syntax.Exists && !isIn:
		panic(syntax.Errorf(e.Span, "a subquery that stands for a value is not supported in a continuous query").
			Try("put the query after FROM or JOIN"))
	case !b.isPastFrom || len(b.pending) > 0:
		panic(misplacedSemiJoin(e.Span))
	case b.Window.IsSession():
		panic(syntax.Errorf(e.Span, "a subquery can change its answer, but in a continuous query sessions cannot take a row back").
			Try("write the sessions to a topic, and filter that"))
	case isIn && slices.ContainsFunc(conditions, isNegation):
		panic(syntax.Errorf(e.Span, "a continuous query has no NOT IN with a subquery, because one NULL there would remove every row").
			Try("write NOT EXISTS (SELECT * FROM b WHERE b.id = a.id), which ignores NULL"))
	case isIn && !slices.Contains(conditions, e):
		panic(syntax.Errorf(e.Span, "a continuous query has IN with a subquery only as a condition of WHERE, joined by AND or OR").
			Try("write EXISTS (SELECT * FROM b WHERE b.id = a.id), which is never NULL"))
	}
}

func misplacedSemiJoin(at syntax.Span) *syntax.Error {
	return syntax.Errorf(at, "a continuous query cannot use EXISTS or IN here, but only on the rows that its FROM gives").
		Try("put the rest into a subquery, and filter its rows")
}

// andedOrOred returns the conditions that AND and OR join. Each of them selects the same rows if it is NULL as if it is FALSE.
func andedOrOred(e *syntax.Expr) []*syntax.Expr {
	switch {
	case e == nil:
		return nil
	case e.Kind == syntax.Call && (e.Name == "AND" || e.Name == "OR"):
		return append(andedOrOred(e.Args[0]), andedOrOred(e.Args[1])...)
	}
	return []*syntax.Expr{e}
}

// bindJoinedQuery binds a query in an expression with the slots of the statement.
func (b *binder) bindJoinedQuery(e *syntax.Expr) *binder {
	s, isExists := new(*e.Query), e.Name == syntax.Exists
	if isExists {
		simplifyForExists(s)
	}
	if isExists && s.Limit != 0 && s.Offset == 0 {
		s.OrderBy, s.Limit = nil, syntax.NoLimit
	}
	resolve, columnCall, subquery := b.exprs.Resolve, b.exprs.ColumnCall, b.exprs.Subquery
	defer func() { b.exprs.Resolve, b.exprs.ColumnCall, b.exprs.Subquery = resolve, columnCall, subquery }()
	inner := b.nested(s, b.views)
	inner.outer, inner.correlation = b, &correlation{isExists: isExists}
	if err := inner.bind(b.ctx); err != nil {
		b.failure = err
		panic(syntax.Errorf(s.Span, "%v", err))
	}
	if inner.correlation.isTotal { // a key without rows would have a result too
		panic(syntax.Errorf(s.Span, "in a continuous query, a correlated subquery needs a GROUP BY for its aggregates").
			Try("join a subquery that groups by that column"))
	}
	requireOneColumn(e, len(inner.Columns)-len(inner.correlation.outerKeys))
	return inner
}

// semiJoinKeys returns the sides of the join's equalities, with equal types.
func (b *binder) semiJoinKeys(e *syntax.Expr, inner *binder) (left, right []*expr.Expr) {
	add := func(user string, written *syntax.Expr, column *expr.Expr) {
		pair := b.exprs.Comparable(user, b.exprs.Bind(written), column)
		if pair[0].Has((*expr.Expr).IsAggregate) || pair[0].Has(b.isRank) || pair[0].Has(b.isOverFunction) {
			panic(misplacedSemiJoin(e.Span))
		}
		left, right = append(left, pair[0]), append(right, pair[1])
	}
	outerKeys := inner.correlation.outerKeys
	for i, written := range outerKeys {
		add("=", written, inner.Outputs[len(inner.Columns)-len(outerKeys)+i])
	}
	if len(e.Args) > 0 {
		add("IN", e.Args[0], inner.Outputs[0])
	}
	if left == nil { // any row answers for all outer ones
		always := expr.NewConstant(value.NewBoolean(true), value.Of(value.Boolean))
		return []*expr.Expr{always}, []*expr.Expr{always}
	}
	return left, right
}

// distinctOf returns SELECT DISTINCT of some expressions on the results of a query.
func (b *binder) distinctOf(q *Query, all []*expr.Expr) *Query {
	written := &syntax.Select{Span: q.Syntax.Span, IsDistinct: true, Limit: syntax.NoLimit}
	d := &binder{Query: &Query{Statement: b.Statement, Syntax: written, From: []*Source{{Branches: []*Query{q}}}}}
	for _, e := range all {
		d.addOutput("", e)
	}
	d.keepResults()
	return d.Query
}
