// Package vfs provides access to the file system. The broker reads and writes its data directory only through this
// package.
//
// There are three implementations. OS is the real file system, with vectored writes, preallocation, writeback hints and
// group syncs. Memory keeps files in memory and can simulate a power cut, which loses some or all data that was not
// synced. Faulty wraps another file system, and delays calls or makes them fail.
//
// Durability follows POSIX semantics. A file's data is durable after Sync or SyncFiles has returned nil. Its name is
// durable after a later SyncDir of its directory has returned nil. If a sync fails, the data may be lost even if a
// later sync succeeds, so callers must not retry a failed sync.
package vfs

import (
	"errors"
	"io"
	"io/fs"
	"syscall"
	"time"
)

// Errors that all implementations return. Compare them with errors.Is.
var (
	ErrNotExist = fs.ErrNotExist
	ErrExist    = fs.ErrExist
	ErrNoSpace  = error(syscall.ENOSPC)
	ErrLocked   = errors.New("locked by another process")
)

// FS is a file system. Paths use slashes. All methods are safe for concurrent use.
type FS interface {
	// Create creates an empty file and opens it for reading and writing. It returns ErrExist if the file exists.
	Create(name string) (File, error)
	// Open opens an existing file for reading and writing.
	Open(name string) (File, error)
	// Remove removes a file or an empty directory.
	Remove(name string) error
	// RemoveAll removes a file, or a directory and its contents. It returns nil if the name does not exist.
	RemoveAll(name string) error
	// Rename moves a file or directory. It replaces an existing file.
	Rename(from, to string) error
	// MkdirAll creates a directory and its missing parents.
	MkdirAll(name string) error
	// List returns the names in a directory in sorted order. Names of directories end with a slash.
	List(dir string) ([]string, error)
	// Size returns a file's size in bytes.
	Size(name string) (int64, error)
	// ModTime returns the time of the last write to a file, or the zero time if the file system keeps none.
	ModTime(name string) (time.Time, error)
	// SyncDir makes all creations, removals and renames in a directory durable.
	SyncDir(dir string) error
	// SyncDirs is like SyncDir for many directories, but faster than syncing them one by one. After an error, none of
	// them can be assumed to be durable.
	SyncDirs(dirs []string) error
	// SyncFiles makes the data of many files durable. It is faster than calling Sync on each file. After an error, none
	// of the data can be assumed to be durable.
	SyncFiles(files []File) error
	// Lock locks a file until the returned Closer is closed or the process exits. It returns ErrLocked
	// if another process holds the lock.
	Lock(name string) (io.Closer, error)
	// Usage returns the capacity of the file system that contains a directory, and the space that this process can
	// still use, in bytes.
	Usage(dir string) (total, free int64, err error)
}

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
	// any error other than ErrNoSpace means that preallocation is not supported.
	Preallocate(offset, length int64) error
	// StartWriteback asks the operating system to start writing a range to disk. It does not wait, and is only a hint.
	StartWriteback(offset, length int64)
	// Retain adds a reference. It returns false if the file is already closed.
	Retain() bool
	// Release removes a reference. If it was the last one, Release closes the file and returns the error, if any.
	Release() error
	// Descriptor returns the file descriptor for zero-copy transfers. It is valid while a reference is held. ok is
	// false if the file does not have one.
	Descriptor() (fd uintptr, ok bool)
}
