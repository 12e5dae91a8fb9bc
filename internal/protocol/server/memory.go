package server

import (
	"net"
	"strconv"
	"sync/atomic"
	"time"
)

// A connection holds memory for three things: a request that has only partly arrived, requests that are waiting for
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
// Connections from other nodes are exempt until twice the limit is in use, because the cluster depends on them.
const (
	// A connection holds little memory if it holds at most smallHolding bytes.
	smallHolding = 64 << 10
	// reliefInterval is how often the server checks connections while memory is short.
	reliefInterval = 100 * time.Millisecond
	// In each interval, a client has to send or receive at least minProgress bytes, and at least 1/progressShare of the
	// bytes that its connection holds. After maxStalls consecutive intervals with less progress, the connection is
	// closed.
	minProgress   = 16 << 10
	progressShare = 100
	maxStalls     = 3
	// maxWaits is the number of consecutive intervals that a connection may spend waiting for this node's responses.
	// After that, the connection is closed.
	maxWaits = 300
	// reserveTimeout is how long a request waits for memory.
	reserveTimeout = 5 * time.Second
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

	partial int64 // bytes for the request that is being read; used by the reading goroutine only
	pending int64 // bytes for requests without a response, and for responses; see countingStep. Guarded by conn.mu.

	// Guarded by Server.mu, and used while memory is short.
	movedBefore   int64 // the value of moved at the last check
	stalls, waits int   // consecutive checks that found the connection waiting for its client, or for this node
}

// holdPartial sets the number of bytes for the request that is being read.
func (c *conn) holdPartial(n int64) {
	c.hold(n - c.held.partial)
	c.held.partial = n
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
	if n != 0 {
		c.held.bytes.Add(n)
		c.server.memory.Add(n)
	}
}

// mayGrow reports whether the connection may get more memory.
func (c *conn) mayGrow() bool {
	return c.server.memory.Free() >= 0 || c.held.bytes.Load() <= smallHolding || c.server.favored.Load() == c || c.isExempt()
}

// isExempt reports whether the connection belongs to another node and may exceed the limit. Any client can claim to be
// a node, so the exemption has to be bounded: it ends when the pool's usage reaches twice the limit.
func (c *conn) isExempt() bool {
	return c.held.exempt.Load() && c.server.memory.Free() >= -c.server.memory.Limit()
}

// awaitMemory blocks until the connection may get more memory. It reports false if the connection was closed.
func (c *conn) awaitMemory() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.paused = true
	for !c.mayGrow() && !c.closed {
		c.progress.Wait()
	}
	c.paused = false
	return !c.closed
}

// reserve charges the connection for the memory of a request or its response, and waits while memory is short. It
// reports false if the wait takes too long. The caller must then reject the request.
func (c *conn) reserve(s *slot, bytes int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	s.retains += bytes
	c.retained += bytes
	c.holdPending()
	if c.mayGrow() && c.server.favored.Load() != c {
		return true
	}
	timer := time.AfterFunc(reserveTimeout, c.resume)
	defer timer.Stop()
	c.paused = true
	for deadline := time.Now().Add(reserveTimeout); !c.mayGrow() && !c.closed && time.Now().Before(deadline); {
		c.progress.Wait()
	}
	c.paused = false
	// The favored connection may make the pool exceed its limit, but not by more than 100%.
	return c.mayGrow() && c.server.memory.Free() >= -c.server.memory.Limit()
}

// resume makes the connection check again whether it may get more memory.
func (c *conn) resume() {
	c.mu.Lock()
	c.progress.Broadcast()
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
	for first := true; s.memory.Free() < 0; first = false {
		s.checkConnections(first)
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

// checkConnections closes connections that hold a lot of memory for too long, and selects the favored connection.
func (s *Server) checkConnections(first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	favored := s.favored.Load()
	var largest, remains *conn
	for c := range s.conns { // any order
		h := &c.held
		if h.bytes.Load() <= smallHolding || c.isExempt() {
			h.stalls, h.waits = 0, 0
			continue
		}
		paused := c.check(first)
		switch {
		case h.stalls >= maxStalls || h.waits >= maxWaits:
			s.closeForMemory(c)
		case c == favored:
			remains = c
		case paused && (largest == nil || h.bytes.Load() > largest.held.bytes.Load()):
			largest = c
		}
	}
	if remains == nil {
		if s.favored.Store(largest); largest != nil {
			largest.resume()
		}
	}
}

// check tracks how long the connection has waited. It reports whether the connection is paused. first is true for the
// first check after memory becomes short, when there is no earlier check to compare with. The caller holds Server.mu.
func (c *conn) check(first bool) (paused bool) {
	h := &c.held
	moved := h.moved.Load()
	progress := moved - h.movedBefore
	h.movedBefore = moved
	c.mu.Lock()
	paused, sending := c.paused, c.writing
	c.mu.Unlock()
	switch {
	case first || paused || progress >= max(minProgress, h.bytes.Load()/progressShare):
		h.stalls, h.waits = 0, 0
	case sending || h.awaitsRest.Load():
		h.stalls++
	default:
		h.stalls = 0
		h.waits++
	}
	return paused
}

func (s *Server) closeForMemory(c *conn) {
	s.Stats.Stalled.Add(1)
	if s.logLimit.allow() {
		s.config.Logger.Warn("memory is short: closed connection that held memory and made no progress", "listener", c.peer.Listener,
			"remote", net.JoinHostPort(c.peer.RemoteHost, strconv.Itoa(c.peer.RemotePort)), "bytes", c.held.bytes.Load())
	}
	c.close()
}
