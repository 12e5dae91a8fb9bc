package storage

import "sync/atomic"

// ring caches the positions of the most recent batches in the active segment, so that readers near the end of the log
// can locate a batch without consulting the index or reading the file. The writer adds entries and readers search them
// without locks. After a search, the reader checks whether the writer has overwritten the entries it used, and falls
// back to the index if so.
type ring struct {
	added atomic.Int64 // batches added so far; batch n is in slots[n%len(slots)]
	slots []ringSlot
}

type ringSlot struct {
	base, last, position atomic.Int64
}

const (
	minRingSize = 16
	maxRingSize = 1024
)

func newRing(size int) *ring { return &ring{slots: make([]ringSlot, size)} }

// add adds a batch and returns the ring to use from now on: r, or a larger copy if r is full and below maxRingSize.
func (r *ring) add(base, last, position int64) *ring {
	n := r.added.Load()
	size := int64(len(r.slots))
	if n == size && size < maxRingSize {
		larger := newRing(int(size) * 4)
		for i := range r.slots {
			larger.slots[i].set(r.slots[i].base.Load(), r.slots[i].last.Load(), r.slots[i].position.Load())
		}
		larger.added.Store(n)
		return larger.add(base, last, position)
	}
	r.slots[n%size].set(base, last, position)
	r.added.Store(n + 1)
	return r
}

func (s *ringSlot) set(base, last, position int64) {
	s.base.Store(base)
	s.last.Store(last)
	s.position.Store(position)
}

// window returns the range [low, high) of batch numbers that a reader may use. It excludes the oldest quarter, which
// the writer may be about to overwrite.
func (r *ring) window() (low, high int64) {
	high = r.added.Load()
	size := int64(len(r.slots))
	if high < size {
		return 0, high
	}
	return high - size + size/4, high
}

// intact reports whether the entries numbered low and above are still in the ring.
func (r *ring) intact(low int64) bool { return r.added.Load()-int64(len(r.slots)) < low }

// batchStart is where a batch begins. At the end of a segment, position is the segment's size and base is the lowest
// offset that the next batch can have.
type batchStart struct {
	position int64
	base     int64
}

// findBatch returns the first batch whose last offset is at or above the given offset. ok is false if the ring does not
// reach back far enough, or has no such batch.
func (r *ring) findBatch(offset int64) (s batchStart, ok bool) {
	low, high := r.window()
	first, end := low, high
	for low < high {
		mid := (low + high) / 2
		if r.slots[mid%int64(len(r.slots))].last.Load() >= offset {
			high = mid
		} else {
			low = mid + 1
		}
	}
	if low == end {
		return batchStart{}, false
	}
	slot := &r.slots[low%int64(len(r.slots))]
	s = batchStart{slot.position.Load(), slot.base.Load()}
	// An earlier batch outside the window might contain the offset, unless this batch is the first in the segment.
	if low == first && s.position != 0 && s.base > offset {
		return batchStart{}, false
	}
	return s, r.intact(first)
}

// lastBatchAt returns the last batch that starts at or before the given position.
func (r *ring) lastBatchAt(position int64) (s batchStart, ok bool) {
	low, high := r.window()
	first := low
	for low < high {
		mid := (low + high) / 2
		if r.slots[mid%int64(len(r.slots))].position.Load() > position {
			high = mid
		} else {
			low = mid + 1
		}
	}
	if low == first {
		return batchStart{}, false
	}
	slot := &r.slots[(low-1)%int64(len(r.slots))]
	s = batchStart{slot.position.Load(), slot.base.Load()}
	return s, r.intact(first)
}
