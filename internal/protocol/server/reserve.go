package server

import "github.com/gregorhq/gregor/internal/base/memory"

// maxWork is how much one request may reserve, as a multiple of Config.Memory.
const maxWork = 2

// Reserve implements Slot. A small request is charged to its connection, and never waits.
func (s *slot) Reserve(bytes int64) bool {
	c := s.conn
	c.mu.Lock()
	had := s.grant
	total := s.retains + had.bytes + bytes
	if total <= smallRequest && had.use == noUse {
		s.holdSmall(total)
		c.mu.Unlock()
		return true
	}
	c.mu.Unlock()
	if total > maxWork*c.server.config.Memory.Limit() && !c.held.exempt.Load() {
		c.blameMemory("memory is short: rejected request that needs more than the node has; raise memory.budget.bytes", total)
		return false
	}
	more, ok := c.takeWork(had, total-had.bytes)
	if ok {
		c.mu.Lock()
		s.holdGrant(more)
		c.mu.Unlock()
	}
	return ok
}

// takeWork takes more memory for the current request, from the share of which it has some already.
func (c *conn) takeWork(had grant, bytes int64) (grant, bool) {
	kind, u := c.kindOf(c.current), otherWork
	if kind.isProduce() {
		u = produceWork
	}
	switch {
	case had.use == nodeTraffic:
		c.charge(nodeTraffic, bytes)
		return grant{nodeTraffic, bytes}, true
	case had.use == noUse:
		if more, ok := c.tryTake(u, bytes); ok {
			return more, true
		}
	case c.server.shares[u].TryTake(bytes):
		return c.granted(u, bytes), true
	}
	c.sendReady() // earlier responses free their memory meanwhile
	more, ok := c.await(u, &memory.Claim{Bytes: bytes, Held: had.bytes, Size: bytes}, kind == Read)
	if !ok {
		c.counted.Store(true) // the node has not ended the connection for this request
	}
	return more, ok
}

// sendReady sends the responses that the reading goroutine would send after its dispatch.
func (c *conn) sendReady() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.draining = false
	if c.claimWriter() {
		go c.write()
	}
}

// holdSmall replaces the request's reservation with one that is charged to the connection. The caller holds mu.
func (s *slot) holdSmall(bytes int64) {
	c := s.conn
	c.reserved -= s.grant.bytes
	c.release(&s.grant)
	c.retained += bytes - s.retains
	s.retains = bytes
	c.chargePending()
}

// holdGrant adds to the request's grant, which replaces any small reservation. The caller holds mu.
func (s *slot) holdGrant(more grant) {
	c := s.conn
	s.grant = grant{more.use, s.grant.bytes + more.bytes}
	c.reserved += more.bytes
	c.retained -= s.retains
	s.retains = 0
	c.chargePending()
}

// Shrink implements Shrinker.
func (s *slot) Shrink(bytes int64) {
	c := s.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	bytes = min(bytes, s.retains+s.grant.bytes)
	if bytes <= smallRequest {
		s.holdSmall(bytes)
	} else {
		returned := s.grant.bytes - bytes
		c.charge(s.grant.use, -returned)
		s.grant.bytes = bytes
		c.reserved -= returned
	}
	c.progress.Signal()
}

// Park implements Parker.
func (s *slot) Park(bytes int64, isActive bool) bool {
	c := s.conn
	parked, ok := c.tryTake(waitingFetch, bytes)
	if !ok && isActive {
		parked, ok = c.tryTake(activeFetch, bytes)
	}
	if !ok {
		c.server.Stats.ShortenedFetches.Add(1)
		c.server.memoryShort()
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s.holdSmall(0)
	s.holdGrant(parked)
	return true
}
