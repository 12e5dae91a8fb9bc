package vfs

import (
	"errors"
	"math"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
)

// openFiles keeps the number of file descriptors in use below a limit. When there are too many, it asks the storage
// package to close idle files, which that package reopens on demand.
type openFiles struct {
	total     int64        // how many file descriptors the process can use
	count     atomic.Int64 // files and connections
	lent      atomic.Int64 // files that responses keep open; see Lend
	waiting   atomic.Int32 // calls that wait for a descriptor
	closeIdle atomic.Pointer[func(enough func() bool)]
	closing   atomic.Bool
}

// defaultMaxOpenFiles is used where the operating system does not report a limit.
const defaultMaxOpenFiles = 1024

const (
	// spareDescriptors is the minimum number of descriptors reserved for uses other than files and connections. If the
	// process limit is below 256, a quarter of the limit is reserved instead.
	spareDescriptors = 64
	// While there are too many open files, closeIdle is called again after minClosePause. If it finds no idle files,
	// the pause doubles, up to maxClosePause.
	minClosePause = 5 * time.Millisecond
	maxClosePause = time.Second
	// maxOpenWait is how long a call waits for a file descriptor before it fails.
	maxOpenWait = 5 * time.Second
	// maxCourtesyWait is how long a call waits before it takes one of the spare descriptors.
	maxCourtesyWait = 100 * time.Millisecond
)

// OnManyFiles registers a callback that closes idle files until enough() returns true. The file system invokes it, from
// one goroutine at a time, while the process is short of file descriptors. Files that are in use cannot be closed, so
// callers must limit how many files they use at once. OnManyFiles returns that limit. Only the operating system's file
// system has such a limit; for any other FS, the result is math.MaxInt. OnManyFiles must not be called concurrently.
func OnManyFiles(fs FS, closeIdle func(enough func() bool)) (inUse int) {
	o, ok := osFSOf(fs)
	if !ok {
		return math.MaxInt
	}
	if earlier := o.files.closeIdle.Load(); earlier != nil {
		latest := closeIdle
		closeIdle = func(enough func() bool) {
			(*earlier)(enough)
			latest(enough)
		}
	}
	o.files.closeIdle.Store(&closeIdle)
	return int(max(o.files.total/4, 1))
}

// FilesForLogs returns how many files can stay open even if the process has as many connections as it accepts.
func FilesForLogs(fs FS) int64 {
	if o, ok := osFSOf(fs); ok {
		return o.files.total / 2
	}
	return math.MaxInt64
}

// CountConnections tells the file system that the process has opened n connections. A negative n counts closed
// connections. The more descriptors connections use, the fewer are left for files.
func CountConnections(fs FS, n int64) {
	if o, ok := osFSOf(fs); ok {
		o.files.opened(n)
	}
}

// IsTooManyFiles reports whether a call failed because the process or the system has too many open files. This
// does not mean that the disk is broken, and the same call can succeed later.
func IsTooManyFiles(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// open opens a file. If the process has too many open files, it waits up to maxOpenWait for idle files to be closed.
func (o *openFiles) open(name string, flags int, mode os.FileMode) (*os.File, error) {
	waited := time.Duration(0)
	// Files can be opened faster than idle ones are closed. They must not take the descriptors for new connections.
	for ; o.count.Load() > o.total-o.spare()*3/4 && waited < maxCourtesyWait; waited += time.Millisecond {
		o.close()
		time.Sleep(time.Millisecond)
	}
	pauses := backoff.New(minClosePause, maxClosePause)
	for {
		f, err := os.OpenFile(name, flags, mode)
		if !IsTooManyFiles(err) || waited >= maxOpenWait {
			return f, err
		}
		o.close()
		pause := pauses.Next()
		o.waiting.Add(1)
		time.Sleep(pause)
		o.waiting.Add(-1)
		waited += pause
	}
}

// opened adds n to the number of descriptors in use, and starts closing idle files if there are too many.
func (o *openFiles) opened(n int64) {
	if o.count.Add(n) > o.total-o.spare() && n > 0 {
		o.close()
	}
}

func (o *openFiles) spare() int64 { return max(o.total/16, min(spareDescriptors, o.total/4)) }

// close starts closing idle files, unless that is already in progress.
func (o *openFiles) close() {
	closeIdle := o.closeIdle.Load()
	if closeIdle == nil || !o.closing.CompareAndSwap(false, true) {
		return
	}
	go func() {
		defer o.closing.Store(false)
		enough := func() bool { return o.count.Load() <= o.total-2*o.spare() }
		pauses := backoff.New(minClosePause, maxClosePause)
		for {
			before := o.count.Load()
			(*closeIdle)(enough)
			if enough() {
				return
			}
			if o.count.Load() < before {
				pauses.Reset()
			}
			time.Sleep(pauses.Next())
		}
	}()
}
