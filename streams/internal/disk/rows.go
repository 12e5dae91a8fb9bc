package disk

import (
	"bytes"
	"errors"
	"iter"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/gregorhq/gregor/streams/internal/store"
)

// table contains the rows of one store, ordered by key. It implements store.KeyValue.
type table struct {
	disk          *database
	prefix        []byte
	dirty         store.Rows  // uncommitted rows; a nil value marks a deleted row
	recent        store.Rows  // most recently written rows, kept to speed up reads
	recentBytes   int         // at least their size
	deletedRanges [][2][]byte // ranges to delete before the dirty rows are written
	key           []byte      // buffer for fullKey
	deletedUntil  []byte      // the last argument of deleteBefore
	holes         holes
	sets          int64 // counts the calls of Put with a value

	// See size.go.
	batched   int64 // the bytes in the batch that is being filled
	unflushed []unflushedWrite
}

// fullKey returns key with the store's prefix prepended. The result is valid until the next call.
func (s *table) fullKey(key []byte) []byte {
	s.key = append(append(s.key[:0], s.prefix...), key...)
	return s.key
}

// Get implements store.KeyValue.
func (s *table) Get(key []byte) []byte {
	if s.disk.restoring != nil {
		check(s.disk.commitRestored(0))
	}
	if v, ok := s.dirty.Get(key); ok {
		return v
	}
	if v, ok := s.recent.Get(key); ok || s.disk.empty {
		return v
	}
	v, err := s.disk.reader.get(s.disk.db, s.fullKey(key))
	check(err)
	return v
}

// Put implements store.KeyValue.
func (s *table) Put(key, value []byte) {
	if value != nil {
		s.sets++
		s.holes.fill(key)
	}
	if b := s.disk.restoring; b != nil {
		if value == nil {
			check(b.Delete(s.fullKey(key), nil))
		} else {
			check(b.Set(s.fullKey(key), value, nil))
		}
		s.batched += int64(len(key) + len(value))
		check(s.disk.commitRestored(restoreBatchBytes))
		return
	}
	s.disk.addDirty(set(&s.dirty, key, value))
}

// set sets a row, and returns by how many bytes the rows have grown.
func set(rows *store.Rows, key, value []byte) int {
	if old, replaced := rows.Set(key, value); replaced {
		return len(value) - len(old)
	}
	return len(key) + len(value) + 64
}

// writeTo adds uncommitted rows to a batch.
func (s *table) writeTo(b *pebble.Batch) (err error) {
	for _, d := range s.deletedRanges {
		err = errors.Join(err, b.DeleteRange(d[0], d[1], nil))
	}
	if len(s.deletedRanges) > 0 {
		s.recent, s.recentBytes = store.Rows{}, 0
	}
	s.deletedRanges = nil
	s.dirty.Current().Scan(func(key string, row *store.Row) bool {
		value := row.Value
		s.batched += int64(len(key) + len(value))
		k := append(append(s.key[:0], s.prefix...), key...)
		if s.key = k; value == nil {
			err = errors.Join(err, b.Delete(k, nil))
		} else {
			err = errors.Join(err, b.Set(k, value, nil))
		}
		return err == nil
	})
	s.keepRecent()
	return err
}

// keepRecent moves the rows that have just been written to s.recent. A few of them do not displace many, as far as the
// database's share allows, because a table that changes slowly is read all the more.
func (s *table) keepRecent() {
	written := s.dirty.Current()
	bytes := 0
	if written.Len() > 0 {
		bytes = s.disk.dirty
	}
	if 2*written.Len() >= s.recent.Current().Len() || s.recentBytes+bytes > s.disk.budget.dirtyShare() {
		s.recent, s.recentBytes, s.dirty = s.dirty, bytes, store.Rows{}
		return
	}
	written.Scan(func(key string, row *store.Row) bool {
		s.recentBytes += set(&s.recent, []byte(key), row.Value)
		return true
	})
	s.dirty = store.Rows{}
	if s.disk.iterators.Load() == 0 {
		s.recent.Index()
	}
}

// deleteBefore deletes the rows with key < to. Reads may still find these rows for a while, so the caller must not read this
// range, nor write to it again.
func (s *table) deleteBefore(to []byte) {
	from := s.deletedUntil // Pebble would split overlapping ranges into a quadratic number of fragments
	s.deletedUntil = to
	if b := s.disk.restoring; b != nil {
		check(b.DeleteRange(append(bytes.Clone(s.prefix), from...), append(bytes.Clone(s.prefix), to...), nil))
		return
	}
	var gone []string
	s.dirty.Current().Ascend(string(from), func(key string, _ *store.Row) bool {
		if key < string(to) {
			gone = append(gone, key)
		}
		return key < string(to)
	})
	for _, key := range gone {
		s.dirty.Delete(key)
	}
	s.deletedRanges = append(s.deletedRanges, [2][]byte{append(bytes.Clone(s.prefix), from...), append(bytes.Clone(s.prefix), to...)})
}

// Range implements store.KeyValue.
func (s *table) Range(from, to []byte, backwards bool) iter.Seq2[[]byte, []byte] {
	return func(yield func([]byte, []byte) bool) {
		w := s.iterate(s.dirty.Snapshot(), s.holes.snapshot(), from, to, backwards)
		defer w.close()
		var keys, values copier // apart, because the changelog holds the key of a deleted row until the commit
		for ; w.ok; w.next() {
			if !yield(keys.copy(w.key), values.copy(w.value)) {
				return
			}
		}
	}
}

// copier makes copies that share allocations. Its blocks grow, because many scans end after a row or two.
type copier struct{ block []byte }

const maxCopierBlock = 4 << 10

func (c *copier) copy(b []byte) []byte {
	if c.block == nil || len(b) > cap(c.block)-len(c.block) {
		c.block = make([]byte, 0, max(len(b), min(4*cap(c.block), maxCopierBlock)))
	}
	start := len(c.block)
	c.block = append(c.block, b...)
	return slices.Clip(c.block[start:])
}

// scan is like Range but does not copy keys or values. visit must not modify the store or retain its arguments.
func (s *table) scan(from, to []byte, backwards bool, visit func(key, value []byte) bool) {
	w := s.iterate(s.dirty.Current(), &s.holes, from, to, backwards)
	defer w.close()
	for w.ok && visit(w.key, w.value) {
		w.next()
	}
}

// Len implements store.KeyValue. It counts the rows one by one.
func (s *table) Len() (n int) {
	s.scan(nil, nil, false, func(_, _ []byte) bool {
		n++
		return true
	})
	return n
}
