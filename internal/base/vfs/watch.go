package vfs

import (
	"io"
	"path"
	"strings"
	"sync/atomic"
	"time"
)

// A call on a hung disk neither returns nor fails, so only another goroutine can notice it. The simple way is to record
// when each call began, but that costs every write a clock read and a lock.
//
// Instead, calls count themselves in one of two generations. An observer looks at regular intervals. If the older
// generation is empty, it starts a new one. Otherwise, some call has been running ever since it last did so. Because the
// observer counts its own looks, neither a jump of the clock nor a pause of the process looks like a hung disk.

const (
	// A bulk call may take bulkPatience times as long as another before it counts as equally late. It removes data, or
	// syncs more than bulkBytes or more than maxParallelSyncs files, which takes seconds on a healthy disk.
	bulkPatience = 12
	bulkBytes    = 64 << 20
)

// Watched is a file system that knows how long its calls have been running, for each of several directories.
type Watched struct {
	inner FS
	disks []*watchedDisk
}

type watchedDisk struct {
	prefix      string
	quick, bulk calls
}

// calls counts running calls.
type calls struct {
	generation atomic.Uint32
	running    [2]atomic.Int64
	looks      int // since the generation began; used by the observer only
}

// call is a running call.
type call struct{ running *atomic.Int64 }

func (c *calls) begin() call {
	running := &c.running[c.generation.Load()%2]
	running.Add(1)
	return call{running}
}

func (c call) end() { c.running.Add(-1) }

// look returns for how many looks the oldest call has been running, at least.
func (c *calls) look() int {
	if older := (c.generation.Load() + 1) % 2; c.running[older].Load() > 0 {
		c.looks++
		return c.looks
	}
	c.generation.Add(1)
	c.looks = 0
	return 0
}

func (d *watchedDisk) begin(bulk bool) call {
	if bulk {
		return d.bulk.begin()
	}
	return d.quick.begin()
}

// Watch returns a view of fs that watches the calls in each of the directories. Other paths count towards the first.
func Watch(fs FS, dirs []string) *Watched {
	w := &Watched{inner: fs}
	for _, dir := range dirs {
		w.disks = append(w.disks, &watchedDisk{prefix: path.Clean(dir) + "/"})
	}
	return w
}

// Look returns how long the oldest call in the directory with the given index has been running, at least. One goroutine
// must call it at regular intervals. It never waits for the disk.
func (w *Watched) Look(index int, interval time.Duration) time.Duration {
	d := w.disks[index]
	if o, ok := osFSOf(w); ok && o.files.waiting.Load() > 0 {
		d.quick.looks = 0 // a call waits for a file descriptor, and not for the disk
	}
	return max(time.Duration(d.quick.look())*interval, time.Duration(d.bulk.look())*interval/bulkPatience)
}

// diskOf returns the innermost directory that contains a path.
func (w *Watched) diskOf(name string) *watchedDisk {
	found, longest := w.disks[0], 0
	for _, d := range w.disks {
		inside := strings.HasPrefix(name, d.prefix) || name == d.prefix[:len(d.prefix)-1]
		if inside && len(d.prefix) > longest {
			found, longest = d, len(d.prefix)
		}
	}
	return found
}

// osFSOf returns the operating system's file system if fs is that, or a watched view of it.
func osFSOf(fs FS) (*osFS, bool) {
	if w, ok := fs.(*Watched); ok {
		fs = w.inner
	}
	o, ok := fs.(*osFS)
	return o, ok
}

// unwatched returns the file behind a watched one, and any other file as it is.
func unwatched(file File) File {
	if f, ok := file.(*watchedFile); ok {
		return f.File
	}
	return file
}

func (w *Watched) Create(name string) (File, error) { return w.open(name, w.inner.Create) }
func (w *Watched) Open(name string) (File, error)   { return w.open(name, w.inner.Open) }

func (w *Watched) open(name string, open func(string) (File, error)) (File, error) {
	disk := w.diskOf(name)
	defer disk.quick.begin().end()
	file, err := open(name)
	if err != nil {
		return nil, err
	}
	return &watchedFile{File: file, disk: disk}, nil
}

func (w *Watched) Remove(name string) error {
	defer w.diskOf(name).bulk.begin().end()
	return w.inner.Remove(name)
}

func (w *Watched) RemoveAll(name string) error {
	defer w.diskOf(name).bulk.begin().end()
	return w.inner.RemoveAll(name)
}

func (w *Watched) Rename(from, to string) error {
	defer w.diskOf(to).quick.begin().end()
	return w.inner.Rename(from, to)
}

func (w *Watched) Link(from, to string) error {
	defer w.diskOf(to).quick.begin().end()
	return w.inner.Link(from, to)
}

func (w *Watched) MkdirAll(name string) error {
	defer w.diskOf(name).quick.begin().end()
	return w.inner.MkdirAll(name)
}

func (w *Watched) List(dir string) ([]string, error) {
	defer w.diskOf(dir).quick.begin().end()
	return w.inner.List(dir)
}

func (w *Watched) Size(name string) (int64, error) {
	defer w.diskOf(name).quick.begin().end()
	return w.inner.Size(name)
}

func (w *Watched) ModTime(name string) (time.Time, error) {
	defer w.diskOf(name).quick.begin().end()
	return w.inner.ModTime(name)
}

func (w *Watched) SetModTime(name string, t time.Time) error {
	defer w.diskOf(name).quick.begin().end()
	return w.inner.SetModTime(name, t)
}

func (w *Watched) SyncDir(dir string) error {
	defer w.diskOf(dir).quick.begin().end()
	return w.inner.SyncDir(dir)
}

// SyncDirs counts towards the directory of the first entry.
func (w *Watched) SyncDirs(dirs []string) error {
	if len(dirs) > 0 {
		defer w.diskOf(dirs[0]).begin(len(dirs) > maxParallelSyncs).end()
	}
	return w.inner.SyncDirs(dirs)
}

// SyncFiles counts towards the directory of the first file.
func (w *Watched) SyncFiles(files []File) error {
	if len(files) == 0 {
		return w.inner.SyncFiles(files)
	}
	// The list is unwrapped in place, and restored afterwards, because a flush must not allocate.
	var few [maxParallelSyncs]File
	given := append(few[:0], files...)
	defer copy(files, given)
	disk, unsynced := w.diskOf(files[0].Name()), int64(0)
	for i, file := range files {
		if f, ok := file.(*watchedFile); ok {
			files[i] = f.File
			unsynced += f.unsynced.Swap(0)
		}
	}
	defer disk.begin(len(files) > maxParallelSyncs || unsynced > bulkBytes).end()
	return w.inner.SyncFiles(files)
}

func (w *Watched) Lock(name string) (io.Closer, error) {
	defer w.diskOf(name).quick.begin().end()
	return w.inner.Lock(name)
}

func (w *Watched) Usage(dir string) (total, free int64, err error) {
	defer w.diskOf(dir).quick.begin().end()
	return w.inner.Usage(dir)
}

// watchedFile does not see the reads that go through its descriptor.
type watchedFile struct {
	File
	disk     *watchedDisk
	unsynced atomic.Int64 // bytes written since the last sync
}

func (f *watchedFile) ReadAt(p []byte, offset int64) (int, error) {
	defer f.disk.quick.begin().end()
	return f.File.ReadAt(p, offset)
}

func (f *watchedFile) ReadDisk(p []byte, offset int64) (int, error) {
	defer f.disk.quick.begin().end()
	return f.File.ReadDisk(p, offset)
}

func (f *watchedFile) WriteAt(p []byte, offset int64) (int, error) {
	defer f.disk.quick.begin().end()
	f.unsynced.Add(int64(len(p)))
	return f.File.WriteAt(p, offset)
}

func (f *watchedFile) WritevAt(buffers [][]byte, offset int64) (int64, error) {
	defer f.disk.quick.begin().end()
	n, err := f.File.WritevAt(buffers, offset)
	f.unsynced.Add(n)
	return n, err
}

func (f *watchedFile) Size() (int64, error) {
	defer f.disk.quick.begin().end()
	return f.File.Size()
}

func (f *watchedFile) Truncate(size int64) error {
	defer f.disk.quick.begin().end()
	return f.File.Truncate(size)
}

func (f *watchedFile) Sync() error {
	defer f.disk.begin(f.unsynced.Swap(0) > bulkBytes).end()
	return f.File.Sync()
}

func (f *watchedFile) Preallocate(offset, length int64) error {
	defer f.disk.quick.begin().end()
	return f.File.Preallocate(offset, length)
}

func (f *watchedFile) StartWriteback(offset, length int64) {
	defer f.disk.quick.begin().end()
	f.File.StartWriteback(offset, length)
}

// Release is a bulk call, because closing a removed file frees its space.
func (f *watchedFile) Release() error {
	defer f.disk.bulk.begin().end()
	return f.File.Release()
}
