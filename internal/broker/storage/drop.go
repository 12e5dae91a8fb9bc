package storage

import (
	"errors"
	"slices"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// This file drops segments from the start of a log.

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
	release := l.holdSegments()
	defer release()
	if err := l.keepProducers(findSegment(l.list(), offset)); err != nil {
		return err
	}
	l.logStart.Store(offset)
	l.dropSegments(offset, l.dir.runtime.Now().UnixMilli())
	l.epochs.advance(offset)
	return nil
}

// dropBefore drops the segments that lie below an offset. If that is all of them, an empty one takes their place. The
// caller must hold the partition's mutex, and the segments.
func (l *Log) dropBefore(offset int64) (segments int, err error) {
	ownMs := l.dir.runtime.Now().UnixMilli()
	if offset > l.active().base {
		if err := l.dir.reserve.Use(func() error { return l.tryRoll(l.end.Load(), ownMs) }); err != nil {
			return 0, l.dir.health.diskError(err)
		}
	}
	if err := l.keepProducers(findSegment(l.list(), offset)); err != nil {
		return 0, err
	}
	segments = l.dropSegments(offset, ownMs)
	l.epochs.advance(l.logStart.Load())
	return segments, nil
}

// keepProducers prepares a tiered log for the loss of its first segments. On a full disk, deleting matters more.
func (l *Log) keepProducers(dropped int) error {
	if l.Options().Tiered && dropped > 0 {
		if err := l.snapshots.keep(l.list()[dropped].base); err != nil && !vfs.IsNoSpace(err) {
			return l.dir.health.diskError(err)
		}
	}
	return nil
}

// dropSegments removes the segments that lie below an offset from the list, and returns their number. RemoveDeleted
// removes their files later, once a checkpoint has recorded the new log start offset.
func (l *Log) dropSegments(offset, nowMs int64) (count int) {
	list := l.list()
	if count = findSegment(list, offset); count == 0 {
		return 0
	}
	if err := l.syncBefore(list[count].base); err != nil {
		l.dir.health.diskError(err)
		return 0
	}
	l.mu.Lock()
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
	if err := l.snapshots.prune(); err != nil {
		l.dir.health.diskError(err)
	}
	return count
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
			err = errors.Join(err, l.dir.health.sync(f), f.Release())
		}
		if err != nil {
			l.dir.health.fail(err)
			return err
		}
	}
	return nil
}
