package server

// While memory is short, one goroutine looks at the connections ten times a second. Most shortages end by waiting. For the others, it
// frees memory in the order of the harm that this does, and no more than is missing:
//
//  1. It takes back receive buffers that are not in use.
//  2. It closes the clients that have stopped reading: first those that have never read much, and then by the length of their pause.
//  3. If the connections themselves fill the pool, it closes those that have been idle for longest.
//  4. If the pool stays over its limit, it closes the newest connections whose requests wait, and admits no new clients.

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

const (
	reliefInterval = 100 * time.Millisecond
	// crowdedPercent is how full Config.BusyClients may be before the server frees memory.
	crowdedPercent = 95
	// urgentWait is the wait for memory, and lastingExcess the time over the limit, from which the server takes harsher steps.
	urgentWait, lastingExcess = 500 * time.Millisecond, time.Second
	// minIdle is how long a connection must have been idle before it makes room for others.
	minIdle = 10 * time.Second
)

// stallLimits say after how long without progress a client has stopped reading.
type stallLimits struct{ usual, urgent time.Duration }

var (
	// firstStall applies to a client that is not known to read at all. It is urgent if others wait.
	firstStall = stallLimits{usual: 5 * time.Second, urgent: 500 * time.Millisecond}
	// A consumer does not read while it processes records, so laterStall is longer. It is urgent if the pool is over its limit.
	laterStall = stallLimits{usual: 10 * time.Second, urgent: 2 * time.Second}
)

func (l stallLimits) of(isUrgent bool) time.Duration {
	if isUrgent {
		return l.urgent
	}
	return l.usual
}

// excess returns by how many bytes Config.BusyClients is over its limit. It leaves out huge requests, which overdraw it by design.
func (s *Server) excess() int64 { return -s.config.BusyClients.Free() - s.shares[hugeUpload].Used() }

// headroom returns the part of that limit beyond crowdedPercent.
func (s *Server) headroom() int64 { return s.config.BusyClients.Limit() / 100 * (100 - crowdedPercent) }

// crowding returns how many bytes the server should free.
func (s *Server) crowding() int64 { return s.excess() + s.headroom() }

func (s *Server) isCrowded() bool { return s.crowding() > 0 }

// memoryObstacle describes why there is no memory for another connection, or returns "".
func (s *Server) memoryObstacle() string {
	if s.excess() <= 0 || time.Duration(s.excessFor.Load()) < lastingExcess {
		return ""
	}
	s.Stats.LastStalled.Store(time.Now().Unix())
	return "memory for connections is exhausted; give the node more memory"
}

// memoryShort makes the server call relieve.
func (s *Server) memoryShort() {
	select {
	case s.short <- struct{}{}:
	default:
	}
}

// relieve makes one pass, and reports whether memory is still short.
func (s *Server) relieve(now time.Time) (isShort bool) {
	if s.isCrowded() {
		s.windows.relieve(s.crowding(), now)
	}
	s.mu.Lock()
	all := slices.Collect(maps.Keys(s.conns))
	s.mu.Unlock()
	missing := s.measureDeficit(now)
	s.noteDelays(all, &missing, now)
	s.closeNonReaders(all, &missing, now)
	closeIdlest(all, &missing, now)
	s.closeNewestWaiters(all, &missing)
	for _, share := range s.shares[noUse+1:] {
		share.Admit()
	}
	if s.excess() > 0 {
		s.excessFor.Add(int64(reliefInterval))
	} else {
		s.excessFor.Store(0)
	}
	return s.WaitingForMemory() > 0 || s.isCrowded() || s.config.Responses.Free() < 0
}

// deficit is the memory that is missing.
type deficit struct {
	byUse        [uses]int64
	clients      int64 // see Server.crowding
	toLend       int64 // until the shares of Config.BusyClients can borrow again
	longestWait  time.Duration
	hasShortened bool // a fetch has not been allowed to wait since the last pass
}

func (s *Server) measureDeficit(now time.Time) (d deficit) {
	for u := noUse + 1; u < uses; u++ {
		bytes, longest := s.shares[u].Backlog(now)
		d.byUse[u], d.longestWait = bytes, max(d.longestWait, longest)
	}
	d.byUse[unreadResponse] = -s.config.Responses.Free()
	if s.shares[nodeTraffic].IsFull() {
		d.byUse[nodeTraffic] = 1
	}
	shortened := s.Stats.ShortenedFetches.Load()
	d.hasShortened, s.delays.lastShort = shortened > s.delays.lastShort, shortened
	d.clients, d.toLend = s.crowding(), s.headroom()-s.config.BusyClients.Spare()
	return d
}

// wants reports whether a connection holds memory that is missing.
func (d *deficit) wants(c *conn) bool {
	for u, missing := range d.byUse {
		if missing > 0 && c.held.bytes[u].Load() > 0 {
			return true
		}
	}
	return d.clients > 0 || d.toLend > 0
}

// evict closes a connection, and subtracts its memory from the deficit.
func (d *deficit) evict(c *conn, message string) {
	d.subtract(c)
	c.blameMemory(message, c.held.total())
	c.close()
}

func (d *deficit) subtract(c *conn) {
	for u := range d.byUse {
		d.byUse[u] -= c.held.bytes[u].Load()
	}
	d.clients -= c.held.total()
	d.toLend -= c.held.total()
}

// candidate is a connection that may be closed. Those with the highest age go first.
type candidate struct {
	*conn
	age time.Duration
}

func oldestFirst(all []candidate) []candidate {
	slices.SortFunc(all, func(a, b candidate) int { return cmp.Compare(b.age, a.age) })
	return all
}

func (s *Server) closeNonReaders(all []*conn, d *deficit, now time.Time) {
	first := firstStall.of(s.excess() > 0 || d.longestWait >= urgentWait || d.hasShortened)
	later := laterStall.of(s.excess() > 0)
	var neverRead, stopped []candidate
	for _, c := range all {
		c.mu.Lock()
		if c.closed {
			d.subtract(c) // that memory is on its way back
		} else if age := c.review(now); !c.hasRead.Load() && age >= first {
			neverRead = append(neverRead, candidate{c, age})
		} else if age >= later {
			stopped = append(stopped, candidate{c, age})
		}
		c.mu.Unlock()
	}
	for _, c := range append(oldestFirst(neverRead), oldestFirst(stopped)...) {
		if d.wants(c.conn) {
			c.socket.discardOnClose()
			d.evict(c.conn, "memory is short: closed connection that does not read its responses")
		}
	}
}

// review returns memory that the connection no longer needs, and lets it read on if it may. It returns the result of unreadFor. The
// caller holds mu.
func (c *conn) review(now time.Time) time.Duration {
	if !c.writing {
		c.settleLease()
	}
	if c.isPaused && !c.overLimit() {
		c.progress.Broadcast()
	}
	return c.unreadFor(now)
}

func closeIdlest(all []*conn, d *deficit, now time.Time) {
	if d.clients <= 0 {
		return
	}
	var idle []candidate
	for _, c := range all {
		if age := c.idleSince(now); age >= minIdle && c.betweenRequests.Load() && !c.held.exempt.Load() && !c.isClosed() {
			idle = append(idle, candidate{c, age})
		}
	}
	for _, c := range oldestFirst(idle) {
		if d.clients > 0 && c.socket.unread() == 0 {
			d.evict(c.conn, "memory is short: closed idle connection; give the node more memory")
		}
	}
}

// closeNewestWaiters spares a client that has hung up, because it cannot send its requests again.
func (s *Server) closeNewestWaiters(all []*conn, d *deficit) {
	headroom := s.headroom()
	mayPass := time.Duration(s.excessFor.Load()) < lastingExcess && d.clients <= 3*headroom // once non-readers have shown themselves
	if d.clients <= headroom || mayPass {
		return
	}
	var waiters []candidate
	for _, c := range all {
		if c.held.bytes[queuedInput].Load() > 0 && !c.held.exempt.Load() && !c.isClosed() {
			waiters = append(waiters, candidate{c, time.Since(c.opened)})
		}
	}
	for _, c := range slices.Backward(oldestFirst(waiters)) {
		if d.clients > headroom && !c.socket.hasHungUp() {
			d.evict(c.conn, "memory is short: closed connection because too many clients send large requests; give the node more memory")
		}
	}
}
