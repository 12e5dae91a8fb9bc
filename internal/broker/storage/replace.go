package storage

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// This file puts the copies that a Rewriter has made into the log.

// ensureRecoveryPoint makes sure that the recovery point on disk is at or above an offset, before compaction rewrites
// the segments below it. Above the recovery point, recovery interprets a gap between segments as data that never
// reached the disk, and truncates the log there.
func (l *Log) ensureRecoveryPoint(offset int64) error {
	d := l.dir
	d.checkpoints.writing.Lock() // wait for a checkpoint that is in progress
	defer d.checkpoints.writing.Unlock()
	if l.recoverable.Load() >= offset {
		return nil
	}
	return d.checkpoint()
}

// swap replaces a group of segments with the fresh segment, which has been synced as <base>.log.cleaned. The rename to
// <base>.log.swap commits the replacement; finishSwaps completes it after a crash.
func (l *Log) swap(group []*segment, fresh *segment) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	list := l.list()
	at := findSegment(list, group[0].base)
	if l.closed || at+len(group) >= len(list) {
		return errRetired
	}
	for i, s := range group {
		if list[at+i] != s {
			return errRetired
		}
	}
	name := fresh.path + logSuffix
	if err := l.dir.fs.Rename(name+cleanedSuffix, name+swapSuffix); err != nil {
		return err
	}
	if err := l.dir.fs.SyncDir(l.path); err != nil {
		// The log keeps the old segments. The next start must not replace them with this copy.
		if removed := l.dir.fs.Remove(name + swapSuffix); removed != nil {
			l.dir.health.fail(fmt.Errorf("remove a copy of %s: %w", l.tp, removed))
		}
		return err
	}
	swapped := append(append(append([]*segment(nil), list[:at]...), fresh), list[at+len(group):]...)
	l.segments.Store(&swapped)
	for _, s := range group {
		l.size.Add(-s.size.Load())
		s.retire()
	}
	l.size.Add(fresh.size.Load())
	if err := l.rewriter.finishSwap(group, fresh.base); err != nil {
		l.dir.health.fail(fmt.Errorf("compaction of %s: %w", l.tp, err))
		return kafka.KafkaStorageError
	}
	l.generation.Add(1)
	// The old segments no longer need a sync, because the copy has been synced.
	unsynced := l.unsynced[:0:0]
	for _, u := range l.unsynced {
		if !u.isRetired() {
			unsynced = append(unsynced, u)
		}
	}
	l.unsynced = unsynced
	fresh.fs = l.dir.fs
	if err := fresh.seal(); err != nil {
		l.dir.health.diskError(err)
	}
	l.dir.indexes.add(fresh, fresh.index.Load())
	return nil
}

// replaceSegment puts a synced copy in the place of a sealed segment.
func (l *Log) replaceSegment(old, fresh *segment, name string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	list, fs := slices.Clone(l.list()), l.dir.fs
	i := slices.Index(list, old)
	if l.closed || i < 0 || i == len(list)-1 {
		return errRetired
	}
	list[i] = fresh
	fresh.abortedSize.Store(old.abortedSize.Load())
	l.segments.Store(&list)
	l.size.Add(fresh.size.Load() - old.size.Load())
	old.retire()
	l.generation.Add(1)
	l.unsynced = slices.DeleteFunc(l.unsynced, func(s *segment) bool { return s == old })
	// The old indexes must be gone before the new file appears.
	err := cmp.Or(fs.RemoveAll(indexName(old.path)), fs.RemoveAll(timeIndexName(old.path)), fs.SyncDir(l.path))
	if err == nil {
		err = cmp.Or(fs.Rename(name, old.path+logSuffix), fs.SyncDir(l.path))
	}
	if err != nil {
		l.dir.health.fail(fmt.Errorf("erasure in %s: %w", l.tp, err))
		return kafka.KafkaStorageError
	}
	if err := fresh.seal(); err != nil {
		l.dir.health.diskError(err)
	}
	l.dir.indexes.add(fresh, fresh.index.Load())
	return nil
}
