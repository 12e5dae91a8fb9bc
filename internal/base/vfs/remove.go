package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// Removing a large file is slow, because the file system has to return its blocks to the disk, and many virtual disks
// do nothing else in the meantime. On ext4 mounted with -o discard, freeing one gigabyte blocked syncs of all other
// files for 0.3 to 0.6 s in our measurements. A large file is therefore unlinked but kept open. A goroutine then frees
// these files one at a time, piece by piece, pausing after each piece for much longer than it took to free that piece.
const (
	largeFile = 16 << 20
	// The pause after each piece is the time it took to free the piece, multiplied by removePause and capped at
	// maxRemovePause.
	removePause    = 50
	maxRemovePause = 10 * time.Second
	// While the file is open through another descriptor, a reader may still need its contents. Instead of truncating
	// such a file, the goroutine checks again every readerCheck, up to maxReaderChecks times. After that it closes the
	// file, and the space is freed all at once when the last reader closes it.
	readerCheck     = 100 * time.Millisecond
	maxReaderChecks = 10
	// The total size of the removed files that are still open is limited to 1/removedShare of the free space. Beyond
	// that, the goroutine stops pausing.
	removedShare = 4
)

// freedPiece is the number of bytes freed at a time. Pages of the file may still sit in a socket's send queue, where
// sendfile put them for a slow consumer. Their contents must not change, but if a truncation removes only part of a
// page, Linux zeroes that part. Linux can also combine up to 2^11 pages into one large page, which is aligned to its
// size. Pieces match the size and alignment of the largest such page, so they never split a page.
var freedPiece = int64(os.Getpagesize()) << 11

// removals tracks large files that have been removed but not yet closed.
type removals struct {
	open *openFiles

	mu    sync.Mutex // guards the fields below
	files []removedFile
	bytes int64
}

type removedFile struct {
	*os.File
	size int64
}

// The without method calls remove, which removes or replaces the named file. If the file is large, its space is freed
// later.
func (r *removals) without(name string, remove func() error) error {
	info, err := os.Lstat(name)
	if err != nil || !info.Mode().IsRegular() || info.Size() < largeFile || !r.spaceFor(info.Size(), filepath.Dir(name)) {
		return remove()
	}
	if system, err := typeOf(name); err != nil || system.mayBeRemote() { // an open file would stay in its directory
		return remove()
	}
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return remove()
	}
	if err := remove(); err != nil {
		f.Close()
		return err
	}
	r.open.opened(1)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.files = append(r.files, removedFile{f, info.Size()})
	r.bytes += info.Size()
	if len(r.files) == 1 {
		go r.close(filepath.Dir(name))
	}
	return nil
}

// spaceFor reports whether there is enough free disk space, and enough spare file descriptors, to keep the removed
// files open for a while. The more argument is the size of an additional file about to be removed, or 0.
func (r *removals) spaceFor(more int64, dir string) bool {
	_, free, err := usage(dir)
	for errors.Is(err, os.ErrNotExist) && dir != filepath.Dir(dir) { // the directory may have been removed, too
		dir = filepath.Dir(dir)
		_, free, err = usage(dir)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return err == nil && r.bytes+more <= free/removedShare && int64(len(r.files)) < r.open.spare()/2
}

// close frees and closes all files in r.files. dir is any directory on the file system that contains them.
func (r *removals) close(dir string) {
	for {
		r.mu.Lock()
		f := r.files[0]
		r.mu.Unlock()
		r.shrink(f, dir)
		r.free(dir, f.Close)
		r.open.opened(-1)
		r.mu.Lock()
		r.files, r.bytes = r.files[1:], r.bytes-f.size
		done := len(r.files) == 0
		r.mu.Unlock()
		if done {
			return
		}
	}
}

// shrink truncates a file step by step until one piece is left, unless the file has readers.
func (r *removals) shrink(f removedFile, dir string) {
	for checks := 0; !onlyDescriptor(f.File); checks++ {
		if checks == maxReaderChecks || !r.spaceFor(0, dir) {
			return
		}
		time.Sleep(readerCheck)
	}
	for size := (f.size - 1) / freedPiece * freedPiece; size > 0; size -= freedPiece {
		if r.free(dir, func() error {
			// The file system frees the blocks when the new size becomes durable.
			return errors.Join(f.Truncate(size), f.Sync())
		}) != nil {
			return
		}
	}
}

// free calls f, which frees some blocks, and then pauses unless the disk is almost full.
func (r *removals) free(dir string, f func() error) error {
	began := time.Now()
	err := f()
	if took := time.Since(began); r.spaceFor(0, dir) {
		time.Sleep(min(removePause*took, maxRemovePause))
	}
	return err
}
