package delay

import (
	"cmp"
	"math"
	"slices"
)

// key orders delayed records: by due time, and then by offset.
type key struct{ due, offset int64 }

// firstKey sorts before the keys of all records, and lastKey sorts after them.
var firstKey, lastKey = key{}, key{math.MaxInt64, math.MaxInt64}

func (k key) after(other key) bool {
	return k.due > other.due || k.due == other.due && k.offset > other.offset
}

// entry is a pending record.
type entry struct {
	key
	position, size uint32 // within the record's batch
	crc            uint32 // the record's own checksum, because it is read without the rest of its batch
}

// entryBytes is the memory for an entry, including the unused capacity of a growing queue.
const entryBytes = 40

// queue is a binary min-heap. It does not use container/heap, which would allocate for each entry.
type queue []entry

func (q *queue) push(e entry) {
	h := append(*q, e)
	for i := len(h) - 1; i > 0 && h[(i-1)/2].after(h[i].key); i = (i - 1) / 2 {
		h[i], h[(i-1)/2] = h[(i-1)/2], h[i]
	}
	*q = h
}

func (q *queue) pop() entry {
	h := *q
	first := h[0]
	h[0] = h[len(h)-1]
	*q = h[:len(h)-1]
	q.sink(0)
	return first
}

func (q queue) sink(i int) {
	for child := 2*i + 1; child < len(q); i, child = child, 2*child+1 {
		if child+1 < len(q) && q[child].after(q[child+1].key) {
			child++
		}
		if !q[i].after(q[child].key) {
			return
		}
		q[i], q[child] = q[child], q[i]
	}
}

// trim removes about the last quarter of the queue, which must have at least two entries. It returns the highest
// remaining key, and the lowest offset that it removed. It chooses the cutoff key from a sample, because sorting a
// large queue would delay the release of records that are due.
func (q *queue) trim() (last key, lowest int64) {
	h := *q
	sample := make([]key, min(len(h), 64))
	for i := range sample {
		sample[i] = h[i*len(h)/len(sample)].key
	}
	slices.SortFunc(sample, func(a, b key) int {
		return cmp.Or(cmp.Compare(a.due, b.due), cmp.Compare(a.offset, b.offset))
	})
	last, lowest = sample[len(sample)*3/4-1], math.MaxInt64
	h = slices.DeleteFunc(h, func(e entry) bool {
		if e.after(last) {
			lowest = min(lowest, e.offset)
		}
		return e.after(last)
	})
	for i := len(h)/2 - 1; i >= 0; i-- {
		h.sink(i)
	}
	*q = h
	return last, lowest
}

// shrink frees the unused memory of a queue that is less than half full.
func (q *queue) shrink() {
	if len(*q) < cap(*q)/2 {
		*q = append(queue(nil), *q...)
	}
}
