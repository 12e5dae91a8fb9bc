package storage

import (
	"time"
)

// Journal returns the total size of the journal files and the number of bytes in use.
func (d *Directory) Journal() (size, used int64) {
	return d.journal.size.Load(), d.journal.used.Load()
}

// JournalLimit returns the size to which the journal may grow, and for how long in total it has held up appends because
// it was nearly full.
func (d *Directory) JournalLimit() (limit int64, delayed time.Duration) {
	return d.journal.limit.Load(), time.Duration(d.journal.delayed.Load())
}

// leaveJournal makes everything in the log durable in its own files, and makes recovery ignore the log's existing
// journal entries. Callers use leaveJournal before they change bytes that the journal may contain.
func (l *Log) leaveJournal() error {
	l.mu.Lock()
	l.generation.Add(1) // keeps a flush round that is already in progress from writing a frame for this log
	l.mu.Unlock()
	last, used := l.dir.journal.lastFrame()
	if !used {
		return nil
	}
	if err := l.syncFiles(); err != nil {
		return err
	}
	return l.dir.journal.forget(l.tp, last)
}
