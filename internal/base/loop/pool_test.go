package loop

import (
	"sync"
	"sync/atomic"
	"testing"
)

type jobFunc func()

func (f jobFunc) Run() { f() }

// occupy returns once n jobs are running at the same time. They block until the test ends.
func occupy(t *testing.T, p *Pool, n int) {
	var running sync.WaitGroup
	running.Add(n)
	for range n {
		p.Do(jobFunc(func() {
			running.Done()
			<-t.Context().Done()
		}))
	}
	running.Wait()
}

func TestPoolRunsEachJobOnceBesideBlockedOnes(t *testing.T) {
	const size, blocked, callers, jobs = 5, 3, 4, 5000
	p := NewPool(Real(), "test", size)
	occupy(t, p, blocked)
	var runs [jobs]atomic.Int32
	var running atomic.Int32
	var done sync.WaitGroup
	done.Add(callers * jobs)
	for range callers {
		go func() {
			for i := range runs {
				p.Do(jobFunc(func() {
					defer done.Done()
					if n := running.Add(1); n > size-blocked {
						t.Errorf("%d jobs run on %d free loops", n, size-blocked)
					}
					runs[i].Add(1)
					running.Add(-1)
				}))
			}
		}()
	}
	done.Wait()
	for i := range runs {
		if got := runs[i].Load(); got != callers {
			t.Fatalf("job %d ran %d times, want %d", i, got, callers)
		}
	}
}

func TestEachWaitsForCallsThatRunAtTheSameTime(t *testing.T) {
	var ended [4]bool
	var begun sync.WaitGroup
	begun.Add(len(ended))
	NewPool(Real(), "test", len(ended)).Each(len(ended), len(ended), func(i int) {
		begun.Done()
		begun.Wait()
		ended[i] = true
	})
	if ended != [4]bool{true, true, true, true} {
		t.Fatalf("Each returned when these calls had ended: %v", ended)
	}
}

func TestEachNeedsNoFreeLoopAndLeavesNoBacklog(t *testing.T) {
	p := NewPool(Real(), "test", 2)
	occupy(t, p, 2)
	sum := 0
	for range 100 {
		p.Each(5, 5, func(i int) { sum += i })
	}
	if sum != 1000 || len(p.queue) > 0 {
		t.Fatalf("the calls add up to %d, want 1000; %d jobs are queued", sum, len(p.queue))
	}
}
