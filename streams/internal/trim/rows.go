package trim

import (
	"hash/maphash"
)

// maxKnownRows limits the set that recognizes repeated records.
const maxKnownRows = 1 << 18

// RowSet recognizes the rows that it has seen before, in limited memory. Of more than maxKnownRows, it remembers a random share,
// so each rewrite drops other repetitions.
type RowSet struct {
	seeds  [2]maphash.Seed
	share  uint64
	hashes map[[2]uint64]struct{}
}

// NewRowSet returns an empty set for about that many rows.
func NewRowSet(expected int64) RowSet {
	return RowSet{[2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}, uint64(1 + expected/maxKnownRows), map[[2]uint64]struct{}{}}
}

// Add reports whether a row may be new.
func (s RowSet) Add(key []byte, timestamp int64) bool {
	hash := [2]uint64{maphash.Bytes(s.seeds[0], key), maphash.Bytes(s.seeds[1], key) + uint64(timestamp)}
	if _, isKnown := s.hashes[hash]; isKnown {
		return false
	}
	if (hash[0]+hash[1])%s.share == 0 && len(s.hashes) < maxKnownRows {
		s.hashes[hash] = struct{}{}
	}
	return true
}
