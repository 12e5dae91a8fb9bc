package storage

// Retention needs to know whether all records of a segment are older than some time. The simple way is to take the
// largest timestamp from the headers of its batches, as the index does. But nodes of format 3 and earlier stored
// compressed batches unread, and several producers write a time there that is years too early, or -1. Such batches
// also reach new segments, through replication, links and restores, so no mark on a log can vouch for them.
//
// Reading every segment before it is deleted would double a node's I/O. Instead, the headers need a second witness. The
// usual one is the time when the file was last written. If that is too late, or far from the headers' time, as after a
// backfill or a copy of the files, the segment's records are read once, without the partition's mutex. Records that
// have no timestamp or cannot be read are as old as the last write.

import (
	"errors"
	"io"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

const (
	// agreementMs is how far a file's time may be from that of its headers, and still confirm it.
	agreementMs = 3_600_000
	// quickReadBytes is how much of a segment is read for a caller that must not be held up.
	quickReadBytes = 1 << 20
)

// recordTime is the largest timestamp of the records in the first size bytes of a segment.
type recordTime struct{ size, largest int64 }

// effort says how much work a caller allows for finding the age of a segment.
type effort int

const (
	quickly    effort = iota // reads little and decompresses nothing, so the caller may hold the partition's mutex
	thoroughly               // may read the whole segment, and wait for memory
)

// olderThan reports whether all records of a segment are known to be from before cutoff.
func (t *Timestamps) olderThan(s *segment, cutoff int64, e effort) (bool, error) {
	stated, err := t.largestOf(s)
	if err != nil || stated >= cutoff {
		return false, err
	}
	written, known := t.writtenAt(s)
	agrees := known && max(written-stated, stated-written) <= agreementMs
	switch {
	case agrees && written < cutoff:
		return true, nil
	case known && stated < 0 && written >= cutoff:
		return false, nil
	}
	largest, complete, err := t.readTime(s, written, e)
	if err != nil {
		return false, t.log.unreadable(s, err)
	}
	return complete && largest < cutoff, nil
}

// writtenAt returns the time of the last write to a segment, or the current time if that is not known.
func (t *Timestamps) writtenAt(s *segment) (ms int64, known bool) {
	if ms, known := s.modifiedMs(); known {
		return ms, true
	}
	return t.dir.runtime.Now().UnixMilli(), false
}

// readTime returns the largest timestamp of a segment's records. It reads only what earlier calls have not read.
// complete is false if that takes more effort.
func (t *Timestamps) readTime(s *segment, written int64, e effort) (largest int64, complete bool, err error) {
	read := recordTime{largest: record.NoTimestamp}
	if earlier := s.recordTime.Load(); earlier != nil {
		read = *earlier
	}
	size := s.size.Load()
	if read.size == size || e == quickly && size-read.size > quickReadBytes {
		return read.largest, read.size == size, nil
	}
	file, err := s.acquire()
	if err != nil {
		return 0, false, err
	}
	defer file.Release()
	err = t.extendTime(&read, file, size, written, e)
	if errors.Is(err, errCorruptLog) { // the scrubber reports damage, which must not stop retention
		read = recordTime{size, max(read.largest, written)}
	} else if err != nil {
		return 0, false, err
	}
	s.recordTime.Store(&read)
	return read.largest, read.size == size, nil
}

// extendTime adds the batches up to a position to read.
func (t *Timestamps) extendTime(read *recordTime, file vfs.File, size, written int64, e effort) error {
	w := newScanner(file, read.size, size)
	defer w.close()
	for t.log.usable() == nil {
		b, err := w.peek()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		if b.MayMisstateTime() {
			if e == quickly {
				return nil
			}
			if b, err = w.readBatch(b); err != nil {
				return err
			}
		}
		w.skip(b)
		*read = recordTime{w.position, max(read.largest, b.LargestTime(t.decompression(), written))}
	}
	return nil
}

// outlives reports whether all records of a segment are known to be past the age that a retention allows.
func (t *Timestamps) outlives(s *segment, limits Retention, nowMs int64, e effort) (bool, error) {
	cutoff := nowMs - limits.Ms
	if limits.Ms < 0 || limits.FromArrival && !t.arrivedBefore(s, cutoff) {
		return false, nil
	}
	return t.olderThan(s, cutoff, e)
}

// Outlives reports whether all records of the segment that holds an offset are known to be past the age that a retention allows.
func (t *Timestamps) Outlives(offset int64, limits Retention, nowMs int64) bool {
	list := t.log.list()
	old, err := t.outlives(list[max(findSegment(list, offset), 0)], limits, nowMs, quickly)
	return old && err == nil
}

// hidesTime reports whether a segment has a record from ms on, although its headers state an earlier time. A lookup
// cannot afford to read every segment. It reads those that state no time at all, and the newest one if that was written
// long after the time it states. Of the others, it knows what retention has found.
func (t *Timestamps) hidesTime(s *segment, stated, ms int64) (bool, error) {
	wouldFindNothing := stated < ms && t.log.endOf(s) == t.log.End()
	if s.size.Load() > 0 && (stated < 0 || wouldFindNothing) {
		written, _ := t.writtenAt(s)
		if written-stated > agreementMs && written >= ms-agreementMs {
			if _, _, err := t.readTime(s, written, thoroughly); err != nil {
				return false, err
			}
		}
	}
	read := s.recordTime.Load()
	return read != nil && read.largest > stated && read.largest >= ms, nil
}

// LargestTime is record.Batch.LargestTime with the log's limits for decompression.
func (t *Timestamps) LargestTime(b record.Batch, fallback int64) int64 {
	return b.LargestTime(t.decompression(), fallback)
}
