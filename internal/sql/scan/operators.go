package scan

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// take is called for each row of an operator, which is then in the worker's row. Several workers may call it at once.
type take func(*worker) error

// produce calls next for the rows of a node. With keepsOrder, those of one partition come in their order.
func (r *run) produce(ctx context.Context, n tree.Node, keepsOrder bool, next take) error {
	switch n := n.(type) {
	case *tree.Scan:
		return r.rows(ctx, r.located[n.Source], keepsOrder, next)
	case *tree.Filter:
		if scan, isScan := n.Input().(*tree.Scan); isScan {
			of := *r.located[scan.Source]
			of.filter = n.Condition
			return r.rows(ctx, &of, keepsOrder, filtered(n.Condition, next))
		}
		return r.produce(ctx, n.Input(), keepsOrder, filtered(n.Condition, next))
	case *tree.Project:
		return r.produce(ctx, n.Input(), keepsOrder, func(w *worker) error {
			if err := n.Compute(&w.env); err != nil {
				return err
			}
			return next(w)
		})
	case *tree.Union:
		for i := range n.Inputs {
			if err := r.produce(ctx, n.Branch(i), keepsOrder, next); err != nil {
				return err
			}
		}
		return nil
	case *tree.Window:
		return r.produce(ctx, n.Input(), keepsOrder, inWindows(n.Window, next))
	case *tree.Join:
		return r.join(ctx, n, keepsOrder, next)
	case *tree.Aggregate:
		if n.IsDistinct {
			return r.produce(ctx, n.Input(), keepsOrder, r.distinct(n, next))
		}
		if n.Totals != nil {
			return r.groupSets(ctx, n, next)
		}
		return r.group(ctx, n, next)
	case *tree.Rank:
		return r.rank(ctx, n, next)
	case *tree.Unnest:
		return r.produce(ctx, n.Input(), keepsOrder, func(w *worker) error {
			return n.Each(&w.env, func() error { return w.repeat(next) })
		})
	case *tree.Over:
		return r.over(ctx, n, next)
	case *tree.Match:
		return r.match(ctx, n, next)
	case *tree.Sort:
		return r.sort(ctx, n, keepsOrder, next)
	}
	return r.alone(ctx, next)
}

func filtered(condition *expr.Expr, next take) take {
	return func(w *worker) error {
		if holds, err := condition.Holds(&w.env); !holds {
			return err
		}
		return next(w)
	}
}

// groupSets gives the empty grouping sets their rows even if there is no input.
func (r *run) groupSets(ctx context.Context, n *tree.Aggregate, next take) error {
	var hasGroups atomic.Bool
	err := r.group(ctx, n, func(w *worker) error {
		hasGroups.Store(true)
		return next(w)
	})
	if err != nil || hasGroups.Load() {
		return err
	}
	return r.alone(ctx, func(w *worker) error {
		for _, set := range n.Totals {
			w.env.Row[n.KeySlots[len(n.KeySlots)-1]] = value.NewBigint(set)
			if err := n.SetResults(w.env.Row, make([]expr.State, len(n.Aggregates))); err != nil {
				return err
			}
			if err := w.repeat(next); err != nil {
				return err
			}
		}
		return nil
	})
}

// alone calls do with a worker that decodes nothing.
func (r *run) alone(ctx context.Context, do take) error {
	return r.parallel(ctx, nil, 1, func(w *worker, _ int) error { return do(w) })
}

// inWindows repeats a row for each of its windows.
func inWindows(window *plan.Window, next take) take {
	if window.IsSession() {
		return next
	}
	return func(w *worker) error {
		ms, err := plan.TimeOf(window.Time, &w.env)
		if err != nil {
			return err
		}
		first := len(w.windows) // a later operator can add its own
		defer func() { w.windows = w.windows[:first] }()
		w.windows = window.Append(w.windows, ms)
		for _, bounds := range w.windows[first:] {
			window.Set(w.env.Row, bounds)
			if err := w.repeat(next); err != nil {
				return err
			}
		}
		return nil
	}
}

// distinct passes on the first row with each key at once, in the form that all equal ones have.
func (r *run) distinct(n *tree.Aggregate, next take) take {
	var seen numbering
	var counted int
	see := func(key []byte) (isNew bool, err error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		_, isNew = seen.number(key)
		return isNew, r.memory.resize(&counted, seen.size(), "DISTINCT")
	}
	return func(w *worker) (err error) {
		if w.key, err = n.AppendKey(w.key[:0], &w.env); err != nil {
			return err
		}
		if isNew, err := see(w.key); !isNew || err != nil {
			return err
		} else if r.IsPostgres { // it shows the first of the equal values as it is, such as 9.50
			return next(w)
		}
		return w.withCanonical(n.Keys, next)
	}
}

// withCanonical restores the columns afterward, since an earlier join or window can repeat the row.
func (w *worker) withCanonical(columns []*expr.Expr, next take) error {
	row := w.env.Row
	defer func() { w.env.Row = row }()
	w.env.Row = slices.Clone(row)
	for _, c := range columns {
		w.env.Row[c.Slot] = row[c.Slot].Canonical(c.Type)
	}
	return next(w)
}

// appendSlots appends the values of some slots.
func appendSlots(values, row []value.Value, slots []int) []value.Value {
	for _, slot := range slots {
		values = append(values, row[slot])
	}
	return values
}
