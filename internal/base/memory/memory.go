// Package memory limits the memory that a node uses for its clients.
//
// A Budget divides one total. Five pools have fixed limits: requests, decompressed batches, consumer groups and transactions,
// producer state, and log indexes. The pool for what clients hold borrows all that those and the partitions do not use.
//
// A Pool only tracks usage; the package that uses it decides what happens when the pool is exhausted. A Share is a part of a pool
// with a fair queue. A Gate blocks goroutines until enough memory is free. All limits can change while the node runs, as a
// container's limit can.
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
	// socketBuffersPercent is the share of a container's memory to which receive buffers may grow.
	socketBuffersPercent = 10
	// totalPercent is the share of the available memory that the node itself, its partitions and all pools may take together.
	totalPercent = 90
	// nodeBytes is what a node without partitions and clients takes, and partitionBytes what each partition adds.
	nodeBytes, partitionBytes = 20 << 20, 8 << 10
	// minBusyClientsPercent is the share of the available memory that clients keep however much the other pools use.
	minBusyClientsPercent = 10
)

// Budget contains the limits for the memory that a node uses for its clients.
type Budget struct {
	// Connections is for the requests that the node is working on, and for fetch sessions.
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
	// BusyClients is for connections, and for all that they hold while the node waits for their clients. See Rebalance for its limit.
	BusyClients *Pool
	// Responses limits the part of BusyClients that holds the content of responses.
	Responses *Pool
	// SocketBuffers limits the part for the kernel's receive buffers, as far as they exceed the smallest size. Its limit is 0 outside
	// a container, where the kernel limits them itself.
	SocketBuffers *Pool

	available, total atomic.Int64
}

// Sizes determines the limits of a Budget. All sizes are in bytes.
type Sizes struct {
	Available int64 // the memory of the machine or container
	Contained bool  // Available is a container's limit
	Total     int64 // what the five parts share
	Requests  int64 // replaces the share of Budget.Connections, if it is positive
}

// Available returns the memory of the machine or container, or 0 if the budget has no sizes.
func (b *Budget) Available() int64 { return b.available.Load() }

// Total returns what the five parts share.
func (b *Budget) Total() int64 { return b.total.Load() }

// MaxPartitions returns how many partitions a cluster may have if each node has as much memory as this one; 0 means no limit.
// Partitions may use a fifth of that memory, and each partition takes about 8 KiB.
func (b *Budget) MaxPartitions() int { return int(b.Available() / 5 / partitionBytes) }

// DefaultBudget returns the default budget, in bytes, for a machine or container with the given number of bytes
// available.
func DefaultBudget(available int64) int64 {
	return max(available/100*budgetPercent, minBudget)
}

// NewBudget divides the memory among the pools.
func NewBudget(sizes Sizes) *Budget {
	b := &Budget{
		Connections: NewPool(0), Decompression: NewGate(0), Groups: NewPool(0), Producers: NewPool(0), Indexes: NewPool(0),
		SocketBuffers: NewPool(0), BusyClients: NewPool(0), Responses: NewPool(0),
	}
	b.Resize(sizes)
	b.Rebalance(0)
	return b
}

// Resize changes all limits but that of BusyClients. A pool that is then over its limit admits nothing until its users have released enough.
func (b *Budget) Resize(s Sizes) {
	b.available.Store(s.Available)
	b.total.Store(s.Total)
	requests := s.Total / 10 * 3
	if s.Requests > 0 {
		requests = s.Requests
	}
	b.Connections.SetLimit(requests)
	b.Decompression.setLimit(s.Total / 10 * 3)
	b.Groups.SetLimit(s.Total / 4)
	b.Producers.SetLimit(s.Total / 20)
	b.Indexes.SetLimit(s.Total / 10)
	b.Responses.SetLimit(requests)
	socketBuffers := int64(0)
	if s.Contained {
		socketBuffers = s.Available / 100 * socketBuffersPercent
	}
	b.SocketBuffers.SetLimit(socketBuffers)
}

// Rebalance gives BusyClients what is left of the total. It must be called from time to time, and after Resize.
//
// Requests and decompression fill their pools within milliseconds, so their limits are set aside. The others count with what they use.
// A budget above the default is the user's decision to overcommit, and takes nothing from the clients.
func (b *Budget) Rebalance(partitions int) {
	available := b.Available()
	setAside := min(b.Connections.Limit()+b.Decompression.Limit(), DefaultBudget(available)/10*6)
	used := nodeBytes + int64(partitions)*partitionBytes + b.Groups.Used() + b.Producers.Used() + b.Indexes.Used()
	left := available/100*totalPercent - setAside - used
	b.BusyClients.SetLimit(max(left, available/100*minBusyClientsPercent))
}

// Pool tracks how many bytes are in use for one purpose. A nil Pool means no limit and supports only Add.
type Pool struct {
	limit   atomic.Int64
	used    atomic.Int64
	onShort func()
	shares  []*Share
}

// NewPool returns a pool with a limit in bytes.
func NewPool(limit int64) *Pool {
	p := &Pool{onShort: func() {}}
	p.limit.Store(limit)
	return p
}

// SetLimit changes the size of the pool.
func (p *Pool) SetLimit(limit int64) {
	p.limit.Store(limit)
	if p.Free() < 0 {
		p.onShort()
	}
}

// OnShort sets a function that Add calls whenever an increase leaves the pool over its limit. The function must return
// quickly. OnShort must be called before the pool is used.
func (p *Pool) OnShort(f func()) { p.onShort = f }

// Limit returns the size of the pool.
func (p *Pool) Limit() int64 { return p.limit.Load() }

// Used returns the number of bytes in use.
func (p *Pool) Used() int64 { return p.used.Load() }

// Free returns the number of bytes that are not in use. It is negative if the pool is over its limit.
func (p *Pool) Free() int64 { return p.Limit() - p.Used() }

// Add charges bytes to the pool. A negative value releases them.
func (p *Pool) Add(bytes int64) {
	if p == nil || bytes == 0 {
		return
	}
	if used := p.used.Add(bytes); bytes > 0 && used > p.Limit() {
		p.onShort()
	}
}

// Gate limits the memory that goroutines hold for a short time. Half of the limit is reserved for small requests and
// half for large ones, so small requests never wait behind large ones. Within each half, requests are served in FIFO
// order. A nil Gate means no limit and supports only Acquire.
type Gate struct {
	half         atomic.Int64
	small, large *semaphore.Weighted // in halfUnits, because a semaphore's size cannot change
	used         atomic.Int64
}

// halfUnits is the number of units in each half of a gate.
const halfUnits = 1 << 20

// A request counts as small if it asks for at most Gate.Max()/smallShare bytes, and at most maxSmall. More memory
// than that is held for long, however much the machine has.
const (
	smallShare = 8
	maxSmall   = 16 << 20
)

// NewGate returns a gate with a limit in bytes.
func NewGate(limit int64) *Gate {
	g := &Gate{small: semaphore.NewWeighted(halfUnits), large: semaphore.NewWeighted(halfUnits)}
	g.setLimit(limit)
	return g
}

func (g *Gate) setLimit(limit int64) { g.half.Store(limit / 2) }

// Max returns the number of bytes that a single goroutine can use.
func (g *Gate) Max() int64 { return g.half.Load() }

// Small returns the size of the largest request that never waits behind large ones.
func (g *Gate) Small() int64 { return min(g.Max()/smallShare, maxSmall) }

// Limit returns the number of bytes that all goroutines can use together.
func (g *Gate) Limit() int64 { return 2 * g.Max() }

// Used returns the number of bytes in use.
func (g *Gate) Used() int64 { return g.used.Load() }

// Grant is memory that a gate has granted. The zero Grant holds nothing.
type Grant struct {
	gate         *Gate
	half         *semaphore.Weighted
	bytes, units int64
}

// Acquire blocks until the given number of bytes is free. A number above Max takes a whole half, so it has no other large
// request beside it. Until it releases the grant, the caller must not wait for other goroutines, because they
// may be blocked on the same gate. It may lock a mutex, provided that no goroutine waits for the gate while holding that mutex.
func (g *Gate) Acquire(bytes int64) Grant {
	if g == nil {
		return Grant{}
	}
	grant := Grant{gate: g, half: g.large, bytes: bytes, units: halfUnits}
	if bytes <= g.Small() {
		grant.half = g.small
	}
	if half := g.Max(); bytes < half {
		grant.units = (bytes*halfUnits + half - 1) / half
	}
	_ = grant.half.Acquire(context.Background(), grant.units) // fails only if the context is canceled
	g.used.Add(bytes)
	return grant
}

// Release returns the memory to its gate. It must be called once.
func (g Grant) Release() {
	if g.gate != nil {
		g.gate.used.Add(-g.bytes)
		g.half.Release(g.units)
	}
}
