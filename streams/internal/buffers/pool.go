package buffers

import (
	"sync"
	"sync/atomic"
	"time"
)

// Pool is the memory of some applications. Half of it is reserved for them in equal parts, so that none can starve. Those
// with a backlog borrow the other half, also in equal parts, as far as the others have given it back.
type Pool struct {
	size int64

	mu      sync.Mutex
	members map[*Share]*demand
}

// demand is what the pool knows of a member.
type demand struct {
	used      int64
	backlogAt time.Time // when it last had a backlog
}

// loanTime is how long an application keeps its loan after the last sign of a backlog.
const loanTime = time.Second

func (d *demand) borrows(now time.Time) bool { return now.Sub(d.backlogAt) < loanTime }

// NewPool returns a pool of some bytes.
func NewPool(size int64) *Pool { return &Pool{size: size, members: map[*Share]*demand{}} }

// Size returns the bytes of the pool.
func (p *Pool) Size() int64 { return p.size }

// limitOf returns the limit of a member. The caller holds mu.
func (p *Pool) limitOf(member *demand, now time.Time) Limit {
	if len(p.members) == 1 {
		return Limit(p.size)
	}
	reserve := p.size / 2 / int64(len(p.members))
	if !member.borrows(now) {
		return Limit(reserve)
	}
	borrowers, left := int64(0), p.size
	for _, d := range p.members {
		if d.borrows(now) {
			borrowers++
		}
		if d != member {
			left -= max(d.used, reserve)
		}
	}
	fair := reserve + p.size/2/borrowers
	return Limit(max(reserve, min(fair, left)))
}

// isExceeded reports whether the members use more than the pool has. The caller holds mu.
func (p *Pool) isExceeded() bool {
	var used int64
	for _, d := range p.members {
		used += d.used
	}
	return used > p.size
}

// Share is an application's part of a pool. It is safe for concurrent use. A nil Share stands for an application without a pool,
// and has only the methods that say so.
type Share struct {
	pool       *Pool
	limit      atomic.Int64
	used       atomic.Int64
	inputs     atomic.Int64
	waits      atomic.Int64
	hasBacklog atomic.Bool // since the last update
	onWait     func(buffer string)

	// See reader.go and restore.go.
	mu        sync.Mutex
	readers   map[*reader]bool
	restores  int64
	turnstile chan struct{}
}

// NewShare returns a share that has not joined the pool yet. It calls onWait each time that a full buffer holds something up.
func (p *Pool) NewShare(onWait func(buffer string)) *Share {
	return &Share{pool: p, onWait: onWait, readers: map[*reader]bool{}, turnstile: make(chan struct{}, 1)}
}

// Join makes the share a member of its pool until leave is called. The share may be nil.
func (s *Share) Join() (leave func()) {
	if s == nil {
		return func() {}
	}
	s.pool.mu.Lock()
	s.pool.members[s] = &demand{}
	s.pool.mu.Unlock()
	s.Update(0, time.Now())
	return func() {
		s.pool.mu.Lock()
		defer s.pool.mu.Unlock()
		delete(s.pool.members, s)
		s.used.Store(0)
		s.limit.Store(0)
	}
}

// Update takes the size of the application's buffers outside its readers, and sets its limit. It reports whether the pool is
// exceeded, and this application has a part in that.
func (s *Share) Update(used int64, now time.Time) (exceeds bool) {
	used += s.fetched()
	s.used.Store(used)
	return s.fit(now)
}

// fit sets the limit by the last known sizes.
func (s *Share) fit(now time.Time) (exceeds bool) {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	d := s.pool.members[s]
	if d == nil {
		return false
	}
	d.used = s.used.Load()
	if s.hasBacklog.Swap(false) {
		d.backlogAt = now
	}
	limit := s.pool.limitOf(d, now)
	s.limit.Store(int64(limit))
	return d.used > int64(limit) && s.pool.isExceeded()
}

// Limit returns how much the application may use now.
func (s *Share) Limit() Limit { return Limit(s.limit.Load()) }

// SetInputs takes the number of partitions that the application's tasks read.
func (s *Share) SetInputs(n int) { s.inputs.Store(int64(n)) }

// QueueLimit returns the limit for the waiting records of one input.
func (s *Share) QueueLimit() int64 { return max(s.Limit().Queues()/max(s.inputs.Load(), 1), 1) }

// NoteBacklog asks the pool for a loan.
func (s *Share) NoteBacklog() { s.hasBacklog.Store(true) }

// NoteWait notes that a full buffer holds something up.
func (s *Share) NoteWait(buffer string) {
	s.NoteBacklog()
	s.waits.Add(1)
	s.onWait(buffer)
}

// Metrics returns the size at the last update, the limit, and the number of waits. The share may be nil.
func (s *Share) Metrics() (used, limit, waits int64) {
	if s == nil {
		return 0, 0, 0
	}
	return s.used.Load(), s.limit.Load(), s.waits.Load()
}
