package storage

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// idleGroup is how many segments closeIdle syncs at once.
const idleGroup = 16

// closeIdle closes files that have not been used since the last call. They are reopened when needed. It stops as soon as
// enough() returns true.
//
// It opens nothing and waits for no lock, because anyone else may be waiting for a file descriptor. That includes the
// flusher, which needs one to sync a directory. So closeIdle cannot leave the files that need a sync to the flusher.
func (d *Directory) closeIdle(enough func() bool) {
	var unsynced []*segment
	for _, l := range d.Logs() {
		if enough() {
			return
		}
		unsynced = l.closeIdle(unsynced)
	}
	for some := range slices.Chunk(unsynced, idleGroup) {
		if enough() {
			return
		}
		if err := d.syncAndClose(some); err != nil {
			d.health.fail(err)
			return
		}
	}
}

// closeIdle closes the log's idle files that are synced, and appends the segments of the other idle files to unsynced.
func (l *Log) closeIdle(unsynced []*segment) []*segment {
	if !l.mu.TryLock() {
		return unsynced
	}
	defer l.mu.Unlock()
	if l.closed || l.truncating {
		return unsynced
	}
	list := l.list()
	for i, s := range list {
		switch {
		case s.used.Swap(false), s.file.Load() == nil && s.aborted.Load() == nil:
		case slices.Contains(l.unsynced, s), i == len(list)-1 && l.synced.Load() != l.end.Load():
			unsynced = append(unsynced, s)
		case s.mu.TryLock():
			s.closeFiles()
			s.mu.Unlock()
		}
	}
	return unsynced
}

// syncAndClose closes the files of segments. It syncs them first, because a sync reports errors of earlier writes
// reliably only if the file has stayed open since those writes. After an error, the files cannot be opened again.
func (d *Directory) syncAndClose(segments []*segment) (err error) {
	var files []vfs.File
	for _, s := range segments {
		if !s.mu.TryLock() {
			continue
		}
		defer func() {
			s.retired = s.retired || err != nil
			s.mu.Unlock()
		}()
		for _, slot := range []*atomic.Pointer[openFile]{&s.file, &s.aborted} {
			f := slot.Load()
			if f == nil {
				continue
			}
			file := f.File
			if tail, ok := file.(*vfs.Tail); ok {
				file, err = tail.File, cmp.Or(err, tail.Close())
			}
			slot.Store(nil)
			files = append(files, file)
		}
	}
	return cmp.Or(err, d.health.syncAll(d.fs, files), releaseAll(files))
}
