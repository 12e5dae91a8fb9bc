package scan

// This file stops at the change events whose keys do not identify their rows, although the sample's did; see tables/unique_keys.go.

import (
	"bytes"

	"github.com/gregorhq/gregor/internal/sql/tables"
)

// markSize is what a key costs in a tables.KeyMap, beside its bytes.
const markSize = entrySize + 48

// checkKey takes the records of each partition in order.
func (all *versions) checkKey(w *worker, record *tables.Record) error {
	if w.keyChecker == nil {
		w.keyChecker = tables.NewKeyChecker(w.source.Table, w.cluster.Schemas)
	}
	all.mu.Lock()
	known := all.marks[record.Partition]
	if known == nil {
		known = tables.KeyMap{}
		all.marks[record.Partition] = known
	}
	all.mu.Unlock()
	before := len(known)
	if err := w.keyChecker.Check(w.ctx, record, known); err != nil {
		return err
	}
	return all.take((len(known) - before) * (markSize + len(record.Key)))
}

// checkOwner takes a row whose primary key the worker has. No other one may have had the key of its record.
func (all *versions) checkOwner(w *worker, recordKey string) error {
	all.mu.Lock()
	owner, isKnown := all.owners[recordKey]
	if !isKnown {
		all.owners[recordKey] = bytes.Clone(w.key)
	}
	all.mu.Unlock()
	switch {
	case !isKnown:
		return all.take(entrySize + len(recordKey) + len(w.key))
	case !bytes.Equal(owner, w.key):
		return w.source.Table.KeyNotUnique()
	}
	return nil
}
