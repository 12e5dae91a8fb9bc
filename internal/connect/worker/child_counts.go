package worker

import (
	"sync/atomic"
	"time"
)

// counts carries a task's Activity from a child to the worker. The worker adds it to its own Activity, so a task's
// counters go on when its process restarts.
type counts struct {
	Added  [8]int64 // see Activity.counters
	Gauges [3]int64 // see Activity.gauges
	Sums   [4]float64
	Values [4]int // how many values each sum has; see Activity.recents
}

func (a *Activity) counters() [8]*atomic.Int64 {
	return [...]*atomic.Int64{&a.Read, &a.Written, &a.Errors, &a.Skipped, &a.Logged, &a.Retries, &a.DeadLetters, &a.LostDeadLetters}
}

func (a *Activity) gauges() [3]*atomic.Int64 {
	return [...]*atomic.Int64{&a.Active, &a.LastError, &a.LastCommit}
}

func (a *Activity) recents() [4]*Recent {
	return [...]*Recent{&a.Reads, &a.Writes, &a.Transfers, &a.CommitDelays}
}

// take returns what has happened since the last call.
func (a *Activity) take() (c counts) {
	for i, counter := range a.counters() {
		c.Added[i] = counter.Swap(0)
	}
	for i, gauge := range a.gauges() {
		c.Gauges[i] = gauge.Load()
	}
	for i, r := range a.recents() {
		r.mu.Lock()
		c.Sums[i], c.Values[i] = r.current.sum+r.earlier.sum, r.current.count+r.earlier.count
		r.current, r.earlier = values{}, values{}
		r.mu.Unlock()
	}
	return c
}

func (a *Activity) add(c *counts) {
	for i, counter := range a.counters() {
		counter.Add(c.Added[i])
	}
	for i, gauge := range a.gauges() {
		if c.Gauges[i] != 0 || gauge == &a.Active { // a new process does not know the earlier times
			gauge.Store(c.Gauges[i])
		}
	}
	for i, r := range a.recents() {
		r.addAll(values{c.Sums[i], c.Values[i]})
	}
}

// sendEvery passes changes to send at intervals. The returned function sends the last ones, and stops.
func (a *Activity) sendEvery(interval time.Duration, send func(*counts)) (stop func()) {
	stopping, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		var unchanged counts
		for last := false; !last; {
			select {
			case <-stopping:
				last = true
			case <-ticker.C:
			}
			if c := a.take(); c != unchanged {
				unchanged.Gauges = c.Gauges
				send(&c)
			}
		}
	}()
	return func() {
		close(stopping)
		<-stopped
	}
}
