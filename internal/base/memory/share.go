package memory

import (
	"container/list"
	"math/bits"
	"sync"
	"sync/atomic"
	"time"
)

// A Share is the part of a pool for one purpose. It always has its guarantee, and borrows up to its ceiling from what the other
// shares of the pool neither use nor are guaranteed.
//
// As in Kafka (KIP-72), a share admits a claim of any size while any of its guarantee is left, so it is overdrawn by at most one
// claim. Claims that find no room wait in a fair queue: those of similar size form a flow, and the flows take turns. A small claim
// therefore passes a thousand large ones, and cannot starve them.
//
// A holder may ask for more. If all memory of a full share belongs to such waiters, none of them could ever release it. The one that
// holds most is then admitted regardless, again and again until it has finished.
type Share struct {
	terms   Terms
	pool    *Pool
	used    atomic.Int64
	waiting atomic.Int32

	mu      sync.Mutex
	flows   [flowCount]list.List // of *Claim, oldest first
	next    int                  // the flow whose turn it is
	queued  int64                // the sum of Claim.Bytes
	blocked int64                // the sum of Claim.Held
}

// Terms describe a share.
type Terms struct {
	// Guarantee and Ceiling are percentages of the limit of Base. If Base is nil, they refer to the share's own pool.
	// For the guarantee, another base counts with at most two thirds of the own pool, which may have shrunk.
	Guarantee, Ceiling int64
	Base               *Pool
	// Output, if set, is the pool to which the memory moves next. While that is full, the share admits only claims that stay
	// within Ungated bytes.
	Output  *Pool
	Ungated int64
}

// A Claim asks a share for memory.
type Claim struct {
	Bytes int64
	// Held is what the claimant has of this share already, and keeps while it waits.
	Held int64
	// Size is that of the job, and selects the flow. Proven claimants have flows of their own, so newcomers do not crowd them out.
	Size   int64
	Proven bool
	// Since is when the claimant began to wait.
	Since time.Time
	// Granted is called once the memory has been taken for the claim. It must not block, or use the share.
	Granted func()

	place *list.Element // nil unless it waits
}

const (
	// Each size class is four times as large as the one before.
	sizeClasses = 16
	holdersFlow = 2 * sizeClasses
	flowCount   = holdersFlow + 1
)

func (c *Claim) flow() int {
	class := min(bits.Len64(uint64(c.Size))/2, sizeClasses-1)
	switch {
	case c.Held > 0:
		return holdersFlow
	case c.Proven:
		return sizeClasses + class
	}
	return class
}

// NewShare adds a share to the pool. It must be called before the pool's other shares are used.
func (p *Pool) NewShare(terms Terms) *Share {
	if terms.Base == nil {
		terms.Base = p
	}
	s := &Share{terms: terms, pool: p}
	p.shares = append(p.shares, s)
	return s
}

// Spare returns how many bytes of the pool are neither in use nor guaranteed to a share.
func (p *Pool) Spare() int64 {
	spare := p.Free()
	for _, s := range p.shares {
		spare -= max(s.guarantee()-s.Used(), 0)
	}
	return spare
}

func (s *Share) guarantee() int64 {
	base := s.terms.Base.Limit()
	if s.terms.Base != s.pool {
		base = min(base, s.pool.Limit()/3*2)
	}
	return base / 100 * s.terms.Guarantee
}

func (s *Share) ceiling() int64 { return s.terms.Base.Limit() / 100 * s.terms.Ceiling }

// Used returns the number of bytes in use.
func (s *Share) Used() int64 { return s.used.Load() }

// Waiting returns the number of claims in the queue.
func (s *Share) Waiting() int { return int(s.waiting.Load()) }

// IsFull reports whether a new claim would have to wait.
func (s *Share) IsFull() bool { return s.Waiting() > 0 || !s.hasRoom(s.Used(), 1) }

// isGated reports whether a holder of that many bytes has to wait for room in Terms.Output.
func (s *Share) isGated(bytes int64) bool {
	return s.terms.Output != nil && bytes > s.terms.Ungated && s.terms.Output.Free() < 0
}

func (s *Share) hasRoom(used, bytes int64) bool {
	return used == 0 || used < s.guarantee() || used < s.ceiling() && bytes <= s.pool.Spare()
}

// TryTake takes memory unless that would mean waiting, and reports whether it has.
func (s *Share) TryTake(bytes int64) bool {
	return s.Waiting() == 0 && !s.isGated(bytes) && s.takeIfRoom(bytes)
}

// TakeSpare is like TryTake for memory that the caller can do without. It never overdraws the share or the pool.
func (s *Share) TakeSpare(bytes int64) bool {
	return s.Used()+bytes <= s.ceiling() && bytes <= s.pool.Spare() && s.TryTake(bytes)
}

func (s *Share) takeIfRoom(bytes int64) bool {
	for used := s.Used(); s.hasRoom(used, bytes); used = s.Used() {
		if s.used.CompareAndSwap(used, used+bytes) {
			s.pool.Add(bytes)
			return true
		}
	}
	return false
}

// Add charges memory that exists already, however full the share is. A negative value releases memory.
func (s *Share) Add(bytes int64) {
	s.used.Add(bytes)
	s.pool.Add(bytes)
	if bytes < 0 {
		s.Admit()
	}
}

// Enqueue makes a claim wait for its turn.
func (s *Share) Enqueue(c *Claim) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c.place = s.flows[c.flow()].PushBack(c)
	s.queued += c.Bytes
	s.blocked += c.Held
	s.waiting.Add(1)
	s.admit()
}

// Cancel takes a claim out of the queue. It reports false if the claim has been granted.
func (s *Share) Cancel(c *Claim) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.place == nil {
		return false
	}
	s.remove(c)
	return true
}

func (s *Share) remove(c *Claim) {
	s.flows[c.flow()].Remove(c.place)
	c.place = nil
	s.queued -= c.Bytes
	s.blocked -= c.Held
	s.waiting.Add(-1)
}

// Admit grants the claims for which there is room. The share does so whenever it gets memory back. Room also appears when other
// shares and pools shrink, so the owner must call Admit from time to time while claims wait.
func (s *Share) Admit() {
	if s.Waiting() == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.admit()
}

func (s *Share) admit() {
	for first := s.nextClaim(); first != nil; first = s.nextClaim() {
		if !s.takeIfRoom(first.Bytes) {
			s.breakDeadlock()
			return
		}
		s.next = (first.flow() + 1) % flowCount
		s.grant(first)
	}
}

// nextClaim returns the claim whose turn it is, or nil.
func (s *Share) nextClaim() *Claim {
	for i := range flowCount {
		if first := s.flows[(s.next+i)%flowCount].Front(); first != nil {
			if c := first.Value.(*Claim); !s.isGated(c.Bytes + c.Held) {
				return c
			}
		}
	}
	return nil
}

func (s *Share) grant(c *Claim) {
	s.remove(c)
	c.Granted()
}

// breakDeadlock admits the largest holder if only waiters hold memory.
func (s *Share) breakDeadlock() {
	if s.blocked == 0 || s.Used() > s.blocked {
		return
	}
	var largest *Claim
	for e := s.flows[holdersFlow].Front(); e != nil; e = e.Next() {
		if c := e.Value.(*Claim); largest == nil || c.Held > largest.Held {
			largest = c
		}
	}
	if s.isGated(largest.Bytes + largest.Held) {
		return
	}
	s.used.Add(largest.Bytes)
	s.pool.Add(largest.Bytes)
	s.grant(largest)
}

// Backlog returns how many bytes the waiting claims ask for, and how long the oldest has waited.
func (s *Share) Backlog(now time.Time) (bytes int64, longest time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.flows {
		if first := s.flows[i].Front(); first != nil {
			longest = max(longest, now.Sub(first.Value.(*Claim).Since))
		}
	}
	return s.queued, longest
}
