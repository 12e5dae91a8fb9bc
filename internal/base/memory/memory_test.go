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
				grant := g.Acquire(bytes)
				if total := using.Add(bytes); total > g.Limit() {
					t.Errorf("%d bytes are in use", total)
				}
				using.Add(-bytes)
				grant.Release()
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
	large := g.Acquire(g.Max())
	g.Acquire(10).Release()
	large.Release()
}

func TestBudgetFollowsItsSizes(t *testing.T) {
	b, short := NewBudget(Sizes{Available: 1 << 30, Total: 400_000}), false
	b.Connections.OnShort(func() { short = true })
	b.Connections.Add(100_000)
	earlier := b.Decompression.Acquire(7000) // small now, and large afterwards
	if b.SocketBuffers.Limit() != 0 || b.MaxPartitions() != 26_214 {
		t.Errorf("%d bytes for sockets, %d partitions", b.SocketBuffers.Limit(), b.MaxPartitions())
	}

	b.Resize(Sizes{Available: 256 << 20, Contained: true, Total: 100_000})
	if !short || b.Connections.Free() != -70_000 || b.Decompression.Max() != 15_000 || b.Groups.Limit() != 25_000 {
		t.Errorf("short: %v, %d bytes free, %d for a batch", short, b.Connections.Free(), b.Decompression.Max())
	}
	if b.SocketBuffers.Limit() != 26_843_540 || b.MaxPartitions() != 6553 {
		t.Errorf("%d bytes for sockets, %d partitions", b.SocketBuffers.Limit(), b.MaxPartitions())
	}
	earlier.Release()
	b.Decompression.Acquire(60_000).Release() // the former maximum must not wait for ever
	if used := b.Decompression.Used(); used != 0 {
		t.Errorf("%d bytes are still in use", used)
	}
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

func TestPoolsShareOneTotal(t *testing.T) {
	for _, available := range []int64{256 << 20, 1 << 30, 64 << 30} {
		b := NewBudget(Sizes{Available: available, Contained: true, Total: DefaultBudget(available)})
		if alone := b.BusyClients.Limit(); alone < available/2 {
			t.Errorf("with %d bytes, the clients of a new node get %d", available, alone)
		}
		sum := nodeBytes + int64(b.MaxPartitions())*partitionBytes + b.Connections.Limit() + b.Decompression.Limit()
		for _, pool := range []*Pool{b.Groups, b.Producers, b.Indexes} {
			pool.Add(pool.Limit())
			sum += pool.Limit()
		}
		b.Rebalance(b.MaxPartitions())
		if sum += b.BusyClients.Limit(); sum > available/100*totalPercent {
			t.Errorf("the limits add up to %d of %d bytes", sum, available)
		}
	}
}
