// Package sim simulates time, event loops and a network in one goroutine. Packages that use only loop.Runtime, vfs.FS
// and peer.Network run in it unchanged.
//
// A seed determines everything: given the same seed and the same calls, a World runs the same functions in the same
// order at the same virtual times, on any machine. The seed also decides the order of functions that are due at the
// same time, so code cannot rely on an accidental ordering. Functions on the same loop always run in order.
//
// Only tests use this package. It is not safe for concurrent use. Simulated disks are in package vfs.
package sim

import (
	"container/heap"
	"encoding/binary"
	"hash/fnv"
	"math/rand/v2"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
)

// Epoch is the time at which every World begins.
var Epoch = time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC)

// World is a simulation with its own clock, random number generator and event queue.
type World struct {
	now    time.Time
	rand   *rand.Rand
	events eventHeap
	seq    uint64
	steps  uint64
	trace  uint64
}

// New returns a World.
func New(seed uint64) *World {
	return &World{now: Epoch, rand: rand.New(rand.NewPCG(seed, 0x67726567)), trace: 14695981039346656037}
}

// Now returns the virtual time. It changes only between events.
func (w *World) Now() time.Time { return w.now }

// Rand returns the World's random number generator.
func (w *World) Rand() *rand.Rand { return w.rand }

// Loop returns an event loop. Its name is part of the trace.
func (w *World) Loop(name string) loop.Loop { return &simLoop{world: w, name: name} }

// Sleep returns immediately.
func (w *World) Sleep(time.Duration) {}

// Steps returns how many events have run.
func (w *World) Steps() uint64 { return w.steps }

// Trace returns a hash of all events so far: when each one ran, and on which loop. Two runs with different events
// almost certainly have different traces.
func (w *World) Trace() uint64 { return w.trace }

// Note mixes a value observed by the test into the trace.
func (w *World) Note(text string) {
	h := fnv.New64a()
	var seed [8]byte
	binary.LittleEndian.PutUint64(seed[:], w.trace)
	h.Write(seed[:])
	h.Write([]byte(text))
	w.trace = h.Sum64()
}

// Step runs the next event. It reports whether there was one.
func (w *World) Step() bool {
	for len(w.events) > 0 {
		e := heap.Pop(&w.events).(*event)
		if e.stopped {
			continue
		}
		if e.at.After(w.now) {
			w.now = e.at
		}
		w.steps++
		w.mix(e)
		e.run()
		return true
	}
	return false
}

// Run advances virtual time by d, running all events that fall due.
func (w *World) Run(d time.Duration) {
	until := w.now.Add(d)
	for {
		next := w.next()
		if next == nil || next.at.After(until) {
			w.now = until
			return
		}
		w.Step()
	}
}

// RunUntil runs events until done returns true or d of virtual time has passed. It returns the result of the last call
// to done.
func (w *World) RunUntil(d time.Duration, done func() bool) bool {
	until := w.now.Add(d)
	for !done() {
		next := w.next()
		if next == nil || next.at.After(until) {
			w.now = until
			return done()
		}
		w.Step()
	}
	return true
}

// Schedule runs f once after d, outside any loop.
func (w *World) Schedule(d time.Duration, f func()) (stop func()) {
	return w.at("", w.now.Add(max(d, 0)), f)
}

func (w *World) next() *event {
	for len(w.events) > 0 && w.events[0].stopped {
		heap.Pop(&w.events)
	}
	if len(w.events) == 0 {
		return nil
	}
	return w.events[0]
}

func (w *World) at(name string, at time.Time, f func()) (stop func()) {
	w.seq++
	e := &event{at: at, order: w.rand.Uint64(), seq: w.seq, loop: name, run: f}
	heap.Push(&w.events, e)
	return func() { e.stopped = true }
}

func (w *World) mix(e *event) {
	const prime = 1099511628211
	w.trace = (w.trace ^ uint64(e.at.UnixNano())) * prime
	w.trace = (w.trace ^ e.seq) * prime
	for i := range len(e.loop) {
		w.trace = (w.trace ^ uint64(e.loop[i])) * prime
	}
}

// simLoop is a loop.Loop. Only the first function in its queue has an event in the World's heap, so functions on one
// loop run in order, while the seed decides how different loops interleave.
type simLoop struct {
	world  *World
	name   string
	queue  []func()
	queued bool
}

func (l *simLoop) Do(f func()) {
	l.queue = append(l.queue, f)
	l.arm()
}

func (l *simLoop) arm() {
	if l.queued || len(l.queue) == 0 {
		return
	}
	l.queued = true
	l.world.at(l.name, l.world.now, func() {
		l.queued = false
		f := l.queue[0]
		l.queue = l.queue[1:]
		l.arm()
		f()
	})
}

func (l *simLoop) After(d time.Duration, f func()) (stop func()) {
	stopped := false
	stopEvent := l.world.at(l.name, l.world.now.Add(max(d, 0)), func() {
		l.Do(func() {
			if !stopped {
				f()
			}
		})
	})
	return func() { stopped = true; stopEvent() }
}

type event struct {
	at      time.Time
	order   uint64 // random tie-breaker for events due at the same time
	seq     uint64
	loop    string
	run     func()
	stopped bool
}

type eventHeap []*event

func (h eventHeap) Len() int { return len(h) }
func (h eventHeap) Less(i, j int) bool {
	if c := h[i].at.Compare(h[j].at); c != 0 {
		return c < 0
	}
	return h[i].order < h[j].order
}
func (h eventHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *eventHeap) Push(x any)   { *h = append(*h, x.(*event)) }
func (h *eventHeap) Pop() any {
	old := *h
	last := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	return last
}
