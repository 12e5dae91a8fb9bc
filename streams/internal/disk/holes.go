package disk

import (
	"math/rand/v2"

	"github.com/tidwall/btree"
)

// A deleted row leaves a tombstone, first among the uncommitted rows and then in Pebble, until a compaction removes it. Many
// stores are queues: they delete their first rows, and scan from the start again. So do a key's versions, and a session that
// grows. Each scan would pass all tombstones so far, and a backlog would take quadratic time.
//
// So a scan that has passed many tombstones between two rows notes that range as a hole, and later scans seek past it. Holes
// are only in memory, and cover only ranges without rows. Forgetting one costs one more pass over its tombstones.

// minHole is the number of tombstones that take about as long to pass as a seek.
const minHole = 16

// hole is a range of keys, from <= key < to, in which a table has no rows.
type hole struct{ from, to string }

func (h hole) size() int { return len(h.from) + len(h.to) + 64 }

// holes are those of one table. They do not overlap.
type holes struct {
	byEnd btree.Map[string, string] // to -> from
	bytes int
}

// snapshot returns holes that later changes do not affect.
func (s *holes) snapshot() *holes { return &holes{byEnd: *s.byEnd.Copy()} }

// next returns the hole that contains a key, or else the first one after it.
func (s *holes) next(key string) (h hole, found bool) {
	s.byEnd.Ascend(key, func(to, from string) bool {
		h, found = hole{from, to}, to > key
		return !found
	})
	return h, found
}

// add adds a hole, and merges it with those that it overlaps. It forgets arbitrary others to stay within maxBytes.
func (s *holes) add(h hole, maxBytes int) {
	for other, found := s.next(h.from); found && other.from <= h.to; other, found = s.next(h.from) {
		s.remove(other)
		h = hole{min(h.from, other.from), max(h.to, other.to)}
	}
	for s.byEnd.Len() > 0 && s.bytes+h.size() > maxBytes {
		to, from, _ := s.byEnd.GetAt(rand.IntN(s.byEnd.Len()))
		s.remove(hole{from, to})
	}
	s.insert(h)
}

// fill is called for each row that is set. It keeps only the part of a hole before the row, or else the rows that a queue
// appends would cut the hole at its end into many useless ones.
func (s *holes) fill(key []byte) {
	if s.byEnd.Len() == 0 {
		return
	}
	h, found := s.next(string(key))
	if !found || h.from > string(key) {
		return
	}
	s.remove(h)
	if h.from < string(key) {
		s.insert(hole{h.from, string(key)})
	}
}

func (s *holes) insert(h hole) {
	s.byEnd.Set(h.to, h.from)
	s.bytes += h.size()
}

func (s *holes) remove(h hole) {
	s.byEnd.Delete(h.to)
	s.bytes -= h.size()
}
