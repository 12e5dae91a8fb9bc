package scan

import (
	"hash/maphash"

	"github.com/gregorhq/gregor/internal/sql/tables"
)

// keyHashes is a tables.KeySet. With 128 bits, no two keys share a hash.
type keyHashes map[[2]uint64]struct{}

var secondSeed = maphash.MakeSeed()

func hashOf(key []byte) [2]uint64 {
	return [2]uint64{maphash.Bytes(keySeed, key), maphash.Bytes(secondSeed, key)}
}

func (h keyHashes) Add(key []byte)    { h[hashOf(key)] = struct{}{} }
func (h keyHashes) Remove(key []byte) { delete(h, hashOf(key)) }

func (h keyHashes) Has(key []byte) bool {
	_, has := h[hashOf(key)]
	return has
}

// repeats takes a record that has been decoded, of a table that SkipsSnapshots.
func (w *worker) repeats(record *tables.Record, given keyHashes) (bool, error) {
	const hashSize = 32 // with the room that a map keeps
	before := len(given)
	repeats, err := w.decoder.Repeats(w.ctx, record, given)
	if err != nil {
		return false, err
	}
	return repeats, w.memory.take(hashSize*(len(given)-before), "remembering the inserted keys of "+w.source.Table.Name)
}
