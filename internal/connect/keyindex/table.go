package keyindex

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"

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
}

// Table returns the part for a topic.
func (x *Index) Table(topic string) *Table {
	hash := HashOf([]byte(topic))
	return &Table{index: x, prefix: [8]byte(hash[:])}
}

func (t *Table) key(buffer []byte, hash *Hash) []byte {
	return append(append(buffer[:0], t.prefix[:]...), hash[:]...)
}

func (t *Table) end() []byte {
	return append(t.prefix[:], bytes.Repeat([]byte{0xff}, len(Hash{})+1)...)
}

// Note returns what SetNote has stored, or nil.
func (t *Table) Note(context.Context) ([]byte, error) {
	note, closer, err := t.index.db.Get(t.prefix[:])
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer closer.Close()
	return bytes.Clone(note), nil
}

// SetNote stores the caller's description of what the entries cover.
func (t *Table) SetNote(_ context.Context, note []byte) error {
	return t.index.db.Set(t.prefix[:], note, pebble.NoSync)
}

// Clear removes the note and all entries.
func (t *Table) Clear(context.Context) error {
	return t.index.db.DeleteRange(t.prefix[:], t.end(), pebble.NoSync)
}

// Lookup replaces each entry by the stored one for its key.
func (t *Table) Lookup(_ context.Context, sorted []Entry) error {
	iterator, err := t.index.db.NewIter(&pebble.IterOptions{LowerBound: t.prefix[:], UpperBound: t.end()})
	if err != nil {
		return err
	}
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
	return iterator.Close()
}

// Put stores entries. One without a file removes its key.
func (t *Table) Put(_ context.Context, sorted []Entry) error {
	batch := t.index.db.NewBatch()
	defer batch.Close()
	var key, value []byte
	for i := range sorted {
		e := &sorted[i]
		key = t.key(key, &e.Key)
		value = binary.LittleEndian.AppendUint64(value[:0], e.File)
		value = binary.AppendUvarint(value, uint64(e.Row))
		value = binary.AppendVarint(value, int64(e.Partition))
		var err error
		if e.File == 0 {
			err = batch.Delete(key, nil)
		} else {
			err = batch.Set(key, value, nil)
		}
		if err != nil {
			return err
		}
	}
	return batch.Commit(pebble.NoSync)
}
