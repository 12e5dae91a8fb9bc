package server

// While memory is short, one goroutine looks at the connections ten times a second. Most shortages end by waiting. For the others, it
// frees memory in the order of the harm that this does, and no more than is missing:
//
//  1. It takes back receive buffers that are not in use.
//  2. It closes the clients that have read nothing for longest.
//  3. If the connections themselves fill the pool, it closes those that have been idle for longest.
//  4. If the pool is still over its limit, it closes the newest connections whose requests wait, and admits no new clients.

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
	// A client has stopped reading after readStall without progress, or after urgentStall if the pool is over its limit.
	readStall, urgentStall = 2 * time.Second, 300 * time.Millisecond
	// minIdle is how long a connection must have been idle before it makes room for others.
	minIdle = 10 * time.Second

	// A shortage is reported once requests have been late by noticeableWait for reportAfter in all, without a break of shortageBreak.
	noticeableWait = 250 * time.Millisecond
	reportAfter    = 2 * time.Second
	shortageBreak  = 30 * time.Second
	// maxDelayGap is how much of the time between two delays counts.
	maxDelayGap = 500 * time.Millisecond
	// reportInterval is how often the report is renewed, and maxHolders how many holders it names.
	reportInterval = time.Second
	maxHolders     = 3
)

// A Shortage describes a time at which clients have waited for memory, or have been closed for lack of it.
type Shortage struct {
	At      time.Time
	Holders []Holder // the largest first
}

// A Holder is the memory that the connections of one client hold for one purpose.
type Holder struct {
	ClientID, User string
	Purpose        string // such as "slow uploads"
	Address        string // of the connection that holds most
	Connections    int
	Bytes          int64
}

// LastShortage returns the latest shortage, or nil.
func (s *Server) LastShortage() *Shortage { return s.shortage.Load() }

// excess returns by how many bytes Config.BusyClients is over its limit. It leaves out huge requests, which overdraw it by design.
func (s *Server) excess() int64 { return -s.config.BusyClients.Free() - s.shares[hugeUpload].Used() }

// headroom returns the part of that limit beyond crowdedPercent.
func (s *Server) headroom() int64 { return s.config.BusyClients.Limit() / 100 * (100 - crowdedPercent) }

// crowding returns how many bytes the server should free.
func (s *Server) crowding() int64 { return s.excess() + s.headroom() }

func (s *Server) isCrowded() bool { return s.crowding() > 0 }

// memoryObstacle describes why there is no memory for another connection, or returns "".
func (s *Server) memoryObstacle() string {
	if s.excess() <= 0 {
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

// delays adds up the time for which clients have been kept waiting. It is used by the watching goroutine only.
type delays struct {
	total     time.Duration
	last      time.Time
	lastShort int64 // Stats.ShortenedFetches at the last look
	lastStall int64 // the same for Stats.Stalled
}

// relieve makes one pass, and reports whether memory is still short.
func (s *Server) relieve(now time.Time) (isShort bool) {
	if s.isCrowded() {
		s.windows.relieve(now)
	}
	s.mu.Lock()
	all := slices.Collect(maps.Keys(s.conns))
	s.mu.Unlock()
	missing := s.measureDeficit()
	s.noteDelays(all, &missing, now)
	s.closeNonReaders(all, &missing, now)
	closeIdlest(all, &missing, now)
	s.closeNewestWaiters(all, &missing)
	for _, share := range s.shares[noUse+1:] {
		share.Admit()
	}
	return s.WaitingForMemory() > 0 || s.isCrowded() || s.config.Responses.Free() < 0
}

// deficit is the memory that is missing.
type deficit struct {
	byUse       [uses]int64
	clients     int64 // see Server.crowding
	toLend      int64 // until the shares of Config.BusyClients can borrow again
	longestWait time.Duration
}

func (s *Server) measureDeficit() (d deficit) {
	for u := noUse + 1; u < uses; u++ {
		bytes, longest := s.shares[u].Backlog()
		d.byUse[u], d.longestWait = bytes, max(d.longestWait, longest)
	}
	d.byUse[unreadResponse] = -s.config.Responses.Free()
	if s.shares[nodeTraffic].IsFull() {
		d.byUse[nodeTraffic] = 1
	}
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
	limit := readStall
	if s.excess() > 0 {
		limit = urgentStall
	}
	var stalled []candidate
	for _, c := range all {
		c.mu.Lock()
		if c.closed {
			d.subtract(c) // that memory is on its way back
		} else if age := c.review(now); age >= limit {
			stalled = append(stalled, candidate{c, age})
		}
		c.mu.Unlock()
	}
	for _, c := range oldestFirst(stalled) {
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
	if d.clients <= headroom {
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

// noteDelays renews the report if clients have waited for long enough, or have been closed.
func (s *Server) noteDelays(all []*conn, d *deficit, now time.Time) {
	shortened, stalled := s.Stats.ShortenedFetches.Load(), s.Stats.Stalled.Load()
	hasShortened, hasClosed := shortened > s.delays.lastShort, stalled > s.delays.lastStall
	s.delays.lastShort, s.delays.lastStall = shortened, stalled
	isDelaying := d.longestWait >= noticeableWait || hasShortened || s.config.Responses.Free() < 0
	if now.Sub(s.delays.last) > shortageBreak {
		s.delays.total = 0
	}
	if isDelaying {
		s.delays.total += min(now.Sub(s.delays.last), maxDelayGap)
		s.delays.last = now
	}
	isWorthReporting := isDelaying && s.delays.total >= reportAfter || hasClosed || s.excess() > 0
	if last := s.shortage.Load(); !isWorthReporting || last != nil && now.Sub(last.At) < reportInterval {
		return
	}
	s.shortage.Store(&Shortage{At: now, Holders: largestHolders(all)})
}

// largestHolders groups the connections by client id and user. The instances of a service have many addresses.
func largestHolders(all []*conn) []Holder {
	type key struct{ clientID, user, purpose string }
	groups, most := map[key]*Holder{}, map[key]int64{}
	for _, c := range all {
		if c.clientID.Load() == nil { // its peer may still change
			continue
		}
		byPurpose := map[string]int64{}
		for u := range c.held.bytes {
			if bytes := c.held.bytes[u].Load(); bytes > 0 {
				byPurpose[purposes[u]] += bytes
			}
		}
		for purpose, bytes := range byPurpose { // any order
			k := key{c.client(), c.peer.User, purpose}
			if groups[k] == nil {
				groups[k] = &Holder{ClientID: k.clientID, User: k.user, Purpose: purpose}
			}
			groups[k].Connections++
			groups[k].Bytes += bytes
			if bytes > most[k] {
				most[k], groups[k].Address = bytes, c.peer.RemoteHost
			}
		}
	}
	var holders []Holder
	for _, h := range groups { // any order
		holders = append(holders, *h)
	}
	slices.SortFunc(holders, func(a, b Holder) int { return cmp.Compare(b.Bytes, a.Bytes) })
	return holders[:min(len(holders), maxHolders)]
}
