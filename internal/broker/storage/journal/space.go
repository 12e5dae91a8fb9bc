package journal

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// The journal's size follows the load. It adds a file whenever it has no suitable spare, and removes the spares that it
// has not needed for a while.
//
// A new file only has its space reserved. During its first use, each sync also updates the file system's metadata, and
// takes two or three times as long. Filling the file with zeros would avoid that, but would take bandwidth just when the
// load has risen.
const (
	// FirstFileSize is the size of the smallest files.
	FirstFileSize = 256 << 10
	// If a file fills up within GrowInterval, the next one is fileGrowth times as large, up to maxFileSize.
	GrowInterval = 2 * time.Second
	fileGrowth   = 8
	maxFileSize  = 64 << 20
	// MaxSize limits the journal's total size, and so the time of a recovery. The journal also takes at most
	// 1/diskShare of the disk.
	MaxSize   = 1 << 30
	diskShare = 50
	// manyFiles is the least number of files in a journal at its limit. Space comes back a file at a time.
	manyFiles = 8
	// SpareLifetime is how long an unused file is kept for the next burst.
	SpareLifetime = 10 * time.Minute
)

// fileSizeFor returns the size of the smallest file that takes a frame.
func fileSizeFor(frame int) int64 { return int64(roundUp(frame) + BlockSize) }

// nextSize returns the size that the file after the current one should have. The caller must hold mu.
func (j *Journal) nextSize() int64 {
	size := j.current.size
	filledQuickly := j.Runtime.Now().Sub(j.current.since) < GrowInterval
	switch {
	case j.current.oversized, j.current.condemned:
		size /= fileGrowth
	case filledQuickly, len(j.full) >= manyFiles:
		size *= fileGrowth
	}
	size = min(size, maxFileSize, j.limit.Load()/manyFiles)
	return max(size-size%BlockSize, j.FirstSize)
}

// closestSpare returns the smallest usable spare file of the wanted size or more, or else the largest of at least the
// given size, or nil. Of equal files it takes the one that was used last, so that a surplus expires. The caller must hold mu.
func (j *Journal) closestSpare(wanted, least int64) (best *journalFile) {
	hasBlock := j.current.used+BlockSize <= j.current.size
	for _, f := range j.spare {
		canUnlist := hasBlock && f.last < j.oldest(j.last+1)
		switch {
		case f.size < least, f.condemned, j.isListed(f) && !canUnlist:
		case best == nil, best.size < wanted && f.size >= best.size, f.size >= wanted && f.size <= best.size:
			best = f
		}
	}
	return best
}

// updateLimit fits the limit to the disk. As that fills up, the journal leaves half of the remaining space to the logs.
func (j *Journal) updateLimit() {
	if total, free, err := j.Directory.Usage(); err == nil {
		j.limit.Store(min(MaxSize, total/diskShare, (j.size.Load()+free)/2))
	}
}

// grow adds a file of the wanted size, or as much of that as the limit allows. If that is less than the given size, or if
// space or file descriptors are short, it does nothing.
func (j *Journal) grow(wanted, least int64) error {
	j.updateLimit()
	room := j.limit.Load() - j.size.Load()
	if room < max(least, j.FirstSize) {
		return nil
	}
	err := j.addFile(min(wanted, room-room%BlockSize))
	if err == nil || errors.Is(err, errClosed) || vfs.IsNoSpace(err) || vfs.IsTooManyFiles(err) {
		return nil
	}
	return fmt.Errorf("create journal file: %w", err)
}

// addSmallFile adds a small file, even if the journal is at its limit.
func (j *Journal) addSmallFile() error { return j.addFile(j.FirstSize) }

func (j *Journal) addFile(size int64) error {
	file, err := j.createFile(size)
	if file == nil {
		return err
	}
	if err == nil {
		err = j.Directory.SyncDraft(file)
	}
	if err == nil {
		err = j.FS.SyncDir(j.Path)
	}
	j.resizing.Lock()
	defer j.resizing.Unlock()
	if j.closed {
		_ = file.Release() // the next process can use the file
		return errClosed
	}
	if err != nil {
		_ = file.Release()
		_ = j.FS.Remove(file.Name())
		return err
	}
	j.add(&journalFile{file: file, size: size, since: j.Runtime.Now()})
	return nil
}

func (j *Journal) add(f *journalFile) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.size.Add(f.size)
	if j.current == nil {
		j.current = f
	} else {
		j.spare = append(j.spare, f)
	}
}

// createFile creates a file and reserves its space. If only that fails, it returns the file with the error.
func (j *Journal) createFile(size int64) (vfs.File, error) {
	j.resizing.Lock()
	defer j.resizing.Unlock()
	if j.closed { // another process may already be using the directory
		return nil, errClosed
	}
	j.made++
	file, err := j.FS.Create(path.Join(j.Path, fmt.Sprintf(journalNamePattern, j.made)))
	if err != nil {
		return nil, err
	}
	if err := file.Preallocate(0, size); vfs.IsNoSpace(err) {
		return file, err
	}
	return file, file.Truncate(size)
}

// Shrink gives back the space that the load no longer needs, or that the disk cannot spare. It is called periodically.
func (j *Journal) Shrink() error {
	if j.Directory.Stuck() { // the caller has other directories to look after
		return nil
	}
	j.updateLimit()
	now := j.Runtime.Now()
	isSurplus := func(f *journalFile) bool {
		return f.size > j.FirstSize && (now.Sub(f.since) > SpareLifetime || j.size.Load() > j.limit.Load())
	}
	j.mu.Lock()
	due := j.current != nil && j.earlier == nil
	if due {
		j.current.oversized = j.current.size > j.FirstSize && now.Sub(j.current.since) > PassTime
		due = j.current.oversized || slices.ContainsFunc(j.spare, isSurplus)
	}
	j.mu.Unlock()
	if !due {
		return nil
	}
	// This frame ends an oversized file, and says which frames are still needed.
	if _, err := j.append(BlockSize, func() error { return j.writeEntries() }); err != nil && !vfs.IsNoSpace(err) {
		return j.Directory.DiskError(err)
	}
	if err := j.SyncFrames(); err != nil {
		return err
	}
	return j.removeSpares(isSurplus)
}

// removeSpares removes the unwanted spare files, as far as recovery no longer needs them.
func (j *Journal) removeSpares(unwanted func(*journalFile) bool) (err error) {
	j.resizing.Lock()
	defer j.resizing.Unlock()
	var gone []*journalFile
	j.mu.Lock()
	j.spare = slices.DeleteFunc(j.spare, func(f *journalFile) bool {
		if j.closed || f.last >= j.needed || !unwanted(f) {
			return false
		}
		gone = append(gone, f)
		j.size.Add(-f.size)
		return true
	})
	j.mu.Unlock()
	for _, f := range gone {
		err = cmp.Or(err, f.file.Release(), j.Directory.Remove(f.file.Name()))
	}
	if err = cmp.Or(err, j.FS.SyncDir(j.Path)); err != nil && !vfs.IsTooManyFiles(err) {
		j.Directory.Fail(err) // the next start finds the file again
	}
	return err
}

// Condemn marks all present files for removal, because they may have erased records.
func (j *Journal) Condemn() {
	j.mu.Lock()
	for _, f := range j.allFiles() {
		f.condemned = true
	}
	j.mu.Unlock()
	j.loop.Do(j.releaseEarlier)
}

// Purged removes the condemned files that recovery no longer needs, and reports whether all are gone.
func (j *Journal) Purged() (bool, error) {
	if _, used := j.LastFrame(); used {
		// This frame moves on to a new file, and says which frames are still needed.
		if err := j.appendNow(func() error { return j.writeEntries() }); err != nil {
			return false, err
		}
	}
	isCondemned := func(f *journalFile) bool { return f.condemned }
	err := j.removeSpares(isCondemned)
	j.resizing.Lock() // wait for a removal that has just begun
	defer j.resizing.Unlock()
	j.mu.Lock()
	defer j.mu.Unlock()
	done := !slices.ContainsFunc(j.allFiles(), isCondemned)
	return done, cmp.Or(err, j.Directory.Failed())
}

// Close closes the journal files. In a clean shutdown, it also removes them. Otherwise it leaves them on disk for
// recovery when the node restarts.
func (j *Journal) Close(clean bool) error {
	var err error
	if _, used := j.LastFrame(); used && clean {
		err = j.remove()
	}
	j.resizing.Lock()
	defer j.resizing.Unlock()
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
func (j *Journal) remove() error {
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
	return removeJournal(j.FS, j.Path, last)
}

// Discard removes the journal in dir without reading it.
func Discard(fs vfs.FS, dir string) error { return removeJournal(fs, dir, "") }

// removeJournal removes the journal files in dir. If last != "", that file is removed after all the others.
func removeJournal(fs vfs.FS, dir, last string) error {
	names, err := fs.List(dir)
	if err != nil {
		return err
	}
	found := false
	for _, name := range names {
		if name = path.Join(dir, name); IsFile(name) && name != last {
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

// IsFile reports whether a file belongs to the journal. A partition directory never matches, because its name ends
// with the partition number.
func IsFile(name string) bool { return strings.HasSuffix(name, journalSuffix) }
