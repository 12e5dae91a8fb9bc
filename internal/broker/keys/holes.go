package keys

// A history is whole only if the log has all of its records. What compaction, a restore or a repair has removed must be known
// to every replica and every copy, including those that are made later. So nothing is carried along: each index finds the holes
// in the batches themselves, and marks the last offset of each with an entry, which is stored and truncated like any other.
//
// An erasure leaves no hole, because it removes whole histories. It keeps each batch's range of offsets, and marks the batches
// that it empties. A batch that has lost only some of its records counts if it has a delete horizon, which only compaction sets.

import (
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// The keys of the entries for a hole, and in addition for one that the log declares to be a loss.
var (
	holeKey kafka.KeyHash = [...]byte{15: 2}
	lossKey kafka.KeyHash = [...]byte{15: 3}
)

// HoleBefore returns the entry for a hole that ends before an offset.
func HoleBefore(end int64) Entry { return Entry{Key: holeKey, value: uint64(end-1) << flagBits} }

// LacksRecords reports whether something other than an erasure has removed records from a batch, or the batch stands for a hole.
func LacksRecords(b record.Batch) bool {
	_, compacted := b.DeleteHorizon()
	if b.Count() == 0 {
		return !b.Erased()
	}
	return compacted && b.Count() <= b.LastOffsetDelta()
}

// AppendHoles appends the entries for the records that a batch lacks.
func AppendHoles(entries []Entry, b record.Batch) []Entry {
	if LacksRecords(b) {
		entries = append(entries, HoleBefore(b.LastOffset()+1))
	}
	if b.Skips() {
		entries = append(entries, Entry{Key: lossKey, value: uint64(b.LastOffset()) << flagBits})
	}
	return entries
}

// Holes returns where the last hole ends, and the last loss. Each is 0 if there is none.
func (x *Index) Holes() (holeEnd, lossEnd int64, err error) {
	if holeEnd, err = x.endOfLast(holeKey, &x.lastHole); err != nil || holeEnd == 0 {
		return 0, 0, err
	}
	lossEnd, err = x.endOfLast(lossKey, &x.lastLoss)
	return holeEnd, lossEnd, err
}

// endOfLast remembers its search, so that not every read by key searches all files once more.
func (x *Index) endOfLast(key kafka.KeyHash, remembered *atomic.Pointer[Hint]) (int64, error) {
	var hint Hint
	if last := remembered.Load(); last != nil {
		hint = *last
	}
	seen := x.State()
	e, found, err := x.Last(key, seen.First, seen.Next, hint)
	if err != nil {
		return 0, err
	}
	if seen != hint.seen {
		remembered.Store(&Hint{seen, e, found})
	}
	if !found {
		return 0, nil
	}
	return e.Offset() + 1, nil
}
