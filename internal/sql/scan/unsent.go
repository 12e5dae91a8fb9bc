package scan

// An update can lack a large value, which the key's earlier row has. Several workers read one partition at once, so that row may not have
// come yet. Few topics have such updates. At the first one, the query starts over, and reads each partition in order.

import (
	"context"
	"errors"
	"slices"

	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

var errNeedsOrder = errors.New("an update lacks a value")

// readInOrder repeats a read that has ended with errNeedsOrder.
func (r *run) readInOrder(ctx context.Context, of *reading, first int) (*versions, error) {
	if of.keys == nil {
		r.Progress.Total.Add(browse.Length(of.ranges))
	} else if err := r.leaveIndex(ctx, of); err != nil { // it has only the last record
		return nil, err
	}
	of.isOrdered = true
	return r.readVersions(ctx, of, first)
}

// complete sets the unsent slots of the update that a worker has decoded. Without an earlier row, it returns the update's misfit.
func (all *versions) complete(w *worker, record *tables.Record, misfit error) (err error) {
	if !all.isOrdered {
		return errNeedsOrder
	}
	s := w.source
	switch {
	case s.PrimaryKey != nil:
		w.key, _, err = plan.AppendKey(w.key[:0], s.PrimaryKey, &w.env)
	case record.Key != nil:
		w.key, err = w.decoder.AppendIdentity(w.ctx, w.key[:0], record.Key)
	default:
		return misfit
	}
	if err != nil {
		return err
	}
	earlier, isFound := all.latest(w.key, record.Partition)
	if !isFound || earlier.isDeleted || earlier.misfit != nil {
		return misfit
	}
	if w.values, err = value.DecodeAll(w.values[:0], earlier.row); err != nil || len(w.values) != len(s.Slots) {
		return value.ErrCorrupt
	}
	for i, slot := range s.Slots {
		if slices.Contains(w.decoder.Unsent(), slot) {
			w.env.Row[slot] = w.values[i]
		}
	}
	return nil
}
