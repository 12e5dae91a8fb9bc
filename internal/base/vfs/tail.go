package vfs

import (
	"io"
	"math"
	"sync"
	"sync/atomic"
)

// MaxTail is the most that a Tail holds in memory.
const MaxTail = 64 << 10

// nothingHeld is the value of Tail.from while the file has all bytes.
const nothingHeld = math.MaxInt64

var tailBuffers = sync.Pool{New: func() any { return new([MaxTail]byte) }}

// Tail is a File that can hold its last bytes in memory, so that many small appends need only one write. Through its
// methods, the file looks as if it had these bytes. They are missing for anyone who opens the file by name, and they are
// lost if the process is killed.
//
// A Tail holds only bytes for which Preallocate has reserved space, so a full disk cannot make their write fail.
// On a file system that copies on write, it therefore holds nothing. XFS can still need a block if the file shares its last
// one with a copy; the owner handles the error.
type Tail struct {
	File
	from atomic.Int64 // the position of the held bytes, or nothingHeld; changed only with mu held

	mu       sync.Mutex // guards the fields below; held while the held bytes are written
	held     []byte     // nil, or the start of one of tailBuffers
	owner    TailOwner  // set with held
	reserved struct{ from, to int64 }
	closed   bool
}

// TailOwner limits the memory of tails. Its methods are called with the tail's lock held.
type TailOwner interface {
	// Admit reports whether the tail may have MaxTail bytes of memory. If so, the owner must call Drop later.
	Admit(*Tail) bool
	// WriteHeld calls write, which is safe to repeat, and handles its error.
	WriteHeld(write func() error) error
}

// NewTail returns a Tail that shares the file's references.
func NewTail(file File) *Tail {
	t := &Tail{File: file}
	t.from.Store(nothingHeld)
	return t
}

// Hold appends the buffers in memory. offset is the end of the file. Hold returns false and changes nothing if the tail
// would then have more than limit bytes, or if it has no memory or no reserved space for them.
func (t *Tail) Hold(buffers [][]byte, offset int64, limit int, owner TailOwner) bool {
	size := 0
	for _, b := range buffers {
		size += len(b)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed || len(t.held)+size > min(limit, MaxTail) || offset < t.reserved.from || offset+int64(size) > t.reserved.to {
		return false
	}
	if t.held == nil {
		if !owner.Admit(t) {
			return false
		}
		t.held, t.owner = tailBuffers.Get().(*[MaxTail]byte)[:0], owner
	}
	if len(t.held) == 0 {
		t.from.Store(offset)
	}
	for _, b := range buffers {
		t.held = append(t.held, b...)
	}
	return true
}

// Flush writes the held bytes to the file. After an error, the tail still holds them.
func (t *Tail) Flush() error {
	if t.from.Load() == nothingHeld {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.flush()
}

func (t *Tail) flush() error {
	if len(t.held) == 0 {
		return nil
	}
	if err := t.write(); err != nil {
		retry := t.write
		if !IsNoSpace(err) {
			retry = func() error { return err }
		}
		if err := t.owner.WriteHeld(retry); err != nil {
			return err
		}
	}
	t.held = t.held[:0]
	t.from.Store(nothingHeld)
	return nil
}

func (t *Tail) write() error {
	_, err := t.File.WriteAt(t.held, t.from.Load())
	return err
}

// Drop is like Flush, but also frees the memory. It needs no reference to the file, and does nothing after Close.
func (t *Tail) Drop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.closed {
		_ = t.drop() // the owner has seen the error
	}
}

// Close is like Drop, and makes Hold return false from now on. It must be called before the last Release.
func (t *Tail) Close() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	return t.drop()
}

func (t *Tail) drop() error {
	err := t.flush()
	if err == nil && t.held != nil {
		tailBuffers.Put((*[MaxTail]byte)(t.held[:MaxTail]))
		t.held = nil
	}
	return err
}

// ReadAt waits for a writer only if it reads held bytes.
func (t *Tail) ReadAt(p []byte, offset int64) (int, error) {
	if offset+int64(len(p)) <= t.from.Load() {
		return t.File.ReadAt(p, offset)
	}
	t.mu.Lock()
	written, n := t.readHeld(p, offset)
	t.mu.Unlock()
	if written > 0 {
		if read, err := t.File.ReadAt(p[:written], offset); read < written {
			return read, err
		}
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// readHeld fills p[written:n] with held bytes. The part before that is in the file. The caller holds mu.
func (t *Tail) readHeld(p []byte, offset int64) (written, n int) {
	from := t.from.Load()
	written = int(min(max(from-offset, 0), int64(len(p))))
	n = written
	if at := max(offset-from, 0); at < int64(len(t.held)) {
		n += copy(p[written:], t.held[at:])
	}
	return written, n
}

func (t *Tail) WriteAt(p []byte, offset int64) (int, error) {
	if err := t.Flush(); err != nil {
		return 0, err
	}
	return t.File.WriteAt(p, offset)
}

func (t *Tail) WritevAt(buffers [][]byte, offset int64) (int64, error) {
	if err := t.Flush(); err != nil {
		return 0, err
	}
	return t.File.WritevAt(buffers, offset)
}

func (t *Tail) Size() (int64, error) {
	if err := t.Flush(); err != nil {
		return 0, err
	}
	return t.File.Size()
}

func (t *Tail) ReadDisk(p []byte, offset int64) (int, error) {
	if err := t.Flush(); err != nil {
		return 0, err
	}
	return t.File.ReadDisk(p, offset)
}

func (t *Tail) Sync() error {
	if err := t.Flush(); err != nil {
		return err
	}
	return t.File.Sync()
}

// Truncate also gives up the reserved space, as file systems do.
func (t *Tail) Truncate(size int64) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.flush(); err != nil {
		return err
	}
	t.reserved.from, t.reserved.to = 0, 0
	return t.File.Truncate(size)
}

func (t *Tail) Preallocate(offset, length int64) error {
	if err := t.File.Preallocate(offset, length); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if offset != t.reserved.to {
		t.reserved.from = offset
	}
	t.reserved.to = offset + length
	return nil
}

func (t *Tail) StartWriteback(offset, length int64) {
	if t.Flush() == nil {
		t.File.StartWriteback(offset, length)
	}
}

// Descriptor writes the held bytes first. The caller must not use the descriptor for bytes that are appended later.
func (t *Tail) Descriptor() (fd uintptr, ok bool) {
	if t.Flush() != nil {
		return 0, false
	}
	return t.File.Descriptor()
}
