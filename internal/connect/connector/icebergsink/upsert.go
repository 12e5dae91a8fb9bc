package icebergsink

// An upsert adds the new row and deletes the old one by its position, in one snapshot. Deleting it by its key would need no index,
// but several engines refuse to read that, and the others pay for it in each query.
//
// A position holds only for the snapshot in which it was found: a compaction moves rows, and a delete for a file that is gone has
// no effect. So after a conflict, the new rows stay as they are, but the old ones are looked up again.

import (
	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/keyindex"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

// commitChanges stores the changes with the next ledger.
func (t *table) commitChanges(next *ledger) error {
	if before := t.ledger.Position; before != nil && len(next.Position.Partitions) > len(before.Partitions) {
		t.keys.MayMove = true // the user has accepted that with the new partitions
	}
	t.retired = t.newlyRetired()
	var plan *iceberg.Change
	var base int64 // the snapshot of the plan
	err := t.store(next, func() (_ iceberg.Change, err error) {
		if isStale := plan == nil || base != currentID(t.loaded); isStale {
			base = currentID(t.loaded)
			if next.NeedsKeys, err = t.checkKeyless(); err != nil {
				return iceberg.Change{}, err
			}
			plan, err = t.planChanges(plan == nil)
		}
		if err != nil {
			return iceberg.Change{}, err
		}
		next.Keys, next.Source, next.Incomplete = t.keys, t.source.clone(), t.incomplete.list()
		return *plan, nil
	})
	if err != nil {
		return err
	}
	deleted := t.changes.entries(func(c *change) bool { return c.row == nil })
	t.clearChanges()
	if err := t.advanceIndex(); err != nil {
		return err
	}
	if !t.isOwnStep(base) { // another writer may have added these keys again
		return nil
	}
	return t.index.Put(t.ctx, deleted)
}

// entries returns the sorted keys of some changes.
func (s *changeSet) entries(wanted func(*change) bool) (entries []keyindex.Entry) {
	for key, c := range s.byKey {
		if wanted(c) {
			entries = append(entries, keyindex.Entry{Key: key})
		}
	}
	keyindex.Sort(entries)
	return entries
}

// oldRow is the row that a change replaces.
type oldRow struct {
	change   *change
	position int64
}

// planChanges writes the deletes for the loaded table, and at the first attempt also the rows.
func (t *table) planChanges(isFirst bool) (*iceberg.Change, error) {
	replaced, err := t.findOldRows()
	if err != nil {
		return nil, err
	}
	if len(t.retired) > 0 && !t.changes.truncates {
		return t.planRescale(replaced, isFirst)
	}
	if isFirst {
		if err := t.writeChanges(replaced); err != nil {
			return nil, err
		}
	}
	deleted := positions{}
	for f, list := range replaced {
		for _, old := range list {
			deleted.add(&f.File, old.position)
		}
	}
	deletes, superseded, err := t.planDeletes(deleted)
	plan := &iceberg.Change{Operation: "overwrite", Added: append(deletes, t.files.closed...), Removed: superseded}
	if t.changes.truncates {
		plan.Removed = t.contents.files()
	} else if len(deleted) == 0 {
		plan.Operation = "append"
	}
	return plan, err
}

func (t *table) findOldRows() (map[*dataFile][]oldRow, error) {
	if t.changes.truncates {
		return nil, t.advanceContents()
	}
	if err := t.advanceIndex(); err != nil {
		return nil, err
	}
	entries := t.changes.entries(func(*change) bool { return true })
	if err := t.index.Lookup(t.ctx, entries); err != nil {
		return nil, err
	}
	replaced := map[*dataFile][]oldRow{}
	for _, e := range entries {
		f, c := t.contents.holder(e), t.changes.byKey[e.Key]
		if f == nil {
			continue
		}
		if e.Partition != c.partition && e.Partition != noPartition {
			if err := t.allowMove(e.Partition, c.partition); err != nil {
				return nil, err
			}
		}
		replaced[f] = append(replaced[f], oldRow{c, e.Row})
	}
	return replaced, nil
}

func (t *table) writeChanges(replaced map[*dataFile][]oldRow) error {
	if _, err := columnsOf(t.schema, rows.KeyColumn, rows.PartitionColumn); err != nil && len(t.changes.inOrder) > 0 {
		return err
	}
	for _, c := range t.changes.inOrder {
		if c.row == nil || len(c.unsent) > 0 {
			continue
		}
		t.row, _ = rows.Unpack(t.row, c.row)
		if err := t.writeChanged(t.row); err != nil {
			return err
		}
	}
	if err := t.writeIncomplete(replaced); err != nil {
		return err
	}
	return t.files.closeAll()
}

func (t *table) writeChanged(row rows.Row) error {
	t.fillSuccessors(row)
	partition, err := t.partitioner.Of(row)
	if err == nil {
		err = t.files.write(partition, row)
	}
	if err == nil && t.files.held > maxChangeBytes {
		err = t.files.closeLargest()
	}
	return err
}
