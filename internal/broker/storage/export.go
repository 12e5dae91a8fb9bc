package storage

import (
	"cmp"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// This file has what tiered storage and the backup need to know about a log.

// Segment describes the segment with the offsets [Base, End).
type Segment struct {
	Base, End, Size int64
	MaxTime         int64 // -1 if it has no timestamp
}

// Segments describes the log's segments. The last one is active.
func (l *Log) Segments() ([]Segment, error) {
	end, list := l.End(), l.list()
	all := make([]Segment, len(list))
	for i, s := range slices.Backward(list) {
		if !s.timesKnown.Load() {
			if _, err := l.timestamps.largestOf(s); err != nil {
				return nil, err
			}
		}
		all[i], end = Segment{s.base, max(end, s.base), s.size.Load(), s.maxTime.Load()}, s.base
	}
	return all, l.usable()
}

// Generation returns a number that changes whenever segments are truncated, compacted or deleted.
func (l *Log) Generation() uint64 {
	l.mu.Lock() // a new list of segments is visible before its generation
	defer l.mu.Unlock()
	return l.generation.Load()
}

// AcceptGaps tells a log that was copied from a compacted one that its gaps are no damage, and moves its end to an offset
// if the last batches are missing. The caller must hold the partition's mutex.
func (l *Log) AcceptGaps(end, nowMs int64) error {
	err := l.rewriter.markCompacted(end)
	if err == nil && l.End() < end {
		if err = l.roll(end, nowMs); err == nil {
			l.publish(l.active(), 0, end)
		}
	}
	return err
}

// AppendChecked is like Read with atLeastOne, but appends the batches to a buffer, and checks their CRCs. It also returns
// the offset at which the next read starts. A damaged batch is handled as by VerifyBatch.
func (l *Log) AppendChecked(to []byte, from int64, maxBytes int, limit int64) (_ []byte, next int64, err error) {
	r, err := l.Read(from, maxBytes, limit, true)
	if err != nil || r.File == nil {
		return to, min(limit, l.End()), err
	}
	defer r.Release()
	all := slices.Grow(to, r.Size)[:len(to)+r.Size]
	if n, _ := r.ReadAt(all[len(to):], 0); n < r.Size {
		return to, from, kafka.KafkaStorageError
	}
	at := r.FirstOffset
	if record.Split(all[len(to):], func(b record.Batch) error {
		if !plausible(b) || b.BaseOffset() < at || b.LastOffset() >= r.NextOffset || b.CRC() != b.ComputeCRC() {
			return errCorruptLog
		}
		at = b.LastOffset() + 1
		return nil
	}) != nil {
		return to, from, cmp.Or(l.VerifyBatch(max(at, from)), error(kafka.KafkaStorageError))
	}
	return all, r.NextOffset, nil
}

// ProducersAt returns a function that encodes the producers' state at a committed offset, for StartAt. The caller must
// hold the partition's mutex, but not while it calls the function, which may read a whole segment.
func (l *Log) ProducersAt(offset int64) func() ([]byte, error) { return l.snapshots.stateAt(offset) }
