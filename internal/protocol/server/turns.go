package server

import (
	"container/list"
	"sync"
	"sync/atomic"
	"time"
)

// A large reservation or buffer that does not fit waits in a queue, and is charged only when its turn comes. If waiting requests
// were charged, a crowd of them would keep the pool full by itself. The first in the queue proceeds when it fits, or when
// its connection can become the favored one, so the queue advances even if the waiting connections hold all the memory.
const (
	// queuePercent is how far the queue fills the pool. The rest is for small requests.
	queuePercent = 85
	// Buffers of up to smallHolding bytes pass the queue, however full the pool is, until together they take this share of its limit.
	smallInputPercent = 50
	// longWait is the time in the queue from which a wait counts as a problem.
	longWait = 10 * time.Second
	// turnTimeout is how long a request waits. By then, clients have given up.
	turnTimeout = 2 * time.Minute
	// hangUpInterval is how often a waiting request checks that its client is still there.
	hangUpInterval = time.Second
)

// turn wakes a waiting request.
type turn chan struct{}

// wake does nothing if t is nil.
func (t turn) wake() {
	select {
	case t <- struct{}{}:
	default:
	}
}

// turns is the queue of requests that wait for memory.
type turns struct {
	length atomic.Int32
	fitted atomic.Bool // a request has found room since the last check of the connections

	mu      sync.Mutex // may be taken under conn.mu
	waiting list.List  // of turn
}

// join adds a request. One that has had a turn already goes first, because it frees its memory only by finishing.
func (q *turns) join(t turn, again bool) *list.Element {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.length.Add(1)
	if again {
		return q.waiting.PushFront(t)
	}
	return q.waiting.PushBack(t)
}

func (q *turns) leave(place *list.Element) {
	q.mu.Lock()
	q.waiting.Remove(place)
	q.length.Add(-1)
	q.mu.Unlock()
	q.first().wake()
}

// first returns nil if no request is waiting.
func (q *turns) first() turn {
	if q.length.Load() == 0 {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if front := q.waiting.Front(); front != nil {
		return front.Value.(turn)
	}
	return nil
}

// WaitingForMemory returns the number of requests in the queue.
func (s *Server) WaitingForMemory() int { return int(s.turns.length.Load()) }

func (s *Server) fits(bytes int64) bool {
	return s.memory.Used()+bytes <= s.memory.Limit()/100*queuePercent
}

// hasRoom reports whether memory can be taken without waiting, and without overtaking a request that waits.
func (s *Server) hasRoom(bytes int64) bool { return s.WaitingForMemory() == 0 && s.fits(bytes) }

// reserve charges the connection for the memory of a request or its response, and waits for its turn while memory is short.
// If it reports false, the caller must reject the request.
func (c *conn) reserve(s *slot, bytes int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	isSmall := bytes <= smallHolding && c.mayGrow()
	if !isSmall && !c.server.hasRoom(bytes) && !c.isExempt() {
		c.turn = make(turn, 1)
		defer c.server.turns.leave(c.server.turns.join(c.turn, s.retains+c.held.partial > smallHolding))
		if !c.awaitTurn(bytes, forRequest) {
			return false
		}
	}
	s.retains += bytes
	c.retained += bytes
	c.holdPending()
	return true
}

// awaitBuffer charges the connection for a new buffer for its input, and waits for its turn while memory is short. If it reports
// false, the connection must end.
func (c *conn) awaitBuffer(size int64) bool {
	s, more := c.server, size-c.held.partial
	isSmall := size <= smallHolding && s.smallInputs.Load()+more <= s.memory.Limit()/100*smallInputPercent
	if !isSmall && !s.hasRoom(more) && !c.isExempt() {
		if !c.holdBusy(waiterBytes) {
			return false
		}
		defer c.releaseBusy(waiterBytes)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.turn = make(turn, 1)
		defer s.turns.leave(s.turns.join(c.turn, c.held.partial > smallHolding))
		if !c.awaitTurn(more, forInput) {
			return false
		}
	}
	c.holdPartial(size)
	return true
}

// purpose says what a connection needs memory for.
type purpose uint8

const (
	// forRequest is for work that is useless once the client has hung up, and whose size has no limit of its own.
	forRequest purpose = iota
	// forInput is for a request within socket.request.max.bytes. A producer with acks=0 may hang up as soon as it has sent one.
	forInput
)

// awaitTurn waits until the connection may take the memory. The caller holds mu, which awaitTurn releases meanwhile.
func (c *conn) awaitTurn(bytes int64, purpose purpose) bool {
	s := c.server
	c.pausedSince = time.Now()
	defer func() { c.pausedSince = time.Time{} }()
	checks := time.NewTicker(hangUpInterval)
	defer checks.Stop()
	for !c.closed && (purpose == forInput || !c.hasHungUp()) {
		isFirst := s.turns.first() == c.turn
		if isFirst && s.fits(bytes) {
			s.turns.fitted.Store(true)
			return true
		}
		if isFirst && s.memory.Free() >= 0 { // otherwise, others may have waited longer: see checkConnections
			s.favored.CompareAndSwap(nil, c)
		}
		isFavored := s.favored.Load() == c
		if isFavored && (purpose == forInput || s.memory.Used()+bytes <= 2*s.memory.Limit()) {
			return true
		}
		waited := time.Since(c.pausedSince)
		if isFavored || waited > turnTimeout {
			s.favored.CompareAndSwap(c, nil)
			c.blameMemory("memory is short: closed connection whose request found no room; raise memory.budget.bytes", bytes)
			return false
		}
		if waited > longWait {
			s.Stats.LastLongWait.Store(time.Now().Unix())
		}
		c.sleep(checks.C)
	}
	s.favored.CompareAndSwap(c, nil)
	c.counted.Store(true) // the node has not ended it for this request
	return false
}

// sleep releases mu until the request is woken. Earlier responses leave meanwhile, which frees their memory.
func (c *conn) sleep(limit <-chan time.Time) {
	c.draining = false
	if c.claimWriter() {
		go c.write()
	}
	c.server.memoryShort()
	woken := c.turn
	c.mu.Unlock()
	defer c.mu.Lock()
	select {
	case <-woken:
	case <-limit:
	}
}
