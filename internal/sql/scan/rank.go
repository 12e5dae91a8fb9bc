package scan

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// ranker has the rows of each partition. With a limit, it cuts them down whenever it has twice as many.
type ranker struct {
	what        string
	PartitionBy []*expr.Expr
	Order       []plan.SortKey
	Limit       int64
	slots       []int
	keepsPlaces bool // instead of slots
	// appendMore evaluates further values of a row. It may be nil.
	appendMore func([]value.Value, *expr.Env) ([]value.Value, error)

	memory     *budget
	mu         sync.Mutex
	partitions map[string][]rankedRow
}

type rankedRow struct {
	order  []value.Value // and then the further values
	packed []byte
}

func (r rankedRow) size() int { return 2*sliceSize + value.SizeOf(r.order) + len(r.packed) }

// inOrder reads all rows of a node, and then calls do with those of each partition.
func (r *run) inOrder(ctx context.Context, input tree.Node, all *ranker, do func(*worker, []rankedRow) error) error {
	all.memory, all.partitions = r.memory, map[string][]rankedRow{}
	if err := r.produce(ctx, input, false, all.add); err != nil {
		return err
	}
	return r.alone(ctx, func(w *worker) error {
		for _, key := range slices.Sorted(maps.Keys(all.partitions)) { // so that each run prints the same
			rows := all.partitions[key]
			delete(all.partitions, key)
			all.giveBack(entrySize + len(key))
			if err := do(w, all.first(rows)); err != nil {
				return err
			}
		}
		return nil
	})
}

// rank applies ROW_NUMBER.
func (r *run) rank(ctx context.Context, n *tree.Rank, next take) error {
	all := &ranker{what: syntax.RowNumber, PartitionBy: n.PartitionBy, Order: n.Order, Limit: n.Limit, slots: tree.PassedSlots(n)}
	return r.inOrder(ctx, n.Input(), all, func(w *worker, rows []rankedRow) error {
		for i, row := range rows {
			w.env.Row[n.Number.Slot] = value.NewBigint(int64(i + 1))
			if err := all.pass(w, row, next); err != nil {
				return err
			}
		}
		return nil
	})
}

func (all *ranker) pass(w *worker, row rankedRow, next take) error {
	all.giveBack(row.size())
	if err := cmp.Or(w.ctx.Err(), w.unpack(all.slots, row.packed)); err != nil {
		return err
	}
	return w.repeat(next)
}

func (all *ranker) add(w *worker) (err error) {
	row := rankedRow{make([]value.Value, len(all.Order)), bytes.Clone(w.pack(all.slots))}
	if all.keepsPlaces {
		row.packed = w.packPlace()
	}
	for i, key := range all.Order {
		if row.order[i], err = key.Expr.Eval(&w.env); err != nil {
			return err
		}
	}
	if all.appendMore != nil {
		if row.order, err = all.appendMore(row.order, &w.env); err != nil {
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
	return all.memory.take(grown, all.what)
}

// first sorts the rows of a partition, and drops those beyond the limit.
func (all *ranker) first(rows []rankedRow) []rankedRow {
	slices.SortFunc(rows, func(a, b rankedRow) int { return compareRows(all.Order, a, b) })
	if all.Limit == syntax.NoLimit || int64(len(rows)) <= all.Limit {
		return rows
	}
	for _, row := range rows[all.Limit:] {
		all.giveBack(row.size())
	}
	return slices.Delete(rows, int(all.Limit), len(rows))
}

func compareRows(order []plan.SortKey, a, b rankedRow) int {
	for i, key := range order {
		if difference := compareBy(key, a.order[i], b.order[i]); difference != 0 {
			return difference
		}
	}
	return 0
}

func (all *ranker) giveBack(bytes int) { _ = all.memory.take(-bytes, "") } // that never fails
