// Package openfile declares the interface of an open file. The protocol's codecs refer to files, and clients use the
// same codecs, so this is apart from package vfs, whose system calls exist only where a node can run.
package openfile

import "io"

// File is a reference-counted open file: a reader can keep using it after the owner closes or removes the file. The
// count starts at one, and the last Release closes the file. All methods are safe for concurrent use. The result of
// concurrent writes to the same range is undefined.
type File interface {
	io.ReaderAt
	// Name returns the path with which the file was opened.
	Name() string
	// WriteAt writes all of p at an offset, or returns an error and the number of bytes written.
	io.WriterAt
	// WritevAt writes the buffers consecutively, starting at offset, in as few system calls as possible. It returns the
	// number of bytes written, and a non-nil error if the write is incomplete. It may modify the buffers slice, but not
	// the bytes in it.
	WritevAt(buffers [][]byte, offset int64) (int64, error)
	// Size returns the file's size in bytes.
	Size() (int64, error)
	// Truncate sets the file's size.
	Truncate(size int64) error
	// Sync makes the file's data durable, along with the metadata needed to read it.
	Sync() error
	// Preallocate reserves disk space for a range beyond the end of the file without changing its size. It is a hint:
	// any error other than vfs.ErrNoSpace means that preallocation is not supported, or would only waste space.
	Preallocate(offset, length int64) error
	// StartWriteback asks the operating system to start writing a range to disk. It does not wait, and is only a hint.
	StartWriteback(offset, length int64)
	// ReadDisk is like ReadAt, but bypasses the page cache, after it has written the range's pending changes. It returns
	// errors.ErrUnsupported if the file system cannot do that. No other call on this open file may run at the same time.
	ReadDisk(p []byte, offset int64) (int, error)
	// Evict drops a range from the page cache, except for the pages that are in use or wait to be written.
	Evict(offset, length int64)
	// DiscardErrors keeps Sync from reporting the writes that have failed so far. It is for recovery, which does not rely on
	// the unsynced writes of an earlier process.
	DiscardErrors()
	// Retain adds a reference. It returns false if the file is already closed.
	Retain() bool
	// Release removes a reference. If it was the last one, Release closes the file and returns the error, if any.
	Release() error
	// Descriptor returns the file descriptor for zero-copy transfers. It is valid while a reference is held. ok is
	// false if the file does not have one.
	Descriptor() (fd uintptr, ok bool)
}
