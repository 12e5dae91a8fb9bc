package plan

import (
	"slices"

	"github.com/gregorhq/gregor/internal/sql/expr"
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
		panic(misplacedOver(e.Span, syntax.RowNumber, "here"))
	}
	b.allowsRanks = false
	defer func() { b.allowsRanks = true }()
	r := &Rank{}
	r.PartitionBy, r.OrderBy = b.partitionAndOrder(e.Span, e.Over.PartitionBy, e.Over.OrderBy)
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

func (b *binder) isRank(e *expr.Expr) bool {
	return slices.ContainsFunc(b.Ranks, func(r *Rank) bool { return r.Number.Equal(e) })
}

// rejectRanks is for the clauses that come before the rows are numbered, but can name an output.
func (b *binder) rejectRanks(e *expr.Expr, clause string) {
	if e.Has(b.isRank) {
		panic(misplacedOver(e.At, syntax.RowNumber, "in "+clause))
	} else if e.Has(b.isOverFunction) {
		panic(misplacedOver(e.At, "OVER", "in "+clause))
	}
}

func (b *binder) bindQualify() {
	written := b.Syntax.Qualify
	if written == nil {
		return
	}
	if b.Qualify = expr.RequireCondition(b.bindResult(written, false), "QUALIFY"); b.Ranks == nil && b.Overs == nil {
		panic(syntax.Errorf(written.Span, "QUALIFY needs ROW_NUMBER, or another function with OVER").Try("write WHERE or HAVING"))
	}
}

// rankExpressions returns the places of all that the functions with OVER and QUALIFY compute.
func (b *binder) rankExpressions() (all []**expr.Expr) {
	for _, r := range b.Ranks {
		all = append(all, placesOf(r.PartitionBy, r.OrderBy)...)
	}
	for _, o := range b.Overs {
		all = append(all, o.expressions()...)
	}
	for _, e := range all {
		b.rejectRanks(*e, "OVER")
	}
	if b.Qualify != nil {
		all = append(all, &b.Qualify)
	}
	return all
}
