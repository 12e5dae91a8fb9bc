package store

import "github.com/tidwall/btree"

// The size of a store in memory is estimated from a few rows, so that a write does not have to count.

const sampledRows = 32

// estimate returns the sum of size(i) for 0 <= i < rows.
func estimate(rows int, size func(i int) int) int64 {
	samples := min(rows, sampledRows)
	var sum int64
	for i := range samples {
		sum += int64(size(i * rows / samples))
	}
	return sum * int64(rows) / int64(max(samples, 1))
}

// Size returns about the bytes of the keys and values.
func (r *Rows) Size() int64 {
	return estimate(r.tree.Len(), func(i int) int {
		key, row, _ := r.tree.GetAt(i)
		return len(key) + len(row.Value)
	})
}

// SizeOf returns about the bytes of the keys and values of a store that this package keeps in memory, and 0 for any other.
func SizeOf(store any) int64 {
	switch s := store.(type) {
	case *memory:
		return s.rows.Size()
	case *lru:
		return s.rows.Size()
	case *Buffer:
		return s.Bytes()
	case *versioned:
		return s.size()
	case *window:
		return SizeOf(s.rows)
	case *session:
		return SizeOf(s.rows)
	case *spans:
		return s.size()
	}
	return 0
}

// timeBytes is the size of a timestamp.
const timeBytes = 8

func (s *spans) size() (size int64) {
	s.segments.Scan(func(_ int64, segment *btree.BTreeG[Span]) bool {
		size += estimate(segment.Len(), func(i int) int {
			row, _ := segment.GetAt(i)
			return len(row.Key) + 2*timeBytes + len(row.Value)
		})
		return true
	})
	return size
}

func (v *versioned) size() int64 {
	var sum, samples int64
	for key, versions := range v.keys { // any order
		sum += estimate(len(versions), func(i int) int { return len(key) + timeBytes + len(versions[i].Value) })
		if samples++; samples == sampledRows {
			break
		}
	}
	return sum * int64(len(v.keys)) / max(samples, 1)
}
