package storage

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"unsafe"

	"github.com/gregorhq/gregor/internal/base/offheap"
)

// offsetMap maps keys to their latest offsets, using a limited amount of memory. It stores 128 bits of each key's SHA-256
// instead of the key. A weaker hash would not do: if a producer could make two keys collide, compaction would delete
// one key's record as if the other key's record had superseded it.
//
// The number of distinct keys is not known in advance, and even a few would touch all pages of a large table. So the map
// reserves its memory at once, but begins with a small table, and doubles it in place.
type offsetMap struct {
	slots    []offsetSlot // the capacity is the reserved memory
	count    int
	maxCount int
	free     func() // releases the memory of the slots
}

type offsetSlot struct {
	high, low uint64
	offset    int64 // the offset plus one, because 0 marks an empty slot; negative until grow has moved the key
}

const (
	offsetSlotSize   = 24
	minOffsetSlots   = 16
	firstOffsetSlots = 1 << 20 / offsetSlotSize
)

// newOffsetMap returns a map with space for the given number of keys, or for as many as fit in a fraction of maxBytes.
// The caller must call free when it is done with the map.
func newOffsetMap(keys, maxBytes int64, loadFactor float64) (*offsetMap, error) {
	// Lookups are fastest while at most half of the slots are in use.
	wanted := float64(max(keys, 0)) * 2 / loadFactor
	size := max(int(min(wanted, float64(maxBytes/offsetSlotSize))), minOffsetSlots)
	bytes, free, err := offheap.Allocate(size * offsetSlotSize)
	if err != nil {
		return nil, fmt.Errorf("allocate %d bytes of log.cleaner.dedupe.buffer.size: %w", size*offsetSlotSize, err)
	}
	slots := unsafe.Slice((*offsetSlot)(unsafe.Pointer(unsafe.SliceData(bytes))), size)
	maxCount := min(max(int(float64(size)*loadFactor), 1), size-1) // a search needs an empty slot to end at
	return &offsetMap{slots: slots[:min(size, firstOffsetSlots)], maxCount: maxCount, free: free}, nil
}

// slot returns a key's slot, or the empty slot where the key belongs.
func (m *offsetMap) slot(key []byte) (s *offsetSlot, high, low uint64) {
	sum := sha256.Sum256(key)
	high, low = binary.BigEndian.Uint64(sum[:]), binary.BigEndian.Uint64(sum[8:])
	return m.probe(high, low), high, low
}

// probe is like slot for a hash. A slot whose key has yet to move counts as empty.
func (m *offsetMap) probe(high, low uint64) *offsetSlot {
	for i := high % uint64(len(m.slots)); ; i++ {
		if i == uint64(len(m.slots)) {
			i = 0
		}
		if s := &m.slots[i]; s.offset <= 0 || s.high == high && s.low == low {
			return s
		}
	}
}

// put sets a key's last offset. Callers add offsets in ascending order. put returns false if the key is new and the map
// is full.
func (m *offsetMap) put(key []byte, offset int64) bool {
	s, high, low := m.slot(key)
	if s.offset == 0 {
		if m.count == m.maxCount {
			return false
		}
		m.count++
	}
	*s = offsetSlot{high, low, offset + 1}
	if crowded := m.count > len(m.slots)/4*3; crowded && len(m.slots) < cap(m.slots) {
		m.grow()
	}
	return true
}

// grow doubles the table. A key that has moved stays where it is, and a search for it passes only such keys.
func (m *offsetMap) grow() {
	old := m.slots
	m.slots = old[:min(2*len(old), cap(old))]
	for i := range old {
		old[i].offset = -old[i].offset
	}
	for i := range old {
		for s := &old[i]; s.offset < 0; {
			to := m.probe(s.high, s.low)
			s.offset = -s.offset
			*s, *to = *to, *s
		}
	}
}

// latest returns the last offset of a key, or -1.
func (m *offsetMap) latest(key []byte) int64 {
	s, _, _ := m.slot(key)
	return s.offset - 1
}
