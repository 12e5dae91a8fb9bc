package loop

import (
	"runtime"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"
)

// timerResolution is the precision of Go's timers in an otherwise idle process.
const timerResolution = time.Millisecond

func (l *realLoop) After(d time.Duration, f func()) func() {
	var stopped atomic.Bool
	run := func() {
		if !stopped.Load() {
			f()
		}
	}
	switch {
	case d <= 0:
		go l.Do(run)
	case d < timerResolution:
		short.add(shortTimer{time.Now().Add(d), l, run})
	default:
		timer := time.AfterFunc(d, func() { l.Do(run) })
		return func() {
			stopped.Store(true)
			timer.Stop()
		}
	}
	return func() { stopped.Store(true) }
}

// shortQueue serves the timers that are too short for Go's. A thread sleeps in the kernel until the first one is due.
// There is only one such thread, because each keeps a processor from running goroutines until the scheduler notices.
type shortQueue struct {
	mu      sync.Mutex
	timers  []shortTimer // sorted by due
	serving bool         // a goroutine runs serve
	alarm   alarm
}

type shortTimer struct {
	due  time.Time
	loop Loop
	run  func()
}

var short shortQueue

func (q *shortQueue) add(t shortTimer) {
	q.mu.Lock()
	i := q.dueAt(t.due)
	q.timers = slices.Insert(q.timers, i, t)
	serving := q.serving
	q.serving = true
	q.mu.Unlock()
	if !serving {
		go q.serve()
	} else if i == 0 {
		q.alarm.ring()
	}
}

// dueAt returns how many timers are due at a time.
func (q *shortQueue) dueAt(t time.Time) int {
	return sort.Search(len(q.timers), func(i int) bool { return q.timers[i].due.After(t) })
}

// serve fires timers until there are none left.
func (q *shortQueue) serve() {
	for {
		q.mu.Lock()
		now := time.Now()
		due := q.dueAt(now)
		for _, t := range q.timers[:due] {
			t.loop.Do(t.run)
		}
		if q.timers = slices.Delete(q.timers, 0, due); len(q.timers) == 0 {
			q.serving = false
			q.mu.Unlock()
			return
		}
		left := q.timers[0].due.Sub(now)
		q.mu.Unlock()
		if due > 0 {
			runtime.Gosched() // the loops that were just started may be waiting for this processor
		} else {
			q.alarm.sleep(left)
		}
	}
}
