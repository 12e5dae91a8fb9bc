package storage

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"unsafe"

	"github.com/gregorhq/gregor/internal/base/offheap"
)

// offsetMap maps keys to their latest offsets, using a fixed amount of memory. It stores 128 bits of each key's SHA-256
// instead of the key. A weaker hash would not do: if a producer could make two keys collide, compaction would delete
// one key's record as if the other key's record had superseded it.
type offsetMap struct {
	slots []offsetSlot
	count int
	free  func() // releases the memory of the slots
}

type offsetSlot struct {
	high, low uint64
	offset    int64 // the offset plus one, because 0 marks an empty slot
}

const offsetSlotSize = 24

// newOffsetMap returns a map with space for the given number of keys, or for as many as fit in maxBytes.
// The caller must call free when it is done with the map.
func newOffsetMap(keys int64, maxBytes int) (*offsetMap, error) {
	// Lookups are fastest while at most half of the slots are in use.
	maxSlots := int64(maxBytes / offsetSlotSize)
	size := int(max(min(2*min(keys, maxSlots), maxSlots), 16))
	bytes, free, err := offheap.Allocate(size * offsetSlotSize)
	if err != nil {
		return nil, fmt.Errorf("allocate offset map for compaction: %w", err)
	}
	return &offsetMap{slots: unsafe.Slice((*offsetSlot)(unsafe.Pointer(unsafe.SliceData(bytes))), size), free: free}, nil
}

// slot returns a key's slot, or the empty slot where the key belongs.
func (m *offsetMap) slot(key []byte) (s *offsetSlot, high, low uint64) {
	sum := sha256.Sum256(key)
	high, low = binary.BigEndian.Uint64(sum[:]), binary.BigEndian.Uint64(sum[8:])
	for i := high % uint64(len(m.slots)); ; i++ {
		if i == uint64(len(m.slots)) {
			i = 0
		}
		s = &m.slots[i]
		if s.offset == 0 || s.high == high && s.low == low {
			return s, high, low
		}
	}
}

// put sets a key's last offset. Callers add offsets in ascending order. put returns false if the key is new and the map
// is full.
func (m *offsetMap) put(key []byte, offset int64) bool {
	s, high, low := m.slot(key)
	if s.offset == 0 {
		if m.count*10 >= len(m.slots)*9 {
			return false
		}
		m.count++
	}
	*s = offsetSlot{high, low, offset + 1}
	return true
}

// latest returns the last offset of a key, or -1.
func (m *offsetMap) latest(key []byte) int64 {
	s, _, _ := m.slot(key)
	return s.offset - 1
}
