package vfs

import (
	"sync"
	"sync/atomic"
	"unsafe"
)

// DirectBlock is the unit of writes that bypass the page cache.
const DirectBlock = 4096

// Aligned returns the part of b that starts at a multiple of DirectBlock in memory. b must be at least that long.
func Aligned(b []byte) []byte {
	return b[-uintptr(unsafe.Pointer(unsafe.SliceData(b)))%DirectBlock:]
}

// WriteDirect is like file.WriteAt, but bypasses the page cache if it can, and then waits for the disk. That is faster
// for data that is synced at once and not read again. The data still needs a Sync. To bypass the cache, p must be
// Aligned, and its length and the offset must be multiples of DirectBlock. Other writes to the file must have been synced.
func WriteDirect(file File, p []byte, offset int64) error {
	if f, ok := file.(*watchedFile); ok {
		defer f.disk.quick.begin().end()
	}
	if f, ok := unwatched(file).(*osFile); ok {
		if done, err := f.writeDirect(p, offset); done {
			f.direct.used.Store(true)
			return err
		}
		f.direct.missed.Store(true)
	}
	_, err := file.WriteAt(p, offset)
	return err
}

// directFile is a file's second descriptor, for WriteDirect. It is opened by name, so the file must not be renamed.
type directFile struct {
	open sync.Once
	fd   int
	ok   bool // fd is open

	used, missed atomic.Bool // a WriteDirect has bypassed the page cache; one has not
}

// only reports whether all writes have bypassed the page cache.
func (d *directFile) only() bool { return d.used.Load() && !d.missed.Load() }
