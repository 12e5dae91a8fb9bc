package simulation

import (
	"errors"
	"io"
	"path"
	"strings"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

var (
	// errDead is returned by every disk operation once the process is dead.
	errDead = errors.New("the process is dead")
	// errIO is the error that a failing disk returns.
	errIO = errors.New("input/output error")
)

// diskFaults are the current and upcoming faults of a host's disk.
type diskFaults struct {
	occurred   bool        // the current process has hit a disk error, or may hit one
	readFailed bool        // a read by the current process failed: partitions stay offline until it restarts
	unheard    bool        // a writeback has failed, and a sync of the current process may still report that
	cachedOnly bool        // the cache may have bytes that have failed to reach the disk
	corrupt    bool        // files have flipped bits
	fullDir    string      // paths that contain this string are out of space; "" for none
	errors     []diskError // errors to inject into upcoming operations
	powerCutAt int         // 1 if the power fails before the next change, 2 for the one after it, …; 0 for never
	changes    int         // number of changes to the disk so far, by all processes
	// preallocated is the size up to which each file can be written while the disk is full.
	preallocated map[string]int64
}

// diskError is an error that one operation returns.
type diskError struct {
	op, dir string
	after   int   // this many matching operations succeed first
	err     error // errDead kills the process
}

// clear ends all faults. Flipped bits remain.
func (d *diskFaults) clear() { d.fullDir, d.errors, d.powerCutAt = "", nil, 0 }

// startProcess clears the error state left by the previous process.
func (d *diskFaults) startProcess() {
	d.occurred = d.fullDir != "" || d.corrupt
	d.readFailed, d.unheard = false, false
}

// hasSpace reports whether a file can be created or can grow.
func (d *diskFaults) hasSpace(name string) bool {
	return d.fullDir == "" || !strings.Contains(name, d.fullDir)
}

// filesystem returns the host's disk for a process.
func (h *host) filesystem(p *process) vfs.FS {
	fs := &processFS{FS: h.disk, process: p, locked: map[string]bool{}}
	if m := h.sim.bug(); m != nil && m.Disk != nil {
		return &buggyFS{fs, m.Disk}
	}
	return fs
}

// processFS is one process's view of its host's disk. It injects the host's faults, and fails once the process is
// dead.
type processFS struct {
	vfs.FS
	process *process
	locked  map[string]bool
}

// beforeChange returns the error, if any, for an operation that is about to change the disk. It may cut the power.
func (fs *processFS) beforeChange(op, name string) error {
	h := fs.process.host
	if fs.process.Dead() {
		return errDead
	}
	h.faults.changes++
	if h.faults.powerCutAt > 0 {
		if h.faults.powerCutAt--; h.faults.powerCutAt == 0 {
			h.powerCut("before %s %s", op, name)
			return errDead
		}
	}
	if err := fs.nextError(op, name); err != nil {
		return err
	}
	if needsSpace := op == "write" || op == "create" || op == "mkdir"; needsSpace && !h.faults.hasSpace(name) {
		h.faults.occurred = true
		return vfs.ErrNoSpace
	}
	return nil
}

// nextError returns the error to inject into an operation, or nil.
func (fs *processFS) nextError(op, name string) error {
	s, h := fs.process.sim, fs.process.host
	for i := range h.faults.errors {
		e := &h.faults.errors[i]
		if e.op != op || !strings.Contains(name, e.dir) || e.err != errDead && s.diskLoss.isRecovering() {
			continue
		}
		if e.after--; e.after < 0 {
			err := e.err
			h.faults.errors = append(h.faults.errors[:i], h.faults.errors[i+1:]...)
			if err == errDead {
				h.kill("before %s %s", op, name)
				return err
			}
			h.faults.occurred = true
			rewritten := strings.Contains(name, "/keys-") && strings.HasSuffix(name, ".tmp")         // the key index tries again with a new file
			if op == "sync" && strings.Contains(name, "/logs/") && !rewritten && s.moreDirs == nil { // other directories keep working
				fs.process.syncFailedAt = s.world.Now()
			}
			s.diskLoss.noteFailure()
			s.fault("disk error", "%s %s: %v", op, name, err)
			return err
		}
	}
	return nil
}

func (fs *processFS) checkAlive() error {
	if fs.process.Dead() {
		return errDead
	}
	return nil
}

func (fs *processFS) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &processFile{File: f, fs: fs}, nil
}

func (fs *processFS) Create(name string) (vfs.File, error) {
	if err := fs.beforeChange("create", name); err != nil {
		return nil, err
	}
	return fs.wrap(fs.FS.Create(name))
}

func (fs *processFS) Open(name string) (vfs.File, error) {
	if err := fs.checkAlive(); err != nil {
		return nil, err
	}
	return fs.wrap(fs.FS.Open(name))
}

func (fs *processFS) Remove(name string) error {
	if err := fs.beforeChange("remove", name); err != nil {
		return err
	}
	return fs.FS.Remove(name)
}

func (fs *processFS) RemoveAll(name string) error {
	if err := fs.beforeChange("remove", name); err != nil {
		return err
	}
	return fs.FS.RemoveAll(name)
}

func (fs *processFS) Rename(from, to string) error {
	if err := fs.beforeChange("rename", to); err != nil {
		return err
	}
	return fs.FS.Rename(from, to)
}

func (fs *processFS) Link(from, to string) error {
	if err := fs.beforeChange("link", to); err != nil {
		return err
	}
	return fs.FS.Link(from, to)
}

func (fs *processFS) MkdirAll(name string) error {
	if err := fs.beforeChange("mkdir", name); err != nil {
		return err
	}
	return fs.FS.MkdirAll(name)
}

func (fs *processFS) SyncDir(name string) error {
	if err := fs.beforeChange("syncdir", name); err != nil {
		return err
	}
	return fs.FS.SyncDir(name)
}

func (fs *processFS) SyncDirs(names []string) error {
	for _, name := range names {
		if err := fs.SyncDir(name); err != nil {
			return err
		}
	}
	return nil
}

// SyncFiles syncs all files together, so they take only as much simulated time as a single sync.
func (fs *processFS) SyncFiles(files []vfs.File) error {
	for _, f := range files {
		if wrapped, ok := f.(*processFile); ok {
			f = wrapped.File
		}
		if err := fs.sync(f); err != nil {
			return err
		}
	}
	fs.process.waitForDisk()
	return fs.checkAlive()
}

// sync syncs a file of the host's disk. An injected error loses the file's unsynced writes.
func (fs *processFS) sync(f vfs.File) error {
	switch err := fs.beforeChange("sync", f.Name()); err {
	case nil:
		return f.Sync()
	case errDead:
		return err
	default:
		fs.process.host.faults.cachedOnly = true
		return vfs.FailSync(f, err)
	}
}

// Lock locks a file until the lock is closed or the process ends, like a real file lock.
func (fs *processFS) Lock(name string) (io.Closer, error) {
	if fs.locked[name] {
		return nil, vfs.ErrLocked
	}
	fs.locked[name] = true
	return fileLock{fs, name}, nil
}

type fileLock struct {
	fs   *processFS
	name string
}

func (l fileLock) Close() error {
	delete(l.fs.locked, l.name)
	return nil
}

type processFile struct {
	vfs.File
	fs *processFS
}

func (f *processFile) ReadAt(p []byte, off int64) (int, error) { return f.read(f.File.ReadAt, p, off) }

func (f *processFile) ReadDisk(p []byte, off int64) (int, error) {
	return f.read(f.File.ReadDisk, p, off)
}

func (f *processFile) read(read func([]byte, int64) (int, error), p []byte, off int64) (int, error) {
	if err := f.fs.checkAlive(); err != nil {
		return 0, err
	}
	if err := f.fs.nextError("read", f.Name()); err != nil {
		f.fs.process.host.faults.readFailed = true
		return 0, err
	}
	return read(p, off)
}

func (f *processFile) Preallocate(offset, length int64) error {
	faults := &f.fs.process.host.faults
	if !faults.hasSpace(f.Name()) {
		return vfs.ErrNoSpace
	}
	if faults.preallocated == nil {
		faults.preallocated = map[string]int64{}
	}
	faults.preallocated[f.Name()] = offset + length
	return nil
}

// WriteAt writes p. A write that fails still writes a random part of p, unless the process is dead.
func (f *processFile) WriteAt(p []byte, off int64) (int, error) {
	if !f.fs.process.Dead() {
		f.fs.process.host.watchCompression(f.Name(), p)
	}
	err := f.fs.beforeChange("write", f.Name())
	if err == vfs.ErrNoSpace && off+int64(len(p)) <= f.fs.process.host.faults.preallocated[f.Name()] {
		err = nil
	}
	switch err {
	case nil:
		return f.File.WriteAt(p, off)
	case errDead:
		return 0, err
	}
	n, _ := f.File.WriteAt(p[:f.fs.process.sim.rand.IntN(len(p)+1)], off)
	return n, err
}

func (f *processFile) WritevAt(buffers [][]byte, offset int64) (int64, error) {
	var written int64
	for _, b := range buffers {
		n, err := f.WriteAt(b, offset+written)
		written += int64(n)
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

func (f *processFile) Truncate(size int64) error {
	if err := f.fs.beforeChange("truncate", f.Name()); err != nil {
		return err
	}
	return f.File.Truncate(size)
}

func (f *processFile) Sync() error {
	if err := f.fs.sync(f.File); err != nil {
		return err
	}
	if path.Base(f.Name()) != metaDraft { // its writer holds a lock, on which the simulation's only thread would block
		f.fs.process.waitForDisk()
	}
	return f.fs.checkAlive()
}
