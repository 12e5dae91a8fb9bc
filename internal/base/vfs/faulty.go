package vfs

import (
	"io"
	"path"
	"strings"
	"sync"
	"time"
)

// Rule makes calls fail or delays them. It matches calls by operation and file name.
type Rule struct {
	// Op is the operation: one of the values of Change.Op, or "open", "read", "list", "size", "preallocate" or "lock".
	// An empty string matches all operations.
	Op string
	// Name is a pattern for path.Match. It is matched against the last element of the file's path, or, if the pattern
	// contains a slash, against the whole path. An empty string matches all files.
	Name string
	// Skip is the number of matching calls that succeed before the rule applies.
	Skip int
	// Times is the number of calls to which the rule then applies; 0 means all.
	Times int
	// Delay is how long the call sleeps before it proceeds.
	Delay time.Duration
	// Wait runs before the call proceeds, and may block. It may be nil.
	Wait func(op, name string)
	// Err is the error that the call returns. If it is nil, the call is only delayed.
	Err error
	// Partial makes a failing write store some of its bytes before it returns Err.
	Partial bool

	seen int
}

// Faulty wraps a file system and injects faults. On a Memory, a failed sync loses the file's unsynced writes; see FailSync.
type Faulty struct {
	inner FS
	mu    sync.Mutex
	rules []*Rule
}

// NewFaulty returns a Faulty with no rules.
func NewFaulty(inner FS) *Faulty { return &Faulty{inner: inner} }

// Add adds a rule. If several rules apply to a call, only the one that was added first takes effect.
func (f *Faulty) Add(r Rule) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.rules = append(f.rules, &r)
}

// Clear removes all rules.
func (f *Faulty) Clear() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.rules = nil
}

func (f *Faulty) check(op, name string) (partial bool, err error) {
	f.mu.Lock()
	var match *Rule
	for _, r := range f.rules {
		if !r.matches(op, name) {
			continue
		}
		r.seen++
		if r.seen > r.Skip && (r.Times == 0 || r.seen <= r.Skip+r.Times) {
			match = r
			break
		}
	}
	f.mu.Unlock()
	if match == nil {
		return false, nil
	}
	if match.Delay > 0 {
		time.Sleep(match.Delay)
	}
	if match.Wait != nil {
		match.Wait(op, name)
	}
	if match.Err == nil {
		return false, nil
	}
	return match.Partial, pathError(op, name, match.Err)
}

func (r *Rule) matches(op, name string) bool {
	if r.Op != "" && r.Op != op {
		return false
	}
	if r.Name == "" {
		return true
	}
	if !strings.Contains(r.Name, "/") {
		name = path.Base(name)
	}
	ok, _ := path.Match(r.Name, name)
	return ok
}

func (f *Faulty) Create(name string) (File, error) {
	if _, err := f.check("create", name); err != nil {
		return nil, err
	}
	return f.wrap(f.inner.Create(name))
}

func (f *Faulty) Open(name string) (File, error) {
	if _, err := f.check("open", name); err != nil {
		return nil, err
	}
	return f.wrap(f.inner.Open(name))
}

func (f *Faulty) wrap(file File, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	return &faultyFile{file, f}, nil
}

func (f *Faulty) Remove(name string) error {
	if _, err := f.check("remove", name); err != nil {
		return err
	}
	return f.inner.Remove(name)
}

func (f *Faulty) RemoveAll(name string) error {
	if _, err := f.check("removeall", name); err != nil {
		return err
	}
	return f.inner.RemoveAll(name)
}

func (f *Faulty) Rename(from, to string) error {
	if _, err := f.check("rename", to); err != nil {
		return err
	}
	return f.inner.Rename(from, to)
}

func (f *Faulty) Link(from, to string) error {
	if _, err := f.check("link", to); err != nil {
		return err
	}
	return f.inner.Link(from, to)
}

func (f *Faulty) MkdirAll(name string) error {
	if _, err := f.check("mkdir", name); err != nil {
		return err
	}
	return f.inner.MkdirAll(name)
}

func (f *Faulty) List(dir string) ([]string, error) {
	if _, err := f.check("list", dir); err != nil {
		return nil, err
	}
	return f.inner.List(dir)
}

func (f *Faulty) Size(name string) (int64, error) {
	if _, err := f.check("size", name); err != nil {
		return 0, err
	}
	return f.inner.Size(name)
}

func (f *Faulty) ModTime(name string) (time.Time, error) {
	if _, err := f.check("size", name); err != nil {
		return time.Time{}, err
	}
	return f.inner.ModTime(name)
}

func (f *Faulty) SetModTime(name string, t time.Time) error { return f.inner.SetModTime(name, t) }

func (f *Faulty) SyncDir(dir string) error {
	if _, err := f.check("syncdir", dir); err != nil {
		return err
	}
	return f.inner.SyncDir(dir)
}

func (f *Faulty) SyncDirs(dirs []string) error {
	for _, dir := range dirs {
		if _, err := f.check("syncdir", dir); err != nil {
			return err
		}
	}
	return f.inner.SyncDirs(dirs)
}

func (f *Faulty) SyncFiles(files []File) error {
	inner := make([]File, len(files))
	for i, file := range files {
		inner[i] = file
		if wrapped, ok := file.(*faultyFile); ok {
			inner[i] = wrapped.File
		}
		if _, err := f.check("sync", file.Name()); err != nil {
			return FailSync(inner[i], err)
		}
	}
	return f.inner.SyncFiles(inner)
}

func (f *Faulty) Lock(name string) (io.Closer, error) {
	if _, err := f.check("lock", name); err != nil {
		return nil, err
	}
	return f.inner.Lock(name)
}

func (f *Faulty) Usage(dir string) (total, free int64, err error) { return f.inner.Usage(dir) }

// faultyFile has no file descriptor, because I/O through a descriptor would bypass the rules.
type faultyFile struct {
	File
	fs *Faulty
}

func (f *faultyFile) ReadAt(p []byte, off int64) (int, error) {
	if _, err := f.fs.check("read", f.Name()); err != nil {
		return 0, err
	}
	return f.File.ReadAt(p, off)
}

func (f *faultyFile) ReadDisk(p []byte, off int64) (int, error) {
	if _, err := f.fs.check("read", f.Name()); err != nil {
		return 0, err
	}
	return f.File.ReadDisk(p, off)
}

func (f *faultyFile) WriteAt(p []byte, off int64) (int, error) {
	partial, err := f.fs.check("write", f.Name())
	if err == nil {
		return f.File.WriteAt(p, off)
	}
	if !partial {
		return 0, err
	}
	n, _ := f.File.WriteAt(p[:len(p)/2], off)
	return n, err
}

func (f *faultyFile) WritevAt(buffers [][]byte, offset int64) (int64, error) {
	partial, err := f.fs.check("write", f.Name())
	if err == nil {
		return f.File.WritevAt(buffers, offset)
	}
	if !partial {
		return 0, err
	}
	n, _ := f.File.WriteAt(buffers[0][:len(buffers[0])/2], offset)
	return int64(n), err
}

func (f *faultyFile) Truncate(size int64) error {
	if _, err := f.fs.check("truncate", f.Name()); err != nil {
		return err
	}
	return f.File.Truncate(size)
}

func (f *faultyFile) Sync() error {
	if _, err := f.fs.check("sync", f.Name()); err != nil {
		return FailSync(f.File, err)
	}
	return f.File.Sync()
}

func (f *faultyFile) Preallocate(offset, length int64) error {
	if _, err := f.fs.check("preallocate", f.Name()); err != nil {
		return err
	}
	return f.File.Preallocate(offset, length)
}

func (f *faultyFile) Descriptor() (uintptr, bool) { return 0, false }
