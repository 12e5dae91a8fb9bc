package memory

import (
	"sync"
	"sync/atomic"
	"testing"
)

// TestGateEnforcesLimit has many goroutines acquire small and large amounts of memory.
func TestGateEnforcesLimit(t *testing.T) {
	g := NewGate(1000)
	var using atomic.Int64
	var all sync.WaitGroup
	for worker := range 8 {
		all.Go(func() {
			for i := range 2000 {
				bytes := int64((i*7+worker*13)%60 + 1)
				if i%10 == 0 {
					bytes = g.Max() - int64(i%100)
				}
				g.Acquire(bytes)
				if total := using.Add(bytes); total > g.Limit() {
					t.Errorf("%d bytes are in use", total)
				}
				using.Add(-bytes)
				g.Release(bytes)
			}
		})
	}
	all.Wait()
	if g.Used() != 0 {
		t.Errorf("%d bytes are still in use", g.Used())
	}
}

func TestSmallWorkDoesNotWaitForLargeWork(t *testing.T) {
	g := NewGate(1000)
	g.Acquire(g.Max())
	g.Acquire(10)
	g.Release(10)
	g.Release(g.Max())
}

func TestPoolReportsShortage(t *testing.T) {
	p, short := NewPool(100), 0
	p.OnShort(func() { short++ })
	p.Add(90)
	p.Add(20)
	p.Add(-50)
	if short != 1 || p.Used() != 60 || p.Free() != 40 {
		t.Errorf("%d reports, %d bytes in use, %d free", short, p.Used(), p.Free())
	}
}
