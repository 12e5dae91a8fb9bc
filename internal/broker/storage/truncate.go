package storage

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Truncate removes everything at and after the given offset: the batches that contain that offset or a higher one, and
// the leader epochs that start there or later. If the offset is below the log start offset, the log becomes empty and
// starts at the given offset. The change is durable when Truncate returns. Truncate returns the new log end offset,
// which may be lower than requested. The caller must hold the partition's mutex.
func (l *Log) Truncate(to int64) (end int64, err error) {
	if err := l.usable(); err != nil {
		return l.end.Load(), err
	}
	if to >= l.end.Load() {
		l.epochs.truncate(to) // drop an epoch in which this node was the leader but wrote nothing
		return l.end.Load(), nil
	}
	release := l.holdSegments()
	defer release()
	list := l.list()
	if to == list[0].base && l.Options().Tiered {
		state, _ := l.ProducersAt(to)() // without it, the log only fails to recognize some retries
		return to, l.startAt(to, state)
	}
	if to <= list[0].base || to < l.logStart.Load() {
		return to, l.startAt(to, nil)
	}
	i := findSegment(list, to)
	old := list[i]
	file, err := old.acquire()
	if err != nil {
		return l.end.Load(), l.unreadable(old, err)
	}
	defer file.Release()
	cut, err := old.findBatch(file, to, old.size.Load())
	if err != nil {
		return l.end.Load(), l.unreadable(old, err)
	}
	end = min(to, cut.base)
	fresh, err := l.prefixOf(old, file, cut.position, end)
	if err != nil {
		return l.end.Load(), l.unreadable(old, err)
	}
	defer l.resumeFlushing()
	if err := l.lowerRecoveryPoint(end); err != nil {
		return l.end.Load(), err
	}
	// From here on, an error leaves the log partially truncated, so every error, even a full disk, takes the data
	// directory offline.
	err = l.truncateList(list, i, fresh, end)
	if err == nil {
		err = l.truncateFiles(fresh, file)
	}
	if err == nil {
		err = l.truncateState(end)
	}
	if err != nil {
		l.dir.health.fail(fmt.Errorf("truncate %s: %w", l.tp, err))
		return end, kafka.KafkaStorageError
	}
	return end, nil
}

// prefixOf returns an active segment for the first size bytes of another, which end at the given offset. It changes no file. The
// segment must be complete before it joins the list, because readers do not wait for a truncation.
func (l *Log) prefixOf(old *segment, file vfs.File, size, end int64) (*segment, error) {
	known, err := old.loadWholeIndex(file, old.size.Load())
	if err != nil {
		return nil, err
	}
	s := newSegment(l.dir.fs, l.dir.indexes, l.path, old.base)
	s.size.Store(size)
	s.index.Store(known.prefix(size))
	s.activate(l, l.dir.runtime.Now().UnixMilli())
	if err := s.completeIndex(file, l.Options().IndexIntervalBytes); err != nil {
		return nil, err
	}
	_, err = old.findAborted(old.base, func(e endedTransaction) bool {
		if e.marker < end {
			s.abortedSize.Add(abortedEntrySize)
		}
		return e.marker < end
	})
	return s, err
}

// completeIndex indexes the batches from the last entry on, and finds the segment's timestamps.
func (s *segment) completeIndex(file vfs.File, interval int64) error {
	x, size := s.index.Load(), s.size.Load()
	if n := x.len(); n > 0 {
		s.maxTime.Store(x.at(n - 1).maxTime)
		s.maxLast.Store(s.base + int64(x.at(n-1).maxLast))
	}
	first := newWalker(file, 0, size)
	if b, err := first.peek(); err == nil {
		s.firstTimestamp = b.MaxTimestamp()
	}
	first.close()
	w := newWalker(file, lastIndexedPosition(x), size)
	defer w.close()
	for w.position < size {
		b, err := w.peek()
		if err != nil {
			return err
		}
		s.indexBatch(b, w.position, b.Size(), interval)
		w.skip(b)
	}
	return nil
}

// lowerRecoveryPoint prepares for a truncation. It lowers the log's durable offset to the given value, both in memory
// and in the checkpoint files, and makes the flusher skip the log until resumeFlushing. If the files kept the old
// recovery point, a crash after the truncation would look like data loss.
func (l *Log) lowerRecoveryPoint(to int64) error {
	l.mu.Lock()
	l.truncating = true
	l.generation.Add(1)
	l.durable.Store(min(l.durable.Load(), to))
	l.synced.Store(min(l.synced.Load(), to))
	l.stable = stablePart{0, -1}
	start := l.logStart.Load()
	l.logStart.Store(min(start, to)) // the log start offset may lie within a batch that will be removed
	l.mu.Unlock()
	l.rewriter.truncated(to)
	if err := l.leaveJournal(); err != nil {
		return l.dir.health.diskError(err)
	}

	d := l.dir
	d.checkpoints.writing.Lock() // wait for a checkpoint in progress, which may have read the old durable offset
	defer d.checkpoints.writing.Unlock()
	if l.checkpointed.Load() <= to && start <= to {
		return nil
	}
	return d.checkpointAt((*Log).expectedRecoveryPoint)
}

// ExpectTruncation announces a call of Truncate. A truncation can need a checkpoint, which lists all logs, and a former leader
// truncates thousands of them. One checkpoint serves all that are announced. The caller must call withdraw afterwards.
func (l *Log) ExpectTruncation(to int64) (withdraw func()) {
	l.truncatesTo.Store(to)
	return func() { l.truncatesTo.Store(0) }
}

// expectedRecoveryPoint returns the recovery point that the announced truncation needs. As that may not happen, committed
// records stay below the point: compaction relies on it.
func (l *Log) expectedRecoveryPoint() int64 {
	to := l.truncatesTo.Load()
	if to == 0 {
		return l.synced.Load()
	}
	return min(l.synced.Load(), max(to, l.highWatermark.Load()))
}

func (l *Log) resumeFlushing() {
	l.mu.Lock()
	l.truncating = false
	l.mu.Unlock()
	l.dir.Flush(l)
}

// truncateList replaces list[i] with the fresh segment and removes all later segments, last to first, so that a
// crash never leaves a gap. Until the next append, readers of the old segment i see its old bytes or the end of the
// file.
func (l *Log) truncateList(list []*segment, i int, fresh *segment, end int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.nextEnd.Store(end)
	cut := append(slices.Clone(list[:i]), fresh)
	gone := list[i:]
	old := list[i]
	file, err := old.acquire()
	if err != nil {
		return err
	}
	if file, err = withoutTail(file); err != nil { // retiring the old segment closes its tail
		_ = file.Release()
		return err
	}
	fresh.file.Store(&openFile{vfs.NewTail(file)})
	l.size.Add(fresh.size.Load())
	l.segments.Store(&cut)
	l.end.Store(end)
	for _, s := range slices.Backward(gone) {
		l.size.Add(-s.size.Load())
		l.unsynced = slices.DeleteFunc(l.unsynced, func(u *segment) bool { return u == s })
		s.retire()
		if s == old {
			break
		}
		if err := s.unlink(); err != nil {
			return err
		}
		if err := l.dir.fs.SyncDir(l.path); err != nil {
			return err
		}
	}
	return nil
}

// truncateFiles cuts the files of a segment from prefixOf to its size.
func (l *Log) truncateFiles(s *segment, file vfs.File) error {
	h, size := &l.dir.health, s.size.Load()
	if err := h.truncate(file, size); err != nil {
		return err
	}
	if err := l.dir.fs.SyncDir(l.path); err != nil {
		return err
	}
	if err := s.trimIndexFiles(h); err != nil {
		return err
	}
	_ = s.maintainIndex(size) // after an error, the next append tries again

	aborted, err := s.acquireAborted()
	if errors.Is(err, vfs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer aborted.Release()
	if stored, err := aborted.Size(); err != nil || stored == s.abortedSize.Load() {
		return err
	}
	return s.truncateAborted(aborted, s.abortedSize.Load(), h)
}

// truncateState restores the leader epochs and the producers as of the new end.
func (l *Log) truncateState(end int64) error {
	l.epochs.truncate(end)
	if err := l.snapshots.dropAfter(end); err != nil {
		return err
	}
	if err := l.dir.fs.SyncDir(l.path); err != nil {
		return err
	}
	return l.reloadProducers(end)
}

// reloadProducers rebuilds the producer state from the newest snapshot and the log after it.
func (l *Log) reloadProducers(end int64) error {
	p, from, err := l.snapshots.load(end)
	if err != nil {
		return err
	}
	l.producers = p
	err = walkHeaders(l.list(), from, func(b record.Batch) bool {
		if b.BaseOffset() >= from {
			p.replay(b)
		}
		return true
	})
	l.limitProducers()
	l.updateUnstable()
	return err
}

// TruncateFullyAndStartAt removes all records and restarts the log at the given offset. The caller must hold
// the partition's mutex.
func (l *Log) TruncateFullyAndStartAt(at int64) error { return l.StartAt(at, nil) }

// StartAt is like TruncateFullyAndStartAt, but the log then knows the producers in state, which is nil or comes from
// ProducersAt.
func (l *Log) StartAt(at int64, state []byte) error {
	release := l.holdSegments()
	defer release()
	return l.startAt(at, state)
}

func (l *Log) startAt(at int64, state []byte) error {
	known, err := newProducers(), l.usable()
	if state != nil && err == nil {
		known, err = decodeProducers(state)
	}
	if err != nil {
		return err
	}
	if err := l.removeDropped(); err != nil {
		return l.dir.health.diskError(err)
	}
	list := l.list()
	defer l.resumeFlushing()
	if err := l.lowerRecoveryPoint(min(at, list[0].base)); err != nil {
		return err
	}
	if err := l.replaceAll(list, at, known); err != nil {
		l.dir.health.fail(fmt.Errorf("truncate %s fully: %w", l.tp, err))
		return kafka.KafkaStorageError
	}
	return nil
}

// removeDropped immediately removes the segments that retention has dropped, instead of waiting for RemoveDeleted.
// Otherwise, a power cut during a full truncation could leave the log with nothing but those dropped segments.
func (l *Log) removeDropped() (err error) {
	names := l.dir.deletions.cancel(l.path + "/")
	if len(names) == 0 {
		return nil
	}
	defer func() {
		if err != nil { // for example, the disk is full; RemoveDeleted will retry
			for _, name := range names {
				l.dir.deletions.add(deletion{name: name})
			}
		}
	}()
	if err := l.dir.Checkpoint(); err != nil {
		return err
	}
	for _, name := range names {
		if err := l.dir.fs.Remove(name); err != nil && !errors.Is(err, vfs.ErrNotExist) {
			return err
		}
	}
	return l.dir.fs.SyncDir(l.path)
}

func (l *Log) replaceAll(list []*segment, at int64, known *ProducerTable) error {
	fs := l.dir.fs
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range list { // all at once: a reader blames its own segment if it cannot read the aborts in a later one
		s.retire()
	}
	for _, s := range slices.Backward(list) {
		if err := s.unlink(); err != nil {
			return err
		}
		if err := fs.SyncDir(l.path); err != nil {
			return err
		}
	}
	if err := l.snapshots.dropAfter(-1); err != nil {
		return err
	}
	if len(known.byID) > 0 {
		if err := vfs.WriteFile(l.dir.essential, snapshotName(l.path, at), known.encode()); err != nil {
			return err
		}
		l.snapshots.offsets = append(l.snapshots.offsets, at)
	}
	s, err := l.createSegment(at, l.dir.runtime.Now().UnixMilli())
	if err != nil {
		return err
	}
	if err := fs.SyncDir(l.path); err != nil {
		return err
	}
	l.producers = known
	l.limitProducers()
	l.updateUnstable()
	l.unsynced = nil
	l.size.Store(0)
	l.nextEnd.Store(at)
	l.segments.Store(&[]*segment{s})
	l.logStart.Store(at)
	l.end.Store(at)
	l.durable.Store(at)
	l.synced.Store(at)
	l.epochs.set(nil)
	return nil
}
