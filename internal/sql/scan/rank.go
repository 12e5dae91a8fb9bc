package scan

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// ranker has the rows of each partition. With a limit, it cuts them down whenever it has twice as many.
type ranker struct {
	*tree.Rank
	slots  []int
	memory *budget

	mu         sync.Mutex
	partitions map[string][]rankedRow
}

type rankedRow struct {
	order  []value.Value
	packed string
}

func (r rankedRow) size() int { return 2*sliceSize + value.SizeOf(r.order) + len(r.packed) }

// rank applies ROW_NUMBER.
func (r *run) rank(ctx context.Context, n *tree.Rank, next take) error {
	all := &ranker{Rank: n, memory: r.memory, partitions: map[string][]rankedRow{}}
	all.slots = slices.DeleteFunc(slices.Clone(n.Live), func(slot int) bool { return slot == n.Number.Slot })
	if err := r.produce(ctx, n.Input(), false, all.add); err != nil {
		return err
	}
	return r.alone(ctx, func(w *worker) error {
		for key, rows := range all.partitions {
			delete(all.partitions, key)
			all.giveBack(entrySize + len(key))
			for i, row := range all.first(rows) {
				all.giveBack(row.size())
				w.env.Row[n.Number.Slot] = value.NewBigint(int64(i + 1))
				if err := cmp.Or(ctx.Err(), w.unpack(all.slots, row.packed)); err != nil {
					return err
				}
				if err := w.repeat(next); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func (all *ranker) add(w *worker) (err error) {
	w.noteType()
	row := rankedRow{make([]value.Value, len(all.Order)), w.pack(all.slots)}
	for i, key := range all.Order {
		if row.order[i], err = key.Expr.Eval(&w.env); err != nil {
			return err
		}
	}
	if w.key, _, err = plan.AppendKey(w.key[:0], all.PartitionBy, &w.env); err != nil {
		return err
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	rows, exists := all.partitions[string(w.key)]
	grown := row.size()
	if !exists {
		grown += entrySize + len(w.key)
	}
	if rows = append(rows, row); all.Limit != syntax.NoLimit && int64(len(rows))/2 >= all.Limit {
		rows = all.first(rows)
	}
	all.partitions[string(w.key)] = rows
	return all.memory.take(grown, "ROW_NUMBER")
}

// first sorts the rows of a partition, and drops those beyond the limit.
func (all *ranker) first(rows []rankedRow) []rankedRow {
	slices.SortFunc(rows, func(a, b rankedRow) int {
		for i, key := range all.Order {
			if order := compareBy(key, a.order[i], b.order[i]); order != 0 {
				return order
			}
		}
		return 0
	})
	if all.Limit == syntax.NoLimit || int64(len(rows)) <= all.Limit {
		return rows
	}
	for _, row := range rows[all.Limit:] {
		all.giveBack(row.size())
	}
	return slices.Delete(rows, int(all.Limit), len(rows))
}

func (all *ranker) giveBack(bytes int) { _ = all.memory.take(-bytes, "") } // that never fails
