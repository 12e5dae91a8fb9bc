package plan

import (
	"slices"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// First keeps the first rows of each partition, after QUALIFY. It serves DISTINCT ON, and the LIMIT of a correlated subquery.
type First struct {
	*Rank
	Limit int64
}

// bindDistinctOn makes its expressions outputs, as ORDER BY does, so that a grouping moves them too.
func (b *binder) bindDistinctOn() {
	for i, written := range b.Syntax.DistinctOn {
		if i == maxKeys {
			panic(syntax.Errorf(written.Span, "a key has more than %d columns", maxKeys).Try("use fewer"))
		}
		var key *expr.Expr
		if written.Kind == syntax.Literal {
			key = b.bindEntry(written, "DISTINCT ON")
		} else {
			key = b.bindResult(written, true)
		}
		if !slices.ContainsFunc(b.Outputs, expr.RequireScalar(key, "DISTINCT ON").Equal) {
			b.Outputs = append(b.Outputs, key)
		}
		b.firstKeys = append(b.firstKeys, slices.IndexFunc(b.Outputs, key.Equal))
	}
}

func (b *binder) bindFirst() {
	var keys []*expr.Expr
	for _, i := range b.firstKeys {
		keys = append(keys, b.Outputs[i])
	}
	if b.isCorrelated() {
		b.limitEachKey()
	} else if keys != nil {
		b.keepFirst(keys, 1)
	}
}

func (b *binder) keepFirst(keys []*expr.Expr, limit int64) {
	r := &Rank{PartitionBy: slices.Clone(keys), Number: b.NewColumn("ROW_NUMBER()", value.Of(value.Bigint), b.Syntax.Span)}
	for _, o := range b.Order {
		r.OrderBy = append(r.OrderBy, SortKey{Expr: b.Outputs[o.Output], IsDescending: o.IsDescending, NullsFirst: o.NullsFirst})
	}
	b.First = &First{r, limit}
}
