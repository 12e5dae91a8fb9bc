package server

import (
	"sync/atomic"
	"time"
)

// A connection holds memory for three things: its input (see input.go), requests that are waiting for
// their responses, and responses that the client has not read. All connections share one pool. While the pool is over
// its limit, the server behaves as follows:
//
//   - Connections that hold little memory are served as usual, so most clients notice nothing.
//   - The other connections get no more memory, except for one, the favored connection. Without this exception, they
//     would all wait for each other to free memory.
//   - The server closes connections that hold a lot of memory and are waiting for a client that sends or receives
//     data too slowly. It also closes connections that hold a lot of memory while the node takes too long to
//     answer their requests. The clients can reconnect.
//
// The same applies while requests wait for their turns (see turns.go), but no connection is closed while their queue advances.
//
// Connections from other nodes are exempt until twice the limit is in use, because the cluster depends on them.
const (
	// A connection holds little memory if it holds at most smallHolding bytes.
	smallHolding = 64 << 10
	// reliefInterval is how often the server checks connections while memory is short.
	reliefInterval = 100 * time.Millisecond
	// In each interval, a client has to send or receive at least minProgress bytes, and at least 1/progressShare of the
	// bytes that its connection holds, which finishes a request within the usual timeout of 30 seconds.
	// After maxStalls consecutive intervals with less progress, the connection is closed. A client that is sending gets
	// maxInputStalls, which outlasts the retransmission of a lost packet.
	minProgress    = 2 << 10
	progressShare  = 300
	maxStalls      = 3
	maxInputStalls = 10
	// maxWaits is the number of consecutive intervals that a connection may spend waiting for this node's responses.
	// After that, the connection is closed.
	maxWaits = 300
	// countingStep is how much the memory for a connection's pending requests and responses must change before the pool
	// is updated. Updating it for every change would make every response slower.
	countingStep = 16 << 10
)

// holding tracks the memory that one connection holds.
type holding struct {
	bytes  atomic.Int64 // as counted in the pool
	moved  atomic.Int64 // bytes that were sent and received since the connection was opened
	exempt atomic.Bool  // the client is another node
	// awaitsRest is set while the connection waits for the rest of a request.
	awaitsRest atomic.Bool

	partial int64 // bytes for the buffer of the input; used by the reading goroutine only
	busy    int64 // bytes in Config.BusyClients; the same
	pending int64 // bytes for requests without a response, and for responses; see countingStep. Guarded by conn.mu.

	// Guarded by Server.mu, and used while memory is short.
	movedBefore   int64 // the value of moved at the last check
	stalls, waits int   // consecutive checks that found the connection waiting for its client, or for this node
}

// holdPartial sets the number of bytes for the buffer of the input.
func (c *conn) holdPartial(n int64) {
	before := c.held.partial
	if change := ifSmall(n) - ifSmall(before); change != 0 {
		c.server.smallInputs.Add(change)
	}
	c.held.partial = n
	c.hold(n - before)
}

func ifSmall(bytes int64) int64 {
	if bytes > smallHolding {
		return 0
	}
	return bytes
}

// canNeverHold reports whether a request is so large that reading it would get the node killed.
func (s *Server) canNeverHold(bytes int) bool {
	return s.config.Available != nil && int64(bytes) > s.config.Available()/2
}

// holdPending updates the pool when the number of bytes for pending requests and responses has changed. The caller
// holds mu.
func (c *conn) holdPending() {
	now := c.retained + int64(c.queued)
	if change := now - c.held.pending; change >= countingStep || change <= -countingStep || now == 0 && change != 0 {
		c.held.pending = now
		c.hold(change)
	}
}

func (c *conn) hold(n int64) {
	if n == 0 {
		return
	}
	s := c.server
	held := c.held.bytes.Add(n)
	s.memory.Add(n)
	if n > 0 {
		return
	}
	if held <= smallHolding && s.favored.Load() == c {
		s.favored.CompareAndSwap(c, nil)
	}
	s.turns.first().wake()
}

// mayGrow reports whether the connection may get more memory for pending requests and responses. The caller holds mu.
func (c *conn) mayGrow() bool {
	return c.server.memory.Free() >= 0 || c.held.pending <= smallHolding || c.server.favored.Load() == c || c.isExempt()
}

// isExempt reports whether the connection belongs to another node and may exceed the limit. Any client can claim to be
// a node, so the exemption has to be bounded: it ends when the pool's usage reaches twice the limit.
func (c *conn) isExempt() bool {
	return c.held.exempt.Load() && c.server.memory.Free() >= -c.server.memory.Limit()
}

// resume makes the connection check again whether it may get more memory.
func (c *conn) resume() {
	c.mu.Lock()
	c.progress.Broadcast()
	c.turn.wake()
	c.mu.Unlock()
}

// memoryShort makes the server call relieve. The pool calls memoryShort while the pool is over its limit.
func (s *Server) memoryShort() {
	select {
	case s.short <- struct{}{}:
	default:
	}
}

// relieve checks connections until the pool has free memory. Then it resumes the connections that were paused.
func (s *Server) relieve() {
	ticker := time.NewTicker(reliefInterval)
	defer ticker.Stop()
	for first := true; s.memory.Free() < 0 || s.WaitingForMemory() > 0; first = false {
		s.checkConnections(s.turns.fitted.Swap(false) || first)
		s.turns.first().wake() // others than connections may have freed memory
		select {
		case <-s.done:
			return
		case <-ticker.C:
		}
	}
	s.favored.Store(nil)
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns { // any order
		c.resume()
	}
}

// checkConnections closes connections that hold a lot of memory for too long, and favors the one that has waited longest. If
// lenient is set, the connections only begin a new period of observation.
func (s *Server) checkConnections(lenient bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	favored, keepsFavor := s.favored.Load(), false
	var next *conn
	var nextSince time.Time
	for c := range s.conns { // any order
		h := &c.held
		pausedSince := c.check(lenient)
		paused := !pausedSince.IsZero()
		switch {
		case h.waits >= maxWaits:
			c.blameMemory("memory is short: closed connection whose request waited too long; raise memory.budget.bytes", h.bytes.Load())
			c.close()
		case h.stalls >= maxInputStalls || h.stalls >= maxStalls && !h.awaitsRest.Load():
			c.blameMemory("memory is short: closed connection that held memory and was too slow", h.bytes.Load())
			c.close()
		case c == favored:
			keepsFavor = paused || c.holdsMuch()
		case paused && (next == nil || pausedSince.Before(nextSince)):
			next, nextSince = c, pausedSince
		}
	}
	if !keepsFavor && s.favored.CompareAndSwap(favored, next) && next != nil {
		next.resume()
	}
}

func (c *conn) holdsMuch() bool { return c.held.bytes.Load() > smallHolding && !c.isExempt() }

// check tracks how long the connection has waited, and lets it read on if it may. It returns c.pausedSince. The caller holds
// Server.mu.
func (c *conn) check(lenient bool) (pausedSince time.Time) {
	h := &c.held
	moved := h.moved.Load()
	progress := moved - h.movedBefore
	h.movedBefore = moved
	c.mu.Lock()
	pausedSince, sending := c.pausedSince, c.writing
	if c.mayGrow() {
		c.progress.Broadcast()
	}
	c.mu.Unlock()
	awaitsMemory := !pausedSince.IsZero() && !sending
	switch {
	case lenient || awaitsMemory || !c.holdsMuch() || progress >= max(minProgress, h.bytes.Load()/progressShare):
		h.stalls, h.waits = 0, 0
	case sending || h.awaitsRest.Load() && !c.hasInput(): // with input, it is this node that lacks CPU time
		h.stalls++
	default:
		h.stalls = 0
		h.waits++
	}
	return pausedSince
}
