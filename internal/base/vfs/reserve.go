package vfs

import (
	"crypto/rand"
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

const (
	// A reserve takes 1/reserveShare of its disk, but at most maxReserve bytes.
	reserveShare, maxReserve = 16, 16 << 20
	// maxFilledReserve limits a reserve on a file system that cannot allocate space without writing to it.
	maxFilledReserve = 2 << 20
	reservePiece     = 256 << 10
)

// Reserve is disk space that is set aside for the writes that lead out of a full disk. A nil Reserve has no space and is
// always whole. All methods are safe for concurrent use.
type Reserve struct {
	fs    FS
	name  string
	short atomic.Bool // the file is smaller than it should be
	quota atomic.Bool // a quota has kept the last Refill from making it whole

	mu     sync.Mutex // held while the file's size changes; guards the fields below
	target int64      // 0 until the first Refill
	fills  bool       // the file system allocates only what is written
}

// NewReserve returns the reserve that is kept in the named file. It does not touch the file: Refill creates it.
// Only the operating system's file system needs a reserve; for any other FS, the result is nil.
func NewReserve(fs FS, name string) *Reserve {
	if _, ok := osFSOf(fs); !ok {
		return nil
	}
	return &Reserve{fs: fs, name: name}
}

// Short reports whether a part of the reserve has been used and not yet refilled.
func (r *Reserve) Short() bool { return r != nil && r.short.Load() }

// OverQuota reports whether the reserve is short because a quota is used up.
func (r *Reserve) OverQuota() bool { return r != nil && r.quota.Load() }

// Use calls write. While that fails for lack of space, Use frees a piece of the reserve and calls write again, so write
// must be safe to repeat.
func (r *Reserve) Use(write func() error) error {
	for {
		if err := write(); !IsNoSpace(err) || !r.release() {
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
	size, err := r.fs.Size(r.name)
	return err == nil && size > r.target/2
}

// ReleaseSpare frees a piece of the reserve for a write that is useful but not essential, unless only half is left.
func (r *Reserve) ReleaseSpare() bool { return r.Spare() && r.release() }

// release frees one piece, and reports whether it has.
func (r *Reserve) release() bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	file, err := r.fs.Open(r.name)
	if err != nil {
		return false
	}
	defer file.Release()
	size, err := file.Size()
	if err != nil || size == 0 {
		return false
	}
	r.short.Store(true)
	// File systems reuse freed blocks only after the new size is durable.
	return file.Truncate(max(size-reservePiece, 0)) == nil && file.Sync() == nil
}

// Refill creates the reserve or makes it whole again, as far as the free space allows. It reports whether the reserve
// is whole. An error other than a lack of space counts as success, because the node can work without a reserve.
func (r *Reserve) Refill() (whole bool) {
	if r == nil {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	err := r.refill()
	whole = !IsNoSpace(err)
	r.quota.Store(errors.Is(err, ErrQuota))
	r.short.Store(!whole)
	return whole
}

func (r *Reserve) refill() error {
	total, free, err := r.fs.Usage(path.Dir(r.name))
	if err != nil {
		return err
	}
	first := r.target == 0
	if first {
		r.target = min(total/reserveShare, maxReserve)
	}
	free -= 2 * reservePiece // what Use has just freed must stay free
	if free <= 0 && r.short.Load() {
		return ErrNoSpace
	}
	file, err := r.fs.Open(r.name)
	if errors.Is(err, ErrNotExist) {
		file, err = r.fs.Create(r.name)
	}
	if err != nil {
		return err
	}
	defer file.Release()
	if first && isSparse(file) { // an earlier process has trusted Preallocate
		if err := file.Truncate(0); err != nil {
			return err
		}
	}
	size, err := file.Size()
	if err != nil || size >= r.target {
		return err
	}
	if more := min(r.target-size, free); more > 0 {
		if size, err = r.grow(file, size, more); err != nil {
			return err
		}
	}
	if size < r.target {
		return ErrNoSpace
	}
	return nil
}

// grow allocates more bytes at the end of the file, and returns the new size.
func (r *Reserve) grow(file File, size, more int64) (int64, error) {
	if !r.fills {
		switch done, err := allocate(file, size, more); {
		case err != nil:
			return size, err
		case done:
			return size + more, nil
		}
		r.fills, r.target = true, min(r.target, maxFilledReserve)
	}
	filling := make([]byte, max(min(more, r.target-size), 0))
	_, _ = rand.Read(filling) // it never fails; zeros would take no space where the file system compresses
	n, err := file.WriteAt(filling, size)
	return size + int64(n), err
}

// allocate extends a file without writing to it. If the file system cannot allocate space in that way, it leaves the size
// as it is, and returns false. ZFS accepts the request, but only checks that the space is free.
func allocate(file File, size, more int64) (done bool, _ error) {
	if err := file.Preallocate(size, more); IsNoSpace(err) {
		return false, err
	} else if err != nil {
		return false, nil
	}
	if err := file.Truncate(size + more); err != nil {
		return false, err
	}
	if isSparse(file) {
		return false, file.Truncate(size)
	}
	return true, nil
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

// Preallocate does nothing on a disk that is almost full, where it would take the space that other writes need.
func (f *reservedFile) Preallocate(offset, length int64) error {
	if _, free, err := f.fs.Usage(path.Dir(f.Name())); err == nil && free < 2*length {
		return ErrNoSpace
	}
	return f.File.Preallocate(offset, length)
}
