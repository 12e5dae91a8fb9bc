package plan

import (
	"slices"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// maxRanks limits the different calls of ROW_NUMBER in one SELECT.
const maxRanks = 8

// Rank is ROW_NUMBER() OVER (…). It counts the rows of a query after HAVING.
type Rank struct {
	PartitionBy []*expr.Expr
	OrderBy     []SortKey
	Number      *expr.Expr // the column
}

// SortKey is an entry of ORDER BY.
type SortKey struct {
	Expr                     *expr.Expr
	IsDescending, NullsFirst bool
}

func (k SortKey) equal(other SortKey) bool {
	return k.Expr.Equal(other.Expr) && k.IsDescending == other.IsDescending && k.NullsFirst == other.NullsFirst
}

func (b *binder) rowNumber(e *syntax.Expr) *expr.Expr {
	switch {
	case e.Over == nil || len(e.Args) > 0 || e.IsStar || e.Filter != nil:
		panic(syntax.Errorf(e.Span, "ROW_NUMBER takes OVER, and no arguments").Try("write ROW_NUMBER() OVER (PARTITION BY a ORDER BY b DESC)"))
	case !b.allowsRanks || len(b.pending) > 0:
		panic(misplacedRank(e.Span, "here"))
	case len(e.Over.PartitionBy)+len(e.Over.OrderBy) > maxKeys:
		panic(syntax.Errorf(e.Span, "OVER has more than %d entries", maxKeys).Try("use fewer"))
	}
	b.Require(planversion.Revisions, e.Span, "ROW_NUMBER")
	b.allowsRanks = false
	defer func() { b.allowsRanks = true }()
	r := &Rank{}
	for _, written := range e.Over.PartitionBy {
		r.PartitionBy = append(r.PartitionBy, expr.RequireScalar(b.exprs.Bind(written), "PARTITION BY"))
	}
	for _, o := range e.Over.OrderBy {
		r.OrderBy = append(r.OrderBy, SortKey{b.exprs.Ordered(b.exprs.Bind(o.Expr), "ORDER BY"), o.IsDescending, o.NullsFirst})
	}
	for _, other := range b.Ranks {
		if slices.EqualFunc(r.PartitionBy, other.PartitionBy, (*expr.Expr).Equal) && slices.EqualFunc(r.OrderBy, other.OrderBy, SortKey.equal) {
			return placed(other.Number, e.Span)
		}
	}
	if len(b.Ranks) == maxRanks {
		panic(syntax.Errorf(e.Span, "a SELECT has at most %d calls of ROW_NUMBER", maxRanks).Try("use fewer"))
	}
	r.Number = b.NewColumn("ROW_NUMBER()", value.Of(value.Bigint), e.Span)
	b.Ranks = append(b.Ranks, r)
	return r.Number
}

func misplacedRank(at syntax.Span, place string) *syntax.Error {
	return syntax.Errorf(at, "ROW_NUMBER cannot be used %s", place).Try("use it after SELECT or QUALIFY, or in a subquery")
}

func (b *binder) isRank(e *expr.Expr) bool {
	return slices.ContainsFunc(b.Ranks, func(r *Rank) bool { return r.Number.Equal(e) })
}

// rejectRanks is for the clauses that come before the rows are numbered, but can name an output.
func (b *binder) rejectRanks(e *expr.Expr, clause string) {
	if e.Has(b.isRank) {
		panic(misplacedRank(e.At, "in "+clause))
	}
}

func (b *binder) bindQualify() {
	written := b.Syntax.Qualify
	if written == nil {
		return
	}
	if b.Qualify = expr.RequireCondition(b.bindResult(written, false), "QUALIFY"); b.Ranks == nil {
		panic(syntax.Errorf(written.Span, "QUALIFY needs ROW_NUMBER").Try("write WHERE or HAVING"))
	}
}

// rankExpressions returns the places of all that the ranks and QUALIFY compute.
func (b *binder) rankExpressions() (all []**expr.Expr) {
	for _, r := range b.Ranks {
		for i := range r.PartitionBy {
			all = append(all, &r.PartitionBy[i])
		}
		for i := range r.OrderBy {
			all = append(all, &r.OrderBy[i].Expr)
		}
	}
	for _, e := range all {
		b.rejectRanks(*e, "OVER")
	}
	if b.Qualify != nil {
		all = append(all, &b.Qualify)
	}
	return all
}
