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

// readInOrder replaces the versions of an attempt that has ended with errNeedsOrder.
func (r *run) readInOrder(ctx context.Context, of *reading, attempt *versions) (_ *versions, err error) {
	for _, lists := range []map[string][]version{attempt.byKey, attempt.tombstones} {
		for key, list := range lists { // any order
			attempt.free(key, list)
		}
	}
	if of.keys != nil { // the index has only the last record
		if of, err = r.locateRanges(ctx, of.source, of.topic); err != nil {
			return nil, err
		}
	} else {
		r.Progress.Total.Add(browse.Length(of.ranges))
	}
	all := r.newVersions(of.source)
	all.isOrdered, of.isOrdered = true, true
	return all, r.tableRecords(ctx, of, all.add)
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
	if w.values, err = value.DecodeAll(w.values[:0], []byte(earlier.row)); err != nil || len(w.values) != len(s.Slots) {
		return value.ErrCorrupt
	}
	for i, slot := range s.Slots {
		if slices.Contains(w.decoder.Unsent(), slot) {
			w.env.Row[slot] = w.values[i]
		}
	}
	return nil
}

// latest returns the last version that a partition has had for a key.
func (all *versions) latest(key []byte, partition int32) (_ version, isFound bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, v := range slices.Backward(all.byKey[string(key)]) {
		if v.partition == partition {
			return v, true
		}
	}
	return version{}, false
}
