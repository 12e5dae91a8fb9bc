// Package loop provides time, random numbers and event loops. Code that gets all three from this package can also run
// in a simulation, where a whole cluster runs in one goroutine and a seed determines everything (package sim).
//
// A Loop runs functions one at a time, in the order in which they were queued. State that is accessed from only one
// loop needs no lock. A Runtime provides loops, the time and random numbers. Real returns the production runtime.
//
// Two functions on the same loop never run concurrently. Loop.Do only queues its function, and never calls it directly.
// A timer that is stopped from its own loop never fires afterwards. Queues are unbounded: callers must limit how much
// they queue.
package loop

import (
	"math/rand/v2"
	"sync"
	"time"
)

// Runtime provides time, random numbers and loops.
type Runtime interface {
	// Now returns the wall clock time. It may be used to measure durations within the process, and for timestamps in
	// records and log messages.
	Now() time.Time
	// Rand returns the runtime's random number generator, which is safe for concurrent use.
	Rand() *rand.Rand
	// Loop returns a new event loop. The name is for diagnostics.
	Loop(name string) Loop
	// Sleep pauses a long-running background task, leaving the CPU and the disk to other work. In a simulation it
	// returns at once.
	Sleep(d time.Duration)
}

// Loop runs functions one at a time.
type Loop interface {
	// Do queues f and returns immediately. It may be called from any goroutine, including the loop's own.
	Do(f func())
	// After queues f after a delay. stop cancels it. If stop is called on this loop, f never runs afterwards. If stop
	// is called elsewhere, f may still run.
	After(d time.Duration, f func()) (stop func())
}

// Real returns the production runtime: the wall clock, random numbers seeded by the system, and loops that use a
// goroutine only while they have something to do.
func Real() Runtime { return &realRuntime{rand: rand.New(lockedSource{})} }

type realRuntime struct{ rand *rand.Rand }

func (r *realRuntime) Now() time.Time        { return time.Now() }
func (r *realRuntime) Sleep(d time.Duration) { time.Sleep(d) }
func (r *realRuntime) Rand() *rand.Rand      { return r.rand }
func (r *realRuntime) Loop(name string) Loop { return &realLoop{name: name} }

// lockedSource uses the process-wide generator, which is safe for concurrent use.
type lockedSource struct{}

func (lockedSource) Uint64() uint64 { return rand.Uint64() }

type realLoop struct {
	name string

	mu      sync.Mutex
	queue   []func()
	spare   []func() // the last processed slice, reused for its capacity
	running bool
}

func (l *realLoop) Do(f func()) {
	l.mu.Lock()
	l.queue = append(l.queue, f)
	start := !l.running
	l.running = true
	l.mu.Unlock()
	if start {
		go l.run()
	}
}

// DoHere is like l.Do(f), but if the loop is idle, it may run f on the calling goroutine, which saves waking a thread.
// The caller must hold no lock, and must have nothing more urgent to do.
func DoHere(l Loop, f func()) {
	r, ok := l.(*realLoop)
	if !ok || !r.claim() {
		l.Do(f)
		return
	}
	f()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.running = len(r.queue) > 0; r.running {
		go r.run()
	}
}

// claim makes the caller the loop's goroutine, unless the loop has one.
func (l *realLoop) claim() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	idle := !l.running
	l.running = true
	return idle
}

func (l *realLoop) run() {
	for {
		l.mu.Lock()
		if len(l.queue) == 0 {
			l.running = false
			l.mu.Unlock()
			return
		}
		work := l.queue
		l.queue, l.spare = l.spare[:0], nil
		l.mu.Unlock()
		for i, f := range work {
			f()
			work[i] = nil
		}
		l.mu.Lock()
		l.spare = work[:0]
		l.mu.Unlock()
	}
}
