package expr

// Batches of rows keep the state of an aggregate in this encoding, so it never changes: the count as a varint, the value, the number of
// distinct values, and each of them after its length. In a store, the distinct values have entries of their own, and only count here.
// The items of an aggregate that collects take the place of the distinct values.

import (
	"encoding/binary"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// Append appends the state's encoding.
func (s *State) Append(b []byte) []byte {
	b = binary.AppendUvarint(value.Append(binary.AppendUvarint(b, uint64(s.count)), s.value), uint64(len(s.seen)))
	if hasItems := len(s.seen) > 0 && !s.value.IsNull(); hasItems {
		return s.appendItems(b)
	}
	for key := range s.seen {
		b = append(binary.AppendUvarint(b, uint64(len(key))), key...)
	}
	return b
}

// readState calls see for each distinct value.
func readState(b []byte, see func(key []byte)) (count int64, v value.Value, rest []byte, err error) {
	number := func() uint64 {
		n, size := binary.Uvarint(b)
		if size <= 0 {
			b, err = nil, value.ErrCorrupt
			return 0
		}
		b = b[size:]
		return n
	}
	if count = int64(number()); err == nil {
		v, b, err = value.Decode(b)
	}
	for left := number(); left > 0 && err == nil; left-- {
		length := number()
		if length > uint64(len(b)) {
			return 0, v, nil, value.ErrCorrupt
		}
		see(b[:length])
		b = b[length:]
	}
	return count, v, b, err
}

// MergeEncoded is like Merge for the state that b begins with, and returns the rest of b.
func (e *Expr) MergeEncoded(s *State, b []byte) (rest []byte, grown int, err error) {
	if e.Collects() {
		return mergeEncodedItems(s, b, e.Collect)
	}
	count, v, rest, err := readState(b, func(key []byte) { grown += s.see(key) })
	if err != nil {
		return nil, grown, err
	}
	s.count += count
	more, err := e.combine(s, v)
	return rest, grown + more, err
}

// SkipState returns what follows the state that b begins with.
func SkipState(b []byte) (rest []byte, err error) {
	_, _, rest, err = readState(b, func([]byte) {})
	return rest, err
}

// TakeDistinct appends the encodings of the distinct values, and forgets them.
func (s *State) TakeDistinct(keys []string) []string {
	for key := range s.seen {
		keys = append(keys, key)
	}
	s.seen = nil
	return keys
}

// HasDistinct reports whether TakeDistinct would find a value.
func (s *State) HasDistinct() bool { return len(s.seen) > 0 }

// AddDistinct takes the encoding of a value, as TakeDistinct gives it.
func (s *State) AddDistinct(key []byte) { s.see(key) }

// CountDistinct counts a value that is kept elsewhere.
func (s *State) CountDistinct() { s.count++ }
