package storage

import (
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage/journal"
)

// journaledLog is a log as its journal sees it.
type journaledLog struct{ log *Log }

func (l journaledLog) Generation() uint64 { return l.log.generation.Load() }
func (l journaledLog) NeedsFrames() bool  { return l.log.synced.Load() < l.log.submitted.end }

func (l journaledLog) NeedsSync(end int64) bool {
	return l.log.broken.Load() == nil && !l.log.isSynced(end)
}

func (l journaledLog) Submitted(job *journal.Job, breaks uint64) {
	covered := stablePart{job.Base, job.Position + int64(job.Length)}
	l.log.submitted = submittedPart{covered, job.End, job.Generation, breaks}
}

// journaledDirectory is a directory as its journal sees it.
type journaledDirectory struct{ *Directory }

func (d journaledDirectory) SyncFile(file vfs.File) error  { return d.health.sync(file) }
func (d journaledDirectory) SyncDraft(file vfs.File) error { return syncDraft(file) }
func (d journaledDirectory) DiskError(err error) error     { return d.health.diskError(err) }
func (d journaledDirectory) Remove(name string) error      { return d.deletions.removeSoon(name) }
func (d journaledDirectory) Fail(err error)                { d.health.fail(err) }

// AllowCompressed marks the directory for good, so that a version which would misread its journal refuses it.
func (d journaledDirectory) AllowCompressed() bool {
	if !d.identity.compressed.Load() {
		_ = d.saveMeta(func(m *Meta) { m.Compressed = true }) // after an error, the frame is written without compression
	}
	return d.identity.compressed.Load()
}

func (d journaledDirectory) SyncLogs(due []journal.Log, groupSize int) (left []journal.Log, err error) {
	logs := make([]*Log, len(due))
	for i, l := range due {
		logs[i] = l.(journaledLog).log
	}
	unsynced, err := d.syncLogs(logs, min(groupSize, d.groupSize()))
	for _, l := range unsynced {
		left = append(left, journaledLog{l})
	}
	return left, err
}

// Journal returns the total size of the journal files and the number of bytes in use.
func (d *Directory) Journal() (size, used int64) {
	return d.journal.Size()
}

// JournalLimit returns the size to which the journal may grow, and for how long in total it has held up appends because
// it was nearly full.
func (d *Directory) JournalLimit() (limit int64, delayed time.Duration) {
	return d.journal.Limit()
}

// JournalCompressed returns how many frames the journal has written with compressed records, and how many bytes that has saved.
func (d *Directory) JournalCompressed() (frames, saved int64) { return d.journal.Compressed() }

// replayJournal restores the records above the recovery point. It returns the offset up to which the log must then be valid.
func (l *Log) replayJournal(synced int64) (end int64, err error) {
	segmentName := func(base int64) string { return segmentPath(l.path, base) + logSuffix }
	return l.dir.journal.Replay(l.tp, l.id, synced, segmentName)
}

// leaveJournal makes everything in the log durable in its own files, and makes recovery ignore the log's existing
// journal entries. Callers use leaveJournal before they change bytes that the journal may contain.
func (l *Log) leaveJournal() error {
	l.mu.Lock()
	l.generation.Add(1) // keeps a flush round that is already in progress from writing a frame for this log
	l.mu.Unlock()
	last, used := l.dir.journal.LastFrame()
	if !used {
		return nil
	}
	if err := l.syncFiles(); err != nil {
		return err
	}
	return l.dir.journal.Forget(l.tp, last)
}
