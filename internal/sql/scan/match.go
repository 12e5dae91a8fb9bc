package scan

import (
	"context"
	"errors"
	"fmt"
	"slices"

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
	all := &ranker{what: "MATCH_RECOGNIZE", PartitionBy: n.PartitionBy, Order: n.Order, Limit: syntax.NoLimit, keepsPlaces: true}
	all.appendMore = func(values []value.Value, env *expr.Env) (_ []value.Value, err error) {
		if n.Within > 0 {
			_, err = plan.TimeOf(n.Order[0].Expr, env)
		}
		return appendSlots(append(make([]value.Value, 0, len(values)+len(slots)), values...), env.Row, slots), err
	}
	matcher := patterns.NewMatcher(n.Match, slots)
	return r.inOrder(ctx, n.Input(), all, func(w *worker, sorted []rankedRow) error {
		matcher.Begin(&w.env, &matchRows{sorted, len(n.Order)}, patterns.End, nil)
		for start := 0; start < len(sorted); start = matcher.NextStart() {
			answer, err := matcher.Try(start)
			switch {
			case errors.Is(err, patterns.ErrTooManySteps):
				err = r.failTry(n, sorted[start], err)
			case err != nil:
				err = r.skipResult(err)
			case answer == patterns.Matched:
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

// matchRows implements patterns.Rows.
type matchRows struct {
	sorted []rankedRow
	keys   int // of the order
}

func (m *matchRows) Len() int { return len(m.sorted) }

func (m *matchRows) At(row int) (at value.Value, values []value.Value) {
	return m.sorted[row].order[0], m.sorted[row].order[m.keys:]
}

// packPlace returns the source and the position of the current row's record, or nothing for the result of an operator.
func (w *worker) packPlace() []byte {
	if w.source == nil {
		return nil
	}
	w.key = w.key[:0]
	for _, n := range [...]int64{int64(slices.Index(w.Sources, w.source)), int64(w.at.partition), w.at.offset} {
		w.key = value.Append(w.key, value.NewBigint(n))
	}
	return slices.Clone(w.key)
}

// failTry blames the first row of a try. If the script tolerates that, it counts the try for the row's source, or else for the first.
func (r *run) failTry(n *tree.Match, first rankedRow, err error) error {
	if len(r.Sources) == 0 {
		return syntax.Errorf(n.At, "%v", err)
	}
	s, text := r.Sources[0], "a result"
	place, _ := value.DecodeAll(nil, first.packed) // packPlace has written it
	if len(place) > 0 && place[0].Int() >= 0 {
		s = r.Sources[place[0].Int()]
		text = fmt.Sprintf("offset %d of %s/%d", place[2].Int(), s.Table.Name, place[1].Int())
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.findingsOf(s).tolerate(syntax.Errorf(n.At, "%s: %v", text, err), r.Settings)
}
