package vfs

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sort"
	"sync"
	"sync/atomic"
	"time"
)

// maxParallelSyncs is how many files are synced at once: enough to keep the disk's queue full without using many
// threads.
const maxParallelSyncs = 16

// OS returns the operating system's file system. Set ownsFilesystem if little else writes to the underlying file
// system. Large groups of files are then synced with a single syncfs call. That call also flushes other processes'
// data, so it is slow on a busy shared file system. Only the process's user may use the files and directories that it creates.
func OS(ownsFilesystem bool) FS {
	files := &openFiles{total: MaxOpenFiles()}
	return &osFS{ownsFilesystem: ownsFilesystem, files: files, removals: &removals{open: files}}
}

type osFS struct {
	ownsFilesystem bool
	files          *openFiles
	removals       *removals
}

func (o *osFS) Create(name string) (File, error) {
	f, err := o.files.open(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	return o.newFile(f, err)
}

func (o *osFS) Open(name string) (File, error) {
	f, err := o.files.open(name, os.O_RDWR, 0)
	return o.newFile(f, err)
}

func (o *osFS) MkdirAll(name string) error { return os.MkdirAll(name, 0o700) }

func (o *osFS) Remove(name string) error {
	return o.removals.without(name, func() error { return os.Remove(name) })
}

func (o *osFS) RemoveAll(name string) error {
	return o.removals.without(name, func() error { return os.RemoveAll(name) })
}

func (o *osFS) Rename(from, to string) error {
	return o.removals.without(to, func() error { return os.Rename(from, to) })
}

func (o *osFS) Link(from, to string) error { return os.Link(from, to) }

func (o *osFS) List(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	names := make([]string, 0, len(entries))
	for _, entry := range entries {
		name := entry.Name()
		if entry.IsDir() {
			name += "/"
		}
		names = append(names, name)
	}
	sort.Strings(names)
	return names, nil
}

func (o *osFS) Size(name string) (int64, error) {
	info, err := os.Stat(name)
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func (o *osFS) ModTime(name string) (time.Time, error) {
	info, err := os.Stat(name)
	if err != nil {
		return time.Time{}, err
	}
	return info.ModTime(), nil
}

func (o *osFS) SetModTime(name string, t time.Time) error { return os.Chtimes(name, time.Time{}, t) }

func (o *osFS) SyncDir(dir string) error {
	f, err := o.files.open(dir, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	err = syncDirectory(f)
	if IsNoSpace(err) {
		return errors.New(err.Error()) // not wrapped, because callers would retry it like a write
	}
	return err
}

// SyncDirs syncs the directories in parallel.
func (o *osFS) SyncDirs(dirs []string) error {
	if len(dirs) == 0 {
		return nil // the usual case in a flush; must not allocate
	}
	return inParallel(len(dirs), func(i int) error { return o.SyncDir(dirs[i]) })
}

// SyncFiles syncs one or two files sequentially, and larger groups in parallel. Large groups are synced
// with syncfs if ownsFilesystem is set. Measured on virtio ext4 with 64 files of 16 KiB: 17 ms one by one,
// 7 ms in parallel, 3 ms with syncfs.
func (o *osFS) SyncFiles(files []File) error {
	if len(files) <= 2 {
		for _, f := range files {
			if err := f.Sync(); err != nil {
				return err
			}
		}
		return nil
	}
	if len(files) > maxParallelSyncs && o.ownsFilesystem {
		if f, ok := files[0].(*osFile); ok && syncFilesystem != nil {
			if err := syncFilesystem(f.fd); err != nil {
				return fmt.Errorf("sync file system of %s: %w", f.Name(), err)
			}
			return nil
		}
	}
	return inParallel(len(files), func(i int) error { return files[i].Sync() })
}

// inParallel calls do(0) through do(n-1), up to maxParallelSyncs at a time, and returns the first error.
func inParallel(n int, do func(i int) error) error {
	var (
		next  atomic.Int64
		group sync.WaitGroup
		mu    sync.Mutex
		first error
	)
	for range min(maxParallelSyncs, n) {
		group.Go(func() {
			for {
				i := int(next.Add(1)) - 1
				if i >= n {
					return
				}
				if err := do(i); err != nil {
					mu.Lock()
					if first == nil {
						first = err
					}
					mu.Unlock()
				}
			}
		})
	}
	group.Wait()
	return first
}

func (o *osFS) Lock(name string) (io.Closer, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := lockFile(f); err != nil {
		f.Close()
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return f, nil
}

func (o *osFS) Usage(dir string) (total, free int64, err error) {
	return usage(filepath.Clean(dir))
}

// osFile is an open file. fd is the descriptor of f, for direct system calls.
type osFile struct {
	f    *os.File
	fd   int
	name string
	fs   *osFS
	refs atomic.Int32
	// loans counts the references that Lend has handed out.
	loans  atomic.Int32
	direct directFile
	syncs  syncGuard
}

func (o *osFS) newFile(f *os.File, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	o.files.opened(1)
	file := &osFile{f: f, fd: int(f.Fd()), name: f.Name(), fs: o}
	file.refs.Store(1)
	return file, nil
}

func (f *osFile) Name() string                                { return f.name }
func (f *osFile) ReadAt(p []byte, off int64) (int, error)     { return f.f.ReadAt(p, off) }
func (f *osFile) WriteAt(p []byte, off int64) (int, error)    { return f.f.WriteAt(p, off) }
func (f *osFile) Truncate(size int64) error                   { return f.f.Truncate(size) }
func (f *osFile) Descriptor() (uintptr, bool)                 { return uintptr(f.fd), true }
func (f *osFile) StartWriteback(offset, length int64)         { startWriteback(f, offset, length) }
func (f *osFile) WritevAt(b [][]byte, o int64) (int64, error) { return writev(f, b, o) }

// Preallocate does nothing where a later write to the range could still fail for lack of space.
func (f *osFile) Preallocate(offset, length int64) error {
	if !f.writesInPlace() {
		return errors.ErrUnsupported
	}
	return preallocate(f, offset, length)
}

func (f *osFile) Sync() error {
	if f.direct.only() { // each write has returned its own error, so syncs may overlap
		return syncData(f)
	}
	return f.syncs.do(func() error { return syncData(f) })
}

func (f *osFile) Size() (int64, error) {
	info, err := f.f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func (f *osFile) Retain() bool { return retain(&f.refs) }

func (f *osFile) Release() error {
	if f.refs.Add(-1) == 0 {
		f.fs.files.opened(-1)
		f.closeDirect()
		return f.f.Close()
	}
	return nil
}

// retain increments the reference count unless it is zero.
func retain(refs *atomic.Int32) bool {
	for {
		n := refs.Load()
		if n <= 0 {
			return false
		}
		if refs.CompareAndSwap(n, n+1) {
			return true
		}
	}
}
