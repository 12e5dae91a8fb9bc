package storage

import (
	"errors"
	"io"
	"slices"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// DeleteRecordsBefore raises the log start offset and drops the segments that lie entirely below it. It never lowers
// the offset. The change is durable after the next Directory.Checkpoint. The caller must hold the partition's mutex.
func (l *Log) DeleteRecordsBefore(offset int64) error {
	if err := l.usable(); err != nil {
		return err
	}
	if offset > l.end.Load() {
		return kafka.OffsetOutOfRange
	}
	if offset <= l.logStart.Load() {
		return nil
	}
	if err := l.keepProducers(findSegment(l.list(), offset)); err != nil {
		return err
	}
	l.logStart.Store(offset)
	l.dropSegments(findSegment(l.list(), offset), l.dir.runtime.Now().UnixMilli())
	l.advanceEpochs(offset)
	return nil
}

// DeleteExpired drops the oldest segments if they lie below the log start offset or, with cleanup.policy "delete",
// exceed retention.bytes or retention.ms. It keeps all segments that extend past the high watermark. If the active
// segment has expired too, an empty segment replaces it. A segment whose age is in doubt stays until ReadExpiring has
// read it. nowMs decides only about ages, and may come from another clock. The caller must hold the partition's mutex.
func (l *Log) DeleteExpired(nowMs, highWatermark int64) (segments int, err error) {
	if err := l.usable(); err != nil {
		return 0, err
	}
	o, list := l.Options(), l.list()
	count, err := l.countExpired(o.Retention(), nowMs, highWatermark)
	if err != nil {
		return 0, err
	}
	for _, other := range o.OtherRetentions {
		allowed, err := l.countExpired(other, nowMs, highWatermark)
		if err != nil {
			return 0, err
		}
		count = min(count, allowed)
	}
	if count == 0 {
		return 0, nil
	}
	ownMs := l.dir.runtime.Now().UnixMilli()
	if count == len(list) {
		if err := l.dir.reserve.Use(func() error { return l.tryRoll(l.end.Load(), ownMs) }); err != nil {
			return 0, l.dir.health.diskError(err)
		}
	}
	if err := l.keepProducers(count); err != nil {
		return 0, err
	}
	l.dropSegments(count, ownMs)
	l.advanceEpochs(l.logStart.Load())
	return count, nil
}

// countExpired returns how many of the oldest segments one retention would drop.
func (l *Log) countExpired(r Retention, nowMs, highWatermark int64) (count int, err error) {
	list := l.list()
	excess := int64(-1)
	if r.Bytes >= 0 {
		excess = l.size.Load() - r.Bytes
	}
	for i, s := range list {
		next := l.end.Load()
		if i+1 < len(list) {
			next = list[i+1].base
		}
		size := s.size.Load()
		if next > highWatermark || i == len(list)-1 && size == 0 {
			break
		}
		expired := next <= l.logStart.Load() || excess >= size
		if !expired && r.Ms >= 0 {
			if expired, err = l.olderThan(s, nowMs-r.Ms, quickly); err != nil {
				return 0, err
			}
		}
		if !expired {
			break
		}
		excess -= size
		count++
	}
	return count, nil
}

// keepProducers prepares a tiered log for the loss of its first segments. On a full disk, deleting matters more.
func (l *Log) keepProducers(dropped int) error {
	if l.Options().Tiered && dropped > 0 {
		if err := l.keepSnapshot(l.list()[dropped].base); err != nil && !vfs.IsNoSpace(err) {
			return l.dir.health.diskError(err)
		}
	}
	return nil
}

func (l *Log) largestTimeOf(s *segment) (int64, error) {
	file, err := s.acquire()
	if err != nil {
		return -1, l.unreadable(s, err)
	}
	defer file.Release()
	ms, err := s.largestTime(file, s.size.Load())
	if err != nil {
		return -1, l.unreadable(s, err)
	}
	return ms, nil
}

// firstTimeOf returns the largest timestamp in a sealed segment's first batch, or -1 if there is none.
func (l *Log) firstTimeOf(s *segment) (int64, error) {
	file, err := s.acquire()
	if err != nil {
		return -1, l.unreadable(s, err)
	}
	defer file.Release()
	w := newWalker(file, 0, s.size.Load())
	defer w.close()
	b, err := s.nextBatch(&w)
	switch {
	case errors.Is(err, io.EOF): // compaction has removed all batches
		return -1, nil
	case err != nil:
		return -1, l.unreadable(s, err)
	}
	return b.MaxTimestamp(), nil
}

// dropSegments removes the first count segments from the list. RemoveDeleted removes their files later, once a
// checkpoint has recorded the new log start offset.
func (l *Log) dropSegments(count int, nowMs int64) {
	if count == 0 {
		return
	}
	if err := l.syncBefore(l.list()[count].base); err != nil {
		l.dir.health.diskError(err)
		return
	}
	l.mu.Lock()
	list := l.list()
	gone, keep := list[:count], slices.Clone(list[count:])
	l.logStart.Store(max(l.logStart.Load(), keep[0].base))
	l.segments.Store(&keep)
	due := nowMs + l.Options().FileDeleteDelayMs
	var files []deletion
	for _, s := range gone {
		l.size.Add(-s.size.Load())
		for _, name := range s.files() {
			files = append(files, deletion{name: name, dueMs: due})
		}
		s.retire()
	}
	l.unsynced = slices.DeleteFunc(l.unsynced, func(u *segment) bool { return slices.Contains(gone, u) })
	l.generation.Add(1) // a flush round in progress may still be using the old list
	l.mu.Unlock()
	l.dir.deletions.add(files...)
	if err := l.pruneSnapshots(); err != nil {
		l.dir.health.diskError(err)
	}
}

// syncBefore syncs the segments before an offset that the flusher has not reached. Until the next checkpoint, a power cut
// brings dropped segments back, and recovery would not get past a torn one. The segment that stays must have a durable
// name, too, because it may be all that tells where the log ends.
func (l *Log) syncBefore(offset int64) error {
	l.mu.Lock()
	pending := slices.DeleteFunc(slices.Clone(l.unsynced), func(s *segment) bool { return s.base >= offset })
	named := l.filesMade == l.filesSynced
	l.mu.Unlock()
	if !named {
		if err := l.dir.fs.SyncDir(l.path); err != nil {
			return err
		}
	}
	for _, s := range pending {
		file, err := s.acquire()
		if errors.Is(err, errRetired) {
			continue // compaction has replaced it
		} else if err != nil {
			return err
		}
		g := flushGroup{files: []vfs.File{file}}
		g.addAborted(s)
		for _, f := range g.files {
			err = errors.Join(err, f.Sync(), f.Release())
		}
		if err != nil {
			l.dir.health.fail(err)
			return err
		}
	}
	return nil
}
