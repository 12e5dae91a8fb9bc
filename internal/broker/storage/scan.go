package storage

import (
	"errors"
	"fmt"
	"io"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// scan reads and checks a segment's batches, starting at the given position. Batches at or after producersFrom are also
// applied to the producer state. It returns the offset after the last valid batch.
func (r *recovery) scan(s *segment, file vfs.File, position, end, producersFrom int64) (int64, error) {
	l := r.log
	w := newScanner(file, position, s.size.Load())
	defer w.close()
	interval := l.Options().IndexIntervalBytes
	skip := s.index.Load().len() > 0 && position > 0 // the first batch already has an index entry
	settled := l.dir.identity.cleanStart && !r.rescan
	for {
		if err := r.stopped(); err != nil {
			return end, err
		}
		b, reason, err := r.checkNext(&w, s, end)
		if err == io.EOF {
			l.size.Add(w.position)
			return end, nil
		}
		if err != nil {
			return end, err
		}
		if reason != "" {
			return end, r.invalidBatch(s, file, w.position, end, reason)
		}
		if !settled && b.LastOffset() >= r.durable {
			if err := r.settle(file, w.position, w.size); err != nil {
				return end, err
			}
			settled, w.filled = true, 0 // only what is read from now on counts
			continue
		}
		r.report.BatchesScanned++
		if epoch := b.LeaderEpoch(); epoch > l.LatestEpoch() {
			l.epochs.begin(epoch, b.BaseOffset())
		}
		if b.BaseOffset() >= producersFrom {
			if ended, ok := l.producers.replay(b); ok {
				if err := l.writeAborted(s, []endedTransaction{ended}); err != nil {
					return end, err
				}
			}
		}
		if skip {
			s.sinceIndex, skip = 0, false
		}
		s.indexBatch(b, w.position, int64(len(b)), interval)
		end = b.LastOffset() + 1
		w.skip(b)
	}
}

// settle makes sure that the next sync covers a segment's bytes between two positions.
func (r *recovery) settle(file vfs.File, from, to int64) error {
	repaired, err := vfs.SettleRange(file, from, to)
	if repaired && err == nil {
		r.log.dir.logger.Warn("rewrote records that the disk had failed to store; check the disk", "file", file.Name())
	}
	return err
}

// trimAborted removes a segment's aborted transactions above the recovery point. scan writes them again.
func (r *recovery) trimAborted(s *segment) error {
	file, err := s.acquireAborted()
	if err != nil {
		return err
	}
	defer file.Release()
	file.DiscardErrors()
	return s.trimAborted(r.durable, &r.log.dir.health)
}

// checkNext reads and checks one batch. If the batch is invalid, reason says why.
func (r *recovery) checkNext(w *walker, s *segment, end int64) (b record.Batch, reason string, err error) {
	header, err := w.peek()
	if errors.Is(err, errCorruptLog) {
		return nil, "not a record batch", nil
	}
	if err != nil {
		return nil, "", err
	}
	switch {
	case header.BaseOffset() < end:
		return nil, fmt.Sprintf("base offset %d is below %d", header.BaseOffset(), end), nil
	case header.LeaderEpoch() < 0:
		return nil, fmt.Sprintf("leader epoch %d is negative", header.LeaderEpoch()), nil
	case header.BaseOffset() >= r.durable && header.LeaderEpoch() < r.log.LatestEpoch():
		return nil, fmt.Sprintf("leader epoch %d is older than that of an earlier batch", header.LeaderEpoch()), nil
	case header.LastOffset()-s.base > 1<<31-1:
		return nil, fmt.Sprintf("last offset %d is too large for the segment", header.LastOffset()), nil
	}
	whole, err := w.readBatch(header)
	if errors.Is(err, errCorruptLog) {
		return nil, "the batch is incomplete", nil
	}
	if err != nil {
		return nil, "", err
	}
	if whole.CRC() != whole.ComputeCRC() {
		return nil, "checksum mismatch", nil
	}
	return whole, "", nil
}

// invalidBatch handles the first invalid batch of a segment. If the batch is below r.promised, it had been made
// durable, so data has been lost: the log is damaged, and its files are not changed. The same applies to damage that no
// crash can cause. Otherwise, the segment is truncated at the batch. If the removed tail contains valid batches, a copy
// of the tail is kept.
func (r *recovery) invalidBatch(s *segment, file vfs.File, position, end int64, reason string) error {
	l := r.log
	size := s.size.Load()
	where := fmt.Sprintf("%s at position %d (offset %d): %s", file.Name(), position, end, reason)
	var tail []byte
	if end >= r.promised {
		tail = make([]byte, size-position)
		if n, err := file.ReadAt(tail, position); err != nil && (err != io.EOF || n < len(tail)) {
			return err
		}
	}
	if end < r.promised || overwritten(tail, end) {
		l.size.Add(size)
		r.markDamaged(where)
		l.flaws.record(s, flawFrom(end, max(r.promised, l.endOf(s)), position, where))
		return nil
	}
	r.report.Reason = where
	if nextBatchIn(tail, end) >= 0 {
		r.report.Suspect, r.cut.tail = true, true
		if err := vfs.ReplaceFile(l.dir.fs, s.path+logSuffix+suspectSuffix, tail, true); err != nil {
			return err
		}
	}
	r.report.TruncatedBytes += size - position
	if err := file.Truncate(position); err != nil {
		return err
	}
	if err := l.dir.health.sync(file); err != nil {
		return err
	}
	s.size.Store(position)
	l.size.Add(position)
	return nil
}

// nextBatchIn returns the position of the first valid batch after the first byte that has an offset at or above end,
// or -1.
func nextBatchIn(tail []byte, end int64) int {
	for i := 1; i+record.HeaderSize <= len(tail); i++ {
		b := record.Batch(tail[i:])
		if b.Magic() != record.Magic || !plausible(b) || b.BaseOffset() < end || b.Size() > int64(len(b)) {
			continue
		}
		if b = b[:b.Size()]; b.CRC() == b.ComputeCRC() {
			return i
		}
	}
	return -1
}
