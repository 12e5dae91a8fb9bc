// Package vfs provides access to the file system. The broker reads and writes its data directory only through this
// package.
//
// There are three implementations. OS is the real file system, with vectored writes, preallocation, writeback hints and
// group syncs. Memory keeps files in memory and can simulate a power cut, which loses some or all data that was not
// synced. Faulty wraps another file system, and delays calls or makes them fail.
// Watched wraps one too, and tells how long its calls have been running.
//
// Durability follows POSIX semantics. A file's data is durable after Sync or SyncFiles has returned nil. Its name is
// durable after a later SyncDir of its directory has returned nil. If a sync fails, the data may be lost even if a
// later sync succeeds, so callers must not retry a failed sync. That holds across processes too; see settle.go.
package vfs

import (
	"errors"
	"io"
	"io/fs"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/internal/base/openfile"
)

// Errors that all implementations return. Compare them with errors.Is, but use IsNoSpace for ErrNoSpace.
var (
	ErrNotExist = fs.ErrNotExist
	ErrExist    = fs.ErrExist
	ErrNoSpace  = error(syscall.ENOSPC)
	ErrLocked   = errors.New("locked by another process")
)

// ErrQuota means that a user, a project or a ZFS dataset has used up its quota. The file system may still report free
// space.
var ErrQuota = error(syscall.EDQUOT)

// IsNoSpace reports whether a call failed because the disk is full or a quota is used up.
func IsNoSpace(err error) bool { return errors.Is(err, ErrNoSpace) || errors.Is(err, ErrQuota) }

// IsInUse reports whether a removal failed for a reason that can pass and is no fault of the disk: the file is open or
// protected, or its directory has such a file.
func IsInUse(err error) bool {
	var errno syscall.Errno
	if !errors.As(err, &errno) {
		return false
	}
	switch errno {
	case syscall.EBUSY, syscall.ETXTBSY, syscall.ESTALE, syscall.ENOTEMPTY, syscall.EEXIST, syscall.EPERM, syscall.EACCES:
		return true
	}
	return false
}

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
	// Link gives a file a second name on the same file system. It returns ErrExist if that name is taken.
	Link(from, to string) error
	// MkdirAll creates a directory and its missing parents.
	MkdirAll(name string) error
	// List returns the names in a directory in sorted order. Names of directories end with a slash.
	List(dir string) ([]string, error)
	// Size returns a file's size in bytes.
	Size(name string) (int64, error)
	// ModTime returns the time of the last write to a file, or the zero time if the file system keeps none.
	ModTime(name string) (time.Time, error)
	// SetModTime changes that time. The change need not survive a crash.
	SetModTime(name string, t time.Time) error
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

// File is a reference-counted open file.
type File = openfile.File
