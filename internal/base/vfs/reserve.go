package vfs

import (
	"errors"
	"path"
	"sync"
	"sync/atomic"
)

// Freeing space takes space. Before a node removes old records, it writes a checkpoint; before it deletes a topic, it
// writes to the metadata log; and it cannot start without rewriting a few small files. On a disk without a free byte,
// all of these fail, and the disk stays full.
//
// So the node sets space aside in a file. When one of these writes fails, the node shortens the file by a piece and
// tries again. It does not give up the whole file at once, because another program may be filling the same disk. The
// node's own producers would also take the freed space, so the node refuses records until the file is whole again.
//
// A snapshot of the file system keeps the space of every file that it has, so shortening the file would free nothing. On
// btrfs, a snapshot leaves out nested subvolumes, so the reserve has a second file in one. The first file is still needed
// for a quota, which does not count the nested subvolume either.

const (
	// A file of the reserve takes 1/reserveShare of its disk, but at most maxReserve bytes.
	reserveShare, maxReserve = 16, 16 << 20
	// maxFilledReserve limits a file on a file system that cannot allocate space without writing to it.
	maxFilledReserve = 2 << 20
	reservePiece     = 256 << 10

	// SubvolumeSuffix turns the name of a reserve's file into that of its subvolume.
	SubvolumeSuffix = ".subvolume"
)

// NoSpaceAdvice says what to do when a disk is full and its reserve is used up.
const NoSpaceAdvice = "to free 64 MiB and some inodes on that disk, delete other files or snapshots, or enlarge it; keep the node's own files"

// The share of the reserve that a write must leave to more important ones.
const (
	leaveNothing = 0
	leaveLittle  = 1.0 / 8
	leaveHalf    = 1.0 / 2
)

// Reserve is disk space that is set aside for the writes that lead out of a full disk. A nil Reserve has no space and is
// always whole. All methods are safe for concurrent use.
type Reserve struct {
	fs    FS
	short atomic.Bool // a file is smaller than it should be
	quota atomic.Bool // a quota has kept the last Refill from making it whole

	mu       sync.Mutex // held while a file's size changes; guards the fields below
	ordinary reserveFile
	nested   reserveFile // in the subvolume; unused on other file systems than btrfs
}

// NewReserve returns the reserve that is kept in the named file. It does not touch the file: Refill creates it.
// Only the operating system's file system needs a reserve; for any other FS, the result is nil.
func NewReserve(fs FS, name string) *Reserve {
	if _, ok := osFSOf(fs); !ok {
		return nil
	}
	nested := path.Join(name+SubvolumeSuffix, path.Base(name))
	return &Reserve{fs: fs, ordinary: reserveFile{fs: fs, name: name}, nested: reserveFile{fs: fs, name: nested}}
}

// Short reports whether a part of the reserve has been used and not yet refilled.
func (r *Reserve) Short() bool { return r != nil && r.short.Load() }

// OverQuota reports whether the reserve is short because a quota is used up.
func (r *Reserve) OverQuota() bool { return r != nil && r.quota.Load() }

// Use calls write. While that fails for lack of space, Use frees a piece of the reserve and calls write again, so write
// must be safe to repeat.
func (r *Reserve) Use(write func() error) error { return r.use(leaveNothing, write) }

// UseMost is like Use, for a write that can be larger than the reserve. It leaves enough to delete a topic.
func (r *Reserve) UseMost(write func() error) error { return r.use(leaveLittle, write) }

func (r *Reserve) use(leave float64, write func() error) error {
	for {
		if err := write(); !IsNoSpace(err) || !r.release(leave, err) {
			return err
		}
	}
}

// Spare reports whether more than half of the reserve is left.
func (r *Reserve) Spare() bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	nestedIsSpare := r.nested.target == 0 || r.nested.hasMoreThan(leaveHalf)
	return nestedIsSpare && r.ordinary.hasMoreThan(leaveHalf)
}

// ReleaseSpare frees a piece of the reserve for a write that is useful but not essential, unless only half is left. The
// argument is the error of that write.
func (r *Reserve) ReleaseSpare(failure error) bool { return r.Spare() && r.release(leaveHalf, failure) }

// release frees one piece for a write that has failed, and reports whether it has.
func (r *Reserve) release(leave float64, failure error) bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	file := &r.ordinary
	if !errors.Is(failure, ErrQuota) && r.nested.hasMoreThan(leave) {
		file = &r.nested
	}
	if !file.hasMoreThan(leave) {
		return false
	}
	r.short.Store(true)
	return file.release() == nil
}

// Refill creates the reserve or makes it whole again, as far as the free space allows. It reports whether the reserve
// is whole. An error other than a lack of space counts as success, because the node can work without a reserve.
func (r *Reserve) Refill() (whole bool) {
	if r == nil {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	err := r.refillNested()
	if !IsNoSpace(err) {
		err = r.refill(&r.ordinary)
	}
	whole = !IsNoSpace(err)
	r.quota.Store(errors.Is(err, ErrQuota))
	r.short.Store(!whole)
	return whole
}

func (r *Reserve) refillNested() error {
	if r.nested.target == 0 {
		if system, err := typeOf(path.Dir(r.ordinary.name)); err != nil || system != Btrfs {
			return err
		}
		if err := makeSubvolume(path.Dir(r.nested.name)); err != nil {
			return err
		}
	}
	return r.refill(&r.nested)
}

func (r *Reserve) refill(file *reserveFile) error {
	total, free, err := r.fs.Usage(path.Dir(r.ordinary.name))
	if err != nil {
		return err
	}
	if file.target == 0 {
		if err := file.adopt(min(total/reserveShare, maxReserve)); err != nil {
			return err
		}
	}
	return file.refill(free - 2*reservePiece) // what Use has just freed must stay free
}

// FS returns a view of fs in which every call that needs space uses the reserve.
func (r *Reserve) FS(fs FS) FS {
	if r == nil {
		return fs
	}
	return &reservedFS{fs, r}
}

type reservedFS struct {
	FS
	reserve *Reserve
}

func (f *reservedFS) Create(name string) (file File, err error) {
	err = f.reserve.Use(func() error { file, err = f.FS.Create(name); return err })
	return f.wrap(file, err)
}

func (f *reservedFS) Open(name string) (File, error) { return f.wrap(f.FS.Open(name)) }

func (f *reservedFS) wrap(file File, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	return &reservedFile{file, f}, nil
}

func (f *reservedFS) Rename(from, to string) error {
	return f.reserve.Use(func() error { return f.FS.Rename(from, to) })
}

func (f *reservedFS) MkdirAll(name string) error {
	return f.reserve.Use(func() error { return f.FS.MkdirAll(name) })
}

func (f *reservedFS) SyncFiles(files []File) error {
	inner := make([]File, len(files))
	for i, file := range files {
		inner[i] = file
		if reserved, ok := file.(*reservedFile); ok {
			inner[i] = reserved.File
		}
	}
	return f.FS.SyncFiles(inner)
}

type reservedFile struct {
	File
	fs *reservedFS
}

func (f *reservedFile) WriteAt(p []byte, offset int64) (n int, err error) {
	err = f.fs.reserve.Use(func() error { n, err = f.File.WriteAt(p, offset); return err })
	return n, err
}

func (f *reservedFile) Truncate(size int64) error {
	return f.fs.reserve.Use(func() error { return f.File.Truncate(size) })
}

// Preallocate does nothing on a disk that is almost full, where it would take the space that other writes need.
func (f *reservedFile) Preallocate(offset, length int64) error {
	if _, free, err := f.fs.Usage(path.Dir(f.Name())); err == nil && free < 2*length {
		return ErrNoSpace
	}
	return f.File.Preallocate(offset, length)
}
