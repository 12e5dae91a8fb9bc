package server

import (
	"math/bits"
	"slices"
	"sync"
	"time"
)

const (
	// maxFreeBytes limits the total size of the buffers in a freeBuffers.
	maxFreeBytes = 16 << 20
	// A request reuses a buffer of at most maxReuse times its size, because small requests that hold large buffers could exhaust the
	// pool.
	maxReuse = 4
	// freeTimeout is how long an unused buffer is kept.
	freeTimeout = 10 * time.Second
)

// freeBuffers recycles the buffers of large requests. Allocating a new buffer for each request would make the garbage
// collector run often. Each new buffer would also have to be zeroed, which accounts for up to 10% of the time spent on
// a large produce request.
//
// Unlike a sync.Pool, it keeps no more buffers than were in use at the same
// time, and it can find a buffer of a given size.
type freeBuffers struct {
	mu      sync.Mutex
	buffers []freeBuffer // least recently used first
	bytes   int          // the total size of the buffers
	expires bool         // a call to expire is scheduled
}

type freeBuffer struct {
	data  []byte
	since time.Time
}

// take returns the smallest buffer whose size is between the two limits, or nil.
func (f *freeBuffers) take(least, most int) []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	best := -1
	for i, b := range f.buffers {
		if n := len(b.data); n >= least && n <= most && (best < 0 || n <= len(f.buffers[best].data)) {
			best = i
		}
	}
	if best < 0 {
		return nil
	}
	data := f.buffers[best].data
	f.remove(best, best+1)
	return data
}

// put adds a buffer, and removes the oldest ones if there are too many. It ignores buffers larger than maxFreeBytes.
func (f *freeBuffers) put(data []byte) {
	if len(data) > maxFreeBytes {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.buffers = append(f.buffers, freeBuffer{data, time.Now()})
	f.bytes += len(data)
	for f.bytes > maxFreeBytes {
		f.remove(0, 1)
	}
	if !f.expires {
		f.expires = true
		time.AfterFunc(freeTimeout, f.expire)
	}
}

// roundSize returns a size for a new buffer. It is up to a quarter larger than necessary, so that slightly larger
// requests can reuse the buffer later.
func roundSize(size int) int {
	step := 1 << max(0, bits.Len(uint(size))-3)
	return (size + step - 1) / step * step
}

func (f *freeBuffers) remove(from, to int) {
	for _, b := range f.buffers[from:to] {
		f.bytes -= len(b.data)
	}
	f.buffers = slices.Delete(f.buffers, from, to)
}

// expire removes the buffers that have been unused for freeTimeout.
func (f *freeBuffers) expire() {
	f.mu.Lock()
	defer f.mu.Unlock()
	unused := 0
	for unused < len(f.buffers) && time.Since(f.buffers[unused].since) >= freeTimeout {
		unused++
	}
	f.remove(0, unused)
	if f.expires = len(f.buffers) > 0; f.expires {
		time.AfterFunc(freeTimeout, f.expire)
	}
}
