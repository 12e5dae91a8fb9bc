package scan

// A change event without a unique key takes back the row in its field before; see tables/flink_keys.go. The oldest of equal rows leaves
// first. An event can be read before the one that has added its row, if that is in another partition, so it waits until the end.

import (
	"bytes"
	"context"
	"sync"

	"github.com/gregorhq/gregor/internal/sql/tables"
)

// copySize is what a version takes in a list, beside its row.
const copySize = 128

// copies has the rows that are equal in their stored columns, or else the events that wait for such a row.
type copies struct {
	list    []version
	areOwed bool
}

// multiset has the rows of a source with a WholeRow.
type multiset struct {
	what  string
	mu    sync.Mutex
	byRow map[string]copies
}

// countedRows is like currentRows.
func (r *run) countedRows(ctx context.Context, of *reading, take func(*worker) error) error {
	all := &multiset{what: "finding the current rows of " + of.source.Table.Name, byRow: map[string]copies{}}
	if err := r.records(ctx, of, of.ranges, all.add); err != nil {
		return err
	}
	return r.parallel(ctx, of.source, 1, func(w *worker, _ int) error {
		for _, equal := range all.byRow { // any order
			if equal.areOwed && !of.source.Table.MayLackStart {
				if err := w.blame(tables.ErrUnmatched, equal.list[0].position); err != nil {
					return err
				}
			}
		}
		for key, equal := range all.byRow { // the rows have no order
			delete(all.byRow, key)
			if err := all.release(w, key, equal, take); err != nil {
				return err
			}
		}
		return nil
	})
}

func (all *multiset) release(w *worker, key string, equal copies, take func(*worker) error) error {
	_ = w.memory.take(-equal.size(key), all.what) // giving back never fails
	for i := 0; i < len(equal.list) && !equal.areOwed; i++ {
		if err := w.blame(w.takeVersion(&equal.list[i], take), equal.list[i].position); err != nil {
			return err
		}
	}
	return nil
}

func (c copies) size(key string) int {
	size := entrySize + len(key)
	for i := range c.list {
		size += copySize + len(c.list[i].row)
	}
	return size
}

func (all *multiset) add(w *worker, record *tables.Record) error {
	event, err := w.decode(record)
	if err != nil || event == tables.Nothing {
		return err
	}
	v := version{position: position{record.Partition, record.Offset}, isDeleted: event == tables.Deletion}
	if !v.isDeleted {
		v.row, v.doubts = bytes.Clone(w.pack(w.source.Slots)), w.decoder.Doubts()
	}
	if err := all.count(w, v); err != nil || !w.decoder.HasBefore() {
		return err
	}
	if _, err := w.decoder.DecodeBefore(w.ctx, record, w.env.Row); err != nil {
		return err
	}
	return all.count(w, version{position: v.position, isDeleted: true})
}

// count adds the worker's row, or takes it back.
func (all *multiset) count(w *worker, v version) error {
	w.key = w.source.AppendWholeRow(w.key[:0], w.env.Row)
	all.mu.Lock()
	defer all.mu.Unlock()
	equal, exists := all.byRow[string(w.key)]
	grown := copySize + len(v.row)
	switch mayRepeat := w.decoder.IsSnapshot() && w.source.PrimaryKey != nil; {
	case !exists:
		equal, grown = copies{[]version{v}, v.isDeleted}, grown+entrySize+len(w.key)
	case equal.areOwed != v.isDeleted:
		grown = -copySize - len(equal.list[0].row)
		equal.list[0], equal.list = version{}, equal.list[1:]
	case mayRepeat:
		return nil
	default:
		equal.list = append(equal.list, v)
	}
	if len(equal.list) == 0 {
		delete(all.byRow, string(w.key))
		grown -= entrySize + len(w.key)
	} else {
		all.byRow[string(w.key)] = equal
	}
	return w.memory.take(grown, all.what)
}
