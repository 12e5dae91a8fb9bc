package scan

import (
	"context"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/patterns"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// match applies MATCH_RECOGNIZE.
func (r *run) match(ctx context.Context, n *tree.Match, next take) error {
	slots := n.RowSlots()
	all := &ranker{what: "MATCH_RECOGNIZE", PartitionBy: n.PartitionBy, Order: n.Order, Limit: syntax.NoLimit}
	all.appendMore = func(values []value.Value, env *expr.Env) (_ []value.Value, err error) {
		if n.Within > 0 {
			_, err = plan.TimeOf(n.Order[0].Expr, env)
		}
		return appendSlots(append(make([]value.Value, 0, len(values)+len(slots)), values...), env.Row, slots), err
	}
	matcher := patterns.NewMatcher(n.Match, slots)
	return r.inOrder(ctx, n.Input(), all, func(w *worker, sorted []rankedRow) error {
		rows := make([]patterns.Row, len(sorted))
		for i, row := range sorted {
			rows[i] = patterns.Row{Time: row.order[0], Values: row.order[len(n.Order):]}
		}
		matcher.Begin(&w.env, rows, patterns.End)
		for start := 0; start < len(rows); start = matcher.NextStart() {
			answer, err := matcher.Try(start)
			if answer == patterns.Matched && err == nil {
				err = w.repeat(next)
			}
			if err != nil {
				return err
			}
		}
		for _, row := range sorted {
			all.giveBack(row.size())
		}
		return nil
	})
}
