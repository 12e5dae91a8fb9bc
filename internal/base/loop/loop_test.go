package loop

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestLoopRunsFunctionsInOrder(t *testing.T) {
	l := Real().Loop("l")
	var running, last atomic.Int64
	var done sync.WaitGroup
	done.Add(1000)
	for i := range int64(1000) {
		l.Do(func() {
			defer done.Done()
			if running.Add(1) != 1 {
				t.Error("two functions ran concurrently")
			}
			if i > 0 && last.Load() != i-1 {
				t.Errorf("function %d ran after function %d", i, last.Load())
			}
			last.Store(i)
			running.Add(-1)
		})
	}
	done.Wait()
}

func TestTimersFireAfterTheirDelayUnlessStopped(t *testing.T) {
	l := Real().Loop("l")
	for _, d := range []time.Duration{0, 50 * time.Microsecond, 3 * time.Millisecond} {
		fired := make(chan time.Duration, 1)
		began := time.Now()
		l.After(d, func() { fired <- time.Since(began) })
		if took := <-fired; took < d {
			t.Errorf("a timer for %v fired after only %v", d, took)
		}
		var late atomic.Bool
		stopped := make(chan struct{})
		l.Do(func() {
			stop := l.After(d, func() { late.Store(true) })
			time.Sleep(d) // the function may already be queued
			stop()
			close(stopped)
		})
		<-stopped
		time.Sleep(5 * time.Millisecond)
		if late.Load() {
			t.Errorf("%v: fired after it was stopped on its loop", d)
		}
	}
}

func TestFunctionsCanQueueMoreOnTheirLoop(t *testing.T) {
	l := Real().Loop("l")
	done := make(chan struct{})
	l.Do(func() { l.Do(func() { l.After(time.Microsecond, func() { close(done) }) }) })
	<-done
}

func TestDoHereKeepsOrderAndExclusion(t *testing.T) {
	l := Real().Loop("test")
	var order []int
	done := make(chan struct{})
	DoHere(l, func() {
		l.Do(func() { order = append(order, 2) })
		DoHere(l, func() { order = append(order, 3); close(done) }) // the loop is busy
		order = append(order, 1)
	})
	if <-done; !slices.Equal(order, []int{1, 2, 3}) {
		t.Errorf("ran in the order %v", order)
	}
}
