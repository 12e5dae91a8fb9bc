package storage

import (
	"sync"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Recovery cannot begin at a log's recovery point itself. It begins at the last producer snapshot and the last index entry
// on disk before that point. A bookmark is both of these, written at the log's end and followed by a sync, so that the
// next checkpoint's recovery point lies just after them.
//
// Appends write these files only every few MiB, which adds up to tens of GB to read for thousands of logs. Writing them
// more often would slow the appends down. So a log only asks for a bookmark, and a background task serves the logs in turn.
const (
	// bookmarkBytes is the growth after which a log asks for a bookmark.
	bookmarkBytes = 512 << 10
	// bookmarkRatio is how many times its snapshot's size a log must have grown too.
	bookmarkRatio = 16
)

// bookmarks lists the logs that have asked for a bookmark.
type bookmarks struct {
	mu  sync.Mutex
	due []kafka.TopicPartition
}

func (b *bookmarks) add(tp kafka.TopicPartition) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.due = append(b.due, tp)
}

// Bookmark is a log's request for a bookmark. Its methods report errors to the directory.
type Bookmark struct {
	Log   *Log
	files []string // that Write has written
}

// TakeBookmarks returns the requests since the last call. A log asks again only after Bookmark.Write.
func (d *Directory) TakeBookmarks() (all []Bookmark) {
	d.bookmarks.mu.Lock()
	due := d.bookmarks.due
	d.bookmarks.due = nil
	d.bookmarks.mu.Unlock()
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, tp := range due {
		if l := d.logs[tp]; l != nil {
			all = append(all, Bookmark{Log: l})
		}
	}
	return all
}

// Write writes the files without waiting for the disk. The caller must hold the partition's mutex.
func (b *Bookmark) Write() {
	l := b.Log
	l.snapshots.queued = false
	if l.Offline() || l.dir.reserve.Short() {
		return
	}
	active := l.active()
	err := active.writeIndex(active.size.Load())
	if err == nil {
		err = l.snapshots.write(l.producers, l.End())
	}
	if err != nil {
		_ = l.dir.health.diskError(err)
		return
	}
	b.files = []string{indexName(active.path), timeIndexName(active.path), snapshotName(l.path, l.End())}
}

// Sync syncs the log, if Write has succeeded. The caller should not hold the partition's mutex.
func (b *Bookmark) Sync() {
	if b.files == nil {
		return
	}
	d := b.Log.dir
	// Recovery checks these files, so they need no sync. But left to the kernel, those of all logs would be written at once.
	for _, name := range b.files {
		if file, err := d.fs.Open(name); err == nil {
			file.StartWriteback(0, 0)
			_ = file.Release()
		}
	}
	_, _ = d.syncLogs([]*Log{b.Log}, 1)
}

// recoveryPoints returns the log's recovery point in the last checkpoint, in one that is being written, and in one that
// would begin now.
func (l *Log) recoveryPoints() [3]int64 {
	return [3]int64{l.recoverable.Load(), l.checkpointed.Load(), l.synced.Load()}
}
