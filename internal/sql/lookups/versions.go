package lookups

// A table's versions are not in the order of their times, and so a task reads all of them before the records that may need them. In a
// backlog, they can then be years ahead of those records. So only the watermark of the records makes a version expire, and each has its
// own key in the changelog. A key's old versions go when it gets a new one.
//
//	'v' key, the complement of the time → a flag for a row, and the row
//	'f' key                             → the time of its first version, if earlier ones have gone

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/gregorhq/gregor/internal/sql/blocks"
)

const versionSpace, floorSpace = 'v', 'f'

// ErrForgotten means that a key's version for a time has expired.
var ErrForgotten = errors.New("the version has expired")

// Versions keeps the history of a table in one task. Times are not negative. It is not safe for concurrent use.
type Versions struct {
	Store blocks.Store
	// Watermark is the time from which all versions are kept. It never goes back, not even after a restart.
	Watermark int64
}

func versionKey(key []byte, ms int64) []byte {
	return binary.BigEndian.AppendUint64(blocks.AppendText([]byte{versionSpace}, key), ^uint64(ms))
}

func floorKey(key []byte) []byte { return append([]byte{floorSpace}, key...) }

func (v *Versions) floorOf(key []byte) int64 {
	stored, _ := v.Store.Get(floorKey(key))
	ms, _ := binary.Varint(stored)
	return ms
}

// Put sets the row that a key has from a time on, which is nil after a deletion.
func (v *Versions) Put(key []byte, ms int64, row []byte) {
	floor := v.floorOf(key)
	if ms < floor {
		return
	}
	entry := []byte{0}
	if row != nil {
		entry = append([]byte{1}, row...)
	}
	v.Store.Put(versionKey(key, ms), entry)
	if v.Watermark <= floor {
		return
	}
	var names [][]byte
	for name := range v.Store.Range(versionKey(key, v.Watermark), versionKey(key, floor)) {
		names = append(names, bytes.Clone(name))
	}
	if len(names) < 2 {
		return
	}
	kept := names[0]
	v.Store.Put(floorKey(key), binary.AppendVarint(nil, int64(^binary.BigEndian.Uint64(kept[len(kept)-8:]))))
	for _, name := range names[1:] {
		v.Store.Delete(name)
	}
}

// At returns the row that a key had at a time, or nil.
func (v *Versions) At(key []byte, ms int64) ([]byte, error) {
	for _, entry := range v.Store.Range(versionKey(key, ms), versionKey(key, 0)) {
		if len(entry) > 1 {
			return entry[1:], nil
		}
		return nil, nil
	}
	if ms < v.floorOf(key) {
		return nil, ErrForgotten
	}
	return nil, nil
}
