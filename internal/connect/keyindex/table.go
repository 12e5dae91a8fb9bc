package keyindex

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// Hash stands for a key.
type Hash [16]byte

// HashOf uses a cryptographic hash, since producers choose the keys, and a collision would delete another key's row.
func HashOf(key []byte) Hash {
	sum := sha256.Sum256(key)
	return Hash(sum[:len(Hash{})])
}

// Entry says where a key's row is.
type Entry struct {
	Key       Hash
	File      uint64 // 0 if the key is unknown
	Row       int64
	Partition int32 // of the row's record
}

// Sort puts entries into the order that Lookup and Put need.
func Sort(entries []Entry) {
	slices.SortFunc(entries, func(a, b Entry) int { return bytes.Compare(a.Key[:], b.Key[:]) })
}

// Table is the part of an index that belongs to one topic. Its prefix alone is the key of its note.
type Table struct {
	index  *Index
	prefix [8]byte
	bytes  atomic.Int64
}

// Table returns the part for a topic.
func (x *Index) Table(topic string) *Table {
	prefix := prefixOf(topic)
	t, _ := x.tables.LoadOrStore(prefix, &Table{index: x, prefix: prefix})
	return t.(*Table)
}

func prefixOf(topic string) [8]byte {
	hash := HashOf([]byte(topic))
	return [8]byte(hash[:])
}

func (t *Table) key(buffer []byte, hash *Hash) []byte {
	return append(append(buffer[:0], t.prefix[:]...), hash[:]...)
}

func (t *Table) end() []byte {
	return append(t.prefix[:], bytes.Repeat([]byte{0xff}, len(Hash{})+1)...)
}

// Note returns what SetNote has stored, or nil.
func (t *Table) Note(ctx context.Context) ([]byte, error) {
	var note []byte
	err := t.index.do(ctx, func() error {
		stored, closer, err := t.index.db.Get(t.prefix[:])
		if errors.Is(err, pebble.ErrNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		note = bytes.Clone(stored)
		return closer.Close()
	})
	if err != nil {
		return nil, err
	}
	return note, nil
}

// SetNote stores the caller's description of what the entries cover.
func (t *Table) SetNote(ctx context.Context, note []byte) error {
	return t.index.do(ctx, func() error {
		t.index.isDirty = true
		return t.index.db.Set(t.prefix[:], note, pebble.NoSync)
	})
}

// Clear removes the note and all entries.
func (t *Table) Clear(ctx context.Context) error { return t.index.do(ctx, t.clear) }

// clear leaves it to a compaction in the background to free the space.
func (t *Table) clear() error {
	t.index.isDirty = true
	return t.index.db.DeleteRange(t.prefix[:], t.end(), pebble.NoSync)
}

// KeepOnly removes the parts of all other topics.
func (x *Index) KeepOnly(ctx context.Context, topics []string) error {
	kept := map[[8]byte]bool{}
	for _, topic := range topics {
		kept[prefixOf(topic)] = true
	}
	return x.do(ctx, func() error {
		stored, err := x.storedTables()
		for _, t := range stored {
			if err == nil && !kept[t.prefix] {
				x.tables.Delete(t.prefix)
				err = errors.Join(t.clear(), x.db.Compact(context.Background(), t.prefix[:], t.end(), false))
			}
		}
		return err
	})
}

func (x *Index) storedTables() (tables []*Table, _ error) {
	iterator, err := x.db.NewIter(nil)
	if err != nil {
		return nil, err
	}
	defer iterator.Close()
	for isValid := iterator.First(); isValid; {
		t := &Table{index: x, prefix: [8]byte(iterator.Key())}
		tables = append(tables, t)
		isValid = iterator.SeekGE(t.end())
	}
	return tables, iterator.Error()
}

// Lookup replaces each entry by the stored one for its key.
func (t *Table) Lookup(ctx context.Context, sorted []Entry) error {
	return t.iterate(ctx, func(iterator *pebble.Iterator) { t.lookup(iterator, sorted) })
}

func (t *Table) iterate(ctx context.Context, use func(*pebble.Iterator)) error {
	return t.index.do(ctx, func() error {
		iterator, err := t.index.db.NewIter(&pebble.IterOptions{LowerBound: t.prefix[:], UpperBound: t.end()})
		if err != nil {
			return err
		}
		defer iterator.Close()
		use(iterator)
		return iterator.Error()
	})
}

func (t *Table) lookup(iterator *pebble.Iterator, sorted []Entry) {
	var key []byte
	for i := 0; i < len(sorted) && iterator.Error() == nil; i++ {
		e := &sorted[i]
		key, e.File = t.key(key, &e.Key), 0
		if iterator.SeekGE(key) && bytes.Equal(iterator.Key(), key) {
			value := iterator.Value()
			row, size := binary.Uvarint(value[8:])
			partition, _ := binary.Varint(value[8+size:])
			e.File, e.Row, e.Partition = binary.LittleEndian.Uint64(value), int64(row), int32(partition)
		}
	}
}
