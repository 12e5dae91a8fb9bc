// Package memory limits the memory that a node uses for its clients.
//
// A Budget splits a share of the machine's memory five ways: requests and responses, decompressed batches, consumer
// groups and transactions, producer state, and log indexes. A Pool only tracks usage; the package that uses it decides
// what happens when the pool is exhausted. A Gate blocks goroutines until enough memory is free.
package memory

import (
	"context"
	"sync/atomic"

	"golang.org/x/sync/semaphore"
)

const (
	// budgetPercent is the share of the available memory that clients may use. The rest is for the node's own state,
	// uncollected garbage and the page cache.
	budgetPercent = 40
	// minBudget is the lowest default budget.
	minBudget = 64 << 20
)

// Budget contains the limits for the memory that a node uses for its clients.
type Budget struct {
	// Connections is for requests that are being read or processed, responses that have not been sent yet, and fetch
	// sessions.
	Connections *Pool
	// Decompression is for batches that the broker has decompressed in order to read their records.
	Decompression *Gate
	// Groups is for coordinator state: consumer groups, their members and offsets, and transactional ids.
	Groups *Pool
	// Producers is for the idempotent producer state that logs keep to detect duplicates. As the pool fills up,
	// the logs forget idle producers.
	Producers *Pool
	// Indexes is for the indexes of old segments. When the pool is exhausted, idle indexes are evicted and later
	// reloaded from disk on demand.
	Indexes *Pool
	// MaxPartitions is how many partitions the cluster may have; 0 means no limit.
	MaxPartitions int
}

// MaxPartitions returns how many partitions a cluster may have if each node has the given number of bytes of memory.
// Partitions may use a fifth of that memory, and each partition takes about 8 KiB.
func MaxPartitions(available int64) int { return int(available / 5 / (8 << 10)) }

// DefaultBudget returns the default budget, in bytes, for a machine or container with the given number of bytes
// available.
func DefaultBudget(available int64) int64 {
	return max(available/100*budgetPercent, minBudget)
}

// NewBudget divides total bytes among the pools.
func NewBudget(total int64) *Budget {
	return &Budget{
		Connections: NewPool(total / 10 * 3), Decompression: NewGate(total / 10 * 3),
		Groups: NewPool(total / 4), Producers: NewPool(total / 20), Indexes: NewPool(total / 10),
	}
}

// Pool tracks how many bytes are in use for one purpose. A nil Pool means no limit and supports only Add.
type Pool struct {
	limit   int64
	used    atomic.Int64
	onShort func()
}

// NewPool returns a pool with a limit in bytes.
func NewPool(limit int64) *Pool { return &Pool{limit: limit, onShort: func() {}} }

// OnShort sets a function that Add calls whenever an increase leaves the pool over its limit. The function must return
// quickly. OnShort must be called before the pool is used.
func (p *Pool) OnShort(f func()) { p.onShort = f }

// Limit returns the size of the pool.
func (p *Pool) Limit() int64 { return p.limit }

// Used returns the number of bytes in use.
func (p *Pool) Used() int64 { return p.used.Load() }

// Free returns the number of bytes that are not in use. It is negative if the pool is over its limit.
func (p *Pool) Free() int64 { return p.limit - p.used.Load() }

// Add charges bytes to the pool. A negative value releases them.
func (p *Pool) Add(bytes int64) {
	if p == nil || bytes == 0 {
		return
	}
	if used := p.used.Add(bytes); bytes > 0 && used > p.limit {
		p.onShort()
	}
}

// Gate limits the memory that goroutines hold for a short time. Half of the limit is reserved for small requests and
// half for large ones, so small requests never wait behind large ones. Within each half, requests are served in FIFO
// order. A nil Gate means no limit and supports only Acquire and Release.
type Gate struct {
	half         int64
	small, large *semaphore.Weighted
	used         atomic.Int64
}

// A request counts as small if it asks for at most Gate.Max()/smallShare bytes, and at most maxSmall. More memory
// than that is held for long, however much the machine has.
const (
	smallShare = 8
	maxSmall   = 16 << 20
)

// NewGate returns a gate with a limit in bytes.
func NewGate(limit int64) *Gate {
	half := limit / 2
	return &Gate{half: half, small: semaphore.NewWeighted(half), large: semaphore.NewWeighted(half)}
}

// Max returns the number of bytes that a single goroutine can use.
func (g *Gate) Max() int64 { return g.half }

// Small returns the size of the largest request that never waits behind large ones.
func (g *Gate) Small() int64 { return min(g.half/smallShare, maxSmall) }

// Limit returns the number of bytes that all goroutines can use together.
func (g *Gate) Limit() int64 { return 2 * g.half }

// Used returns the number of bytes in use.
func (g *Gate) Used() int64 { return g.used.Load() }

func (g *Gate) queue(bytes int64) *semaphore.Weighted {
	if bytes <= g.Small() {
		return g.small
	}
	return g.large
}

// Acquire blocks until the given number of bytes is free. The number must not exceed Max. Until it calls Release, the
// caller must not wait for other goroutines, because they may be blocked on the same gate. It may lock a mutex,
// provided that no goroutine waits for the gate while holding that mutex.
func (g *Gate) Acquire(bytes int64) {
	if g != nil {
		_ = g.queue(bytes).Acquire(context.Background(), bytes) // fails only if the context is canceled
		g.used.Add(bytes)
	}
}

// Release undoes one call to Acquire. It must be passed the same number of bytes.
func (g *Gate) Release(bytes int64) {
	if g != nil {
		g.used.Add(-bytes)
		g.queue(bytes).Release(bytes)
	}
}
