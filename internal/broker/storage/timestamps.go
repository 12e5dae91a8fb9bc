package storage

import (
	"errors"
	"io"
	"slices"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// TimestampOffset is the result of a lookup by timestamp.
type TimestampOffset struct {
	Offset      int64
	Timestamp   int64
	LeaderEpoch int32
}

// Timestamps searches a log by time, and finds the age of its segments (old_format_age.go). What it learns stays with each segment.
// Its methods need no lock.
type Timestamps struct {
	dir *Directory
	log segmentSource
}

var errFound = errors.New("found")

// OffsetForTimestamp returns the first record whose timestamp is at least ms. It ignores records with offsets at or
// above limit.
func (t *Timestamps) OffsetForTimestamp(ms, limit int64) (found TimestampOffset, ok bool, err error) {
	if err := t.log.usable(); err != nil {
		return found, false, err
	}
	for {
		list := t.log.list()
		limit := min(limit, t.log.End())
		start := t.log.LogStart()
		var failed error
		var at *segment
		for _, s := range list {
			at = s
			if s.base >= limit {
				break
			}
			found, ok, failed = t.searchTime(s, ms, start, limit)
			if failed != nil || ok {
				break
			}
		}
		if failed == nil {
			return found, ok, nil
		}
		if slices.Equal(t.log.list(), list) {
			return found, false, t.log.unreadable(at, failed)
		}
	}
}

func (t *Timestamps) searchTime(s *segment, ms, start, limit int64) (found TimestampOffset, ok bool, err error) {
	file, err := s.acquire()
	if err != nil {
		return found, false, err
	}
	defer file.Release()
	size := s.size.Load()
	largest, err := s.largestTime(file, size)
	if err != nil {
		return found, false, err
	}
	hidden, err := t.hidesTime(s, largest, ms)
	if err != nil || largest < ms && !hidden {
		return found, false, err
	}
	from, err := s.startFromIndex(file, size, func(e *indexEntry) bool { return e.maxTime < ms && !hidden })
	if err != nil {
		return found, false, err
	}
	w := newWalker(file, from, size)
	defer w.close()
	for {
		header, err := w.peek()
		if err == io.EOF {
			return found, false, nil
		}
		if err != nil {
			return found, false, err
		}
		if header.BaseOffset() >= limit {
			return found, false, nil
		}
		doubtful := header.MayMisstateTime() && (hidden || header.MaxTimestamp() < 0)
		if (header.MaxTimestamp() >= ms || doubtful) && header.LastOffset() >= start {
			b, err := w.readBatch(header)
			if err != nil {
				return found, false, err
			}
			found, ok, err = t.firstRecord(b, limit, func(r record.Record) bool { return r.Timestamp >= ms && r.Offset >= start })
			if err != nil || ok {
				return found, ok, err
			}
			header = b
		}
		w.skip(header)
	}
}

// undecodable reports whether an error means that a batch's records cannot be decoded even though its CRC is correct.
// Nodes of format 3 stored compressed batches without decoding them, so the fault lies with the producer, not the disk.
func undecodable(err error) bool {
	return errors.Is(err, record.ErrCorrupt) || errors.Is(err, record.ErrTooLarge)
}

// firstRecord returns the first record of a batch for which match returns true. It ignores records with offsets at or
// above limit. A batch that cannot be decoded counts as a single record.
func (t *Timestamps) firstRecord(b record.Batch, limit int64, match func(record.Record) bool) (found TimestampOffset, ok bool, err error) {
	err = b.Records(t.decompression(), func(r record.Record) error {
		if r.Offset < limit && match(r) {
			found, ok = TimestampOffset{r.Offset, r.Timestamp, b.LeaderEpoch()}, true
			return errFound
		}
		return nil
	})
	if undecodable(err) {
		r := record.Record{Offset: b.BaseOffset(), Timestamp: b.MaxTimestamp()}
		return TimestampOffset{r.Offset, r.Timestamp, b.LeaderEpoch()}, r.Offset < limit && match(r), nil
	}
	if err != nil && err != errFound {
		return found, false, err
	}
	return found, ok, nil
}

// decompression returns the limits for reading the records of compressed batches.
func (t *Timestamps) decompression() record.Decompression {
	return record.DecompressionFor(int(t.log.Options().MaxMessageBytes), t.dir.decompression)
}

// MaxTimestamp returns the record with the largest timestamp, or the first such record if there are several. It ignores
// records with offsets at or above limit.
func (t *Timestamps) MaxTimestamp(limit int64) (found TimestampOffset, ok bool, err error) {
	if err := t.log.usable(); err != nil {
		return found, false, err
	}
	limit = min(limit, t.log.End())
	largest := int64(record.NoTimestamp)
	list := t.log.list()
	for i, s := range list {
		if s.base >= limit {
			break
		}
		whole := i+1 < len(list) && list[i+1].base <= limit
		ms, err := t.largestTimeBelow(s, limit, whole)
		if err != nil && !slices.Equal(t.log.list(), list) {
			return t.MaxTimestamp(limit) // the segment was truncated, compacted or deleted during the lookup
		}
		if err != nil {
			return found, false, t.log.unreadable(s, err)
		}
		largest = max(largest, ms)
	}
	if largest == record.NoTimestamp {
		return found, false, nil
	}
	// A batch keeps its largest timestamp when that record is erased, so bisect for the largest that a record has.
	for low, ms := int64(0), largest; ; ms = low + (largest-low)/2 {
		switch next, exists, err := t.OffsetForTimestamp(ms, limit); {
		case err != nil || exists && next.Timestamp >= largest:
			return next, exists, err
		case exists:
			found, ok, low = next, true, next.Timestamp+1
		case ms == low:
			return found, ok, nil
		default:
			largest = ms - 1
		}
	}
}

// largestTimeBelow returns the largest timestamp among the segment's records with offsets below limit. Callers pass
// whole=true if they know that the entire segment is below limit.
func (t *Timestamps) largestTimeBelow(s *segment, limit int64, whole bool) (int64, error) {
	file, err := s.acquire()
	if err != nil {
		return -1, err
	}
	defer file.Release()
	size := s.size.Load()
	largest, start := int64(record.NoTimestamp), t.log.LogStart()
	if whole = whole || limit >= t.log.End(); whole && s.base >= start {
		return s.largestTime(file, size)
	}
	w := newWalker(file, 0, size)
	defer w.close()
	for {
		header, err := w.peek()
		if err == io.EOF || err == nil && header.BaseOffset() >= limit {
			return largest, nil
		}
		if err != nil {
			return -1, err
		}
		if header.MaxTimestamp() > largest && header.LastOffset() >= start {
			b, err := w.readBatch(header)
			if err != nil {
				return -1, err
			}
			if _, _, err := t.firstRecord(b, limit, func(r record.Record) bool {
				if r.Offset >= start {
					largest = max(largest, r.Timestamp)
				}
				return false
			}); err != nil {
				return -1, err
			}
			header = b
		}
		w.skip(header)
	}
}

func (t *Timestamps) largestOf(s *segment) (int64, error) {
	file, err := s.acquire()
	if err != nil {
		return -1, t.log.unreadable(s, err)
	}
	defer file.Release()
	ms, err := s.largestTime(file, s.size.Load())
	if err != nil {
		return -1, t.log.unreadable(s, err)
	}
	return ms, nil
}

// firstOf returns the largest timestamp in a sealed segment's first batch, or -1 if there is none.
func (t *Timestamps) firstOf(s *segment) (int64, error) {
	file, err := s.acquire()
	if err != nil {
		return -1, t.log.unreadable(s, err)
	}
	defer file.Release()
	w := newWalker(file, 0, s.size.Load())
	defer w.close()
	b, err := s.nextBatch(&w)
	switch {
	case errors.Is(err, io.EOF): // compaction has removed all batches
		return -1, nil
	case err != nil:
		return -1, t.log.unreadable(s, err)
	}
	return b.MaxTimestamp(), nil
}

// FindRecord returns the first record in some batches for which match returns true. It may ignore batches whose timestamps
// are all below ms, and offsets from limit on.
func (t *Timestamps) FindRecord(batches []byte, ms, limit int64, match func(record.Record) bool) (found TimestampOffset, ok bool, err error) {
	err = record.Split(batches, func(b record.Batch) (err error) {
		if !ok && (b.MaxTimestamp() >= ms || b.MayMisstateTime()) {
			found, ok, err = t.firstRecord(b, limit, match)
		}
		return err
	})
	return found, ok, err
}

// largestTime returns the largest timestamp in a segment. If it is not cached yet, largestTime computes it from the
// last index entry and the few batches that follow.
func (s *segment) largestTime(file vfs.File, size int64) (int64, error) {
	if s.timesKnown.Load() {
		return s.maxTime.Load(), nil
	}
	x, err := s.loadIndex(file, size)
	if err != nil {
		return -1, err
	}
	if n := x.len(); n > 0 {
		// The entry may be stale, so verify it against the log.
		e := x.at(n - 1)
		at, err := lastOffsetAt(file, int64(e.position), size)
		if err != nil && !errors.Is(err, errCorruptLog) {
			return -1, err
		}
		if err != nil || at != s.base+int64(e.last) {
			if x, err = s.rebuildIndex(file, size); err != nil {
				return -1, err
			}
		}
	}
	largest, last, from := int64(record.NoTimestamp), s.base, int64(0)
	if n := x.len(); n > 0 {
		e := x.at(n - 1)
		largest, last, from = e.maxTime, s.base+int64(e.maxLast), int64(e.position)
	}
	w := newWalker(file, from, size)
	defer w.close()
	for {
		b, err := w.peek()
		if err == io.EOF {
			s.maxTime.Store(largest)
			s.maxLast.Store(last)
			s.timesKnown.Store(true)
			return largest, nil
		}
		if err != nil {
			return -1, err
		}
		if b.MaxTimestamp() > largest {
			largest, last = b.MaxTimestamp(), b.LastOffset()
		}
		w.skip(b)
	}
}
