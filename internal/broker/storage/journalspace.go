package storage

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// This file creates, reuses and removes journal files.

// grow creates another file in the background, unless the journal is at its maximum size. The caller must hold mu.
func (j *journal) grow() {
	if !j.growing && !j.closed && j.size.Load() < maxJournalSize {
		j.growing = true
		j.growth.Do(func() {
			file, err := j.createFile(false)
			if file == nil {
				j.endGrowth(err)
				return
			}
			j.fillSlowly(file, 0)
		})
	}
}

// fillSlowly zero-fills a new file, starting at the given position, and adds it to the journal. It pauses after each
// chunk so as not to keep the disk busy long enough for clients to notice. If the flusher has already run out of
// journal space, fillSlowly writes larger chunks without pausing, so that the file is ready sooner.
func (j *journal) fillSlowly(file *journalFile, at int64) {
	j.mu.Lock()
	urgent, closed := j.short, j.closed
	j.short = false
	j.mu.Unlock()
	piece, pause := int64(fillPiece), time.Duration(fillPause)
	if urgent {
		piece, pause = urgentFillPiece, 0
	}
	start := j.directory.runtime.Now()
	at, err := file.fill(at, piece)
	if err == nil && at < file.size && !closed {
		pause *= j.directory.runtime.Now().Sub(start)
		j.growth.After(pause, func() { j.fillSlowly(file, at) })
		return
	}
	if err == nil {
		err = j.addFile(file)
	} else {
		j.discard(file)
	}
	j.endGrowth(err)
}

func (j *journal) endGrowth(err error) {
	if err != nil && !errors.Is(err, errClosed) && !vfs.IsNoSpace(err) && !vfs.IsTooManyFiles(err) {
		j.directory.health.fail(fmt.Errorf("create journal file: %w", err))
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.growing = false
}

// addSmallFile creates a small file immediately, even if the journal is at its maximum size or disk space is low.
func (j *journal) addSmallFile() error {
	file, err := j.createFile(true)
	if err != nil {
		return err
	}
	for at := int64(0); at < file.size; {
		if at, err = file.fill(at, fillPiece); err != nil {
			j.discard(file)
			return err
		}
	}
	return j.addFile(file)
}

// createFile creates a file, but does not fill it. It returns nil if the journal is at its maximum size or disk space
// is low. Passing now=true ignores these limits and creates a small file.
func (j *journal) createFile(now bool) (*journalFile, error) {
	j.mu.Lock()
	if j.closed { // another process may already be using the directory
		j.mu.Unlock()
		return nil, errClosed
	}
	name, size, err := j.planFile()
	if now {
		size = j.firstSize
	}
	j.mu.Unlock()
	if err != nil || size <= 0 {
		return nil, err
	}
	file, err := j.directory.fs.Create(name)
	if err != nil {
		return nil, err
	}
	f := &journalFile{file: file, size: size}
	if err := file.Preallocate(0, size); vfs.IsNoSpace(err) {
		j.discard(f)
		return nil, err
	}
	return f, nil
}

// discard removes a file that could not be filled, so that the journal does not use it after a restart.
func (j *journal) discard(f *journalFile) {
	_ = f.file.Release()
	_ = j.directory.fs.Remove(f.file.Name())
}

// fill writes zeros to the file, so that later writes do not have to update file system metadata. It writes and syncs
// the range [at, at+piece), stopping at the end of the file, and returns the position at which to continue.
func (f *journalFile) fill(at, piece int64) (next int64, err error) {
	piece = min(piece, f.size-at)
	if err := vfs.WriteDirect(f.file, vfs.Aligned(zeros[:])[:piece], at); err != nil {
		return at, err
	}
	return at + piece, syncDraft(f.file)
}

var zeros [urgentFillPiece + vfs.DirectBlock]byte

// addFile adds a filled file to the journal.
func (j *journal) addFile(file *journalFile) error {
	if err := j.directory.fs.SyncDir(j.directory.path); err != nil {
		j.discard(file)
		return err
	}
	file.since = j.directory.runtime.Now()
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.closed {
		return file.file.Release() // the next process can use the file
	}
	j.add(file)
	return nil
}

// add adds a new file. The caller must hold mu.
func (j *journal) add(file *journalFile) {
	j.size.Add(file.size)
	if j.current != nil {
		j.spare = append(j.spare, file)
		return
	}
	j.current = file
	j.grow() // the journal needs a spare file when this one is full
}

// planFile chooses the name and size of the next file. The size is zero or negative if the journal is at its maximum
// size or disk space is low. The caller must hold mu.
func (j *journal) planFile() (name string, size int64, err error) {
	size = j.firstSize
	if all := append(j.files(), j.spare...); len(all) > 1 {
		for _, f := range all {
			size = min(max(size, f.size*fileGrowth), maxFileSize)
		}
	}
	size = min(size, maxJournalSize-j.size.Load())
	// Directory.Usage would fail while the directory is stuck, and an error here takes the directory offline.
	total, free, err := j.directory.fs.Usage(j.directory.path)
	if j.size.Load()+size > total/diskShare || size > free/2 {
		size = 0
	}
	j.made++
	return path.Join(j.directory.path, fmt.Sprintf(journalNamePattern, j.made)), size, err
}

// release syncs the logs that have data in the oldest full file, then turns that file into a spare.
func (j *journal) release() {
	j.mu.Lock()
	if j.closed || len(j.full) == 0 {
		j.mu.Unlock()
		return
	}
	file := j.full[0]
	j.mu.Unlock()
	// Sync the file before it becomes a spare. The flusher may still be relying on a sync of this file, and j.sync
	// skips spare files.
	if err := j.sync(); err != nil {
		return
	}
	left, err := j.directory.syncLogs(file.logs, backgroundGroup)
	if err != nil {
		return // the directory is offline
	}
	if file.logs = left; len(left) > 0 {
		j.loop.After(retryInterval, j.release)
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if !j.closed && len(j.full) > 0 && j.full[0] == file {
		j.full = j.full[1:]
		j.used.Add(-file.used)
		file.logs = nil
		j.spare = append(j.spare, file)
		maps.DeleteFunc(j.deleted, func(_ kafka.TopicPartition, last uint64) bool { return last < j.needed })
	}
}

// close closes the journal files. In a clean shutdown, it also removes them. Otherwise it leaves them on disk for
// recovery when the node restarts.
func (j *journal) close(clean bool) error {
	var err error
	if _, used := j.lastFrame(); used && clean {
		err = j.remove()
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.closed = true
	j.land(j.last) // no frame may be written once another process can have the directory
	for _, f := range j.allFiles() {
		if released := f.file.Release(); err == nil {
			err = released
		}
	}
	return err
}

// remove removes the journal files. A crash partway through must not leave a journal that lacks frames that recovery
// requires. To prevent that, remove first writes an empty frame that marks all earlier frames as obsolete. The file
// containing that frame is removed last.
func (j *journal) remove() error {
	var last string
	err := j.appendNow(func() error {
		j.land(j.last)
		if j.earlier != nil {
			j.spare = append(j.spare, j.earlier.files...)
		}
		j.spare = append(j.spare, j.full...)
		j.earlier, j.full, j.current.first = nil, nil, 0
		last = j.current.file.Name()
		return j.writeEntries()
	})
	if err != nil {
		return err
	}
	return removeJournal(j.directory.fs, j.directory.path, last)
}

// removeJournal removes the journal files in dir. If last != "", that file is removed after all the others.
func removeJournal(fs vfs.FS, dir, last string) error {
	names, err := fs.List(dir)
	if err != nil {
		return err
	}
	found := false
	for _, name := range names {
		if name = path.Join(dir, name); isJournal(name) && name != last {
			found = true
			if err := fs.Remove(name); err != nil {
				return err
			}
		}
	}
	if found {
		if err := fs.SyncDir(dir); err != nil {
			return err
		}
	}
	if last == "" {
		return nil
	}
	if err := fs.Remove(last); err != nil {
		return err
	}
	return fs.SyncDir(dir)
}

// isJournal reports whether a file belongs to the journal. A partition directory never matches, because its name ends
// with the partition number.
func isJournal(name string) bool { return strings.HasSuffix(name, journalSuffix) }
