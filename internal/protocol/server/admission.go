package server

// Kafka protects its brokers from a leak of connections by giving them a listener of their own. Gregor's nodes usually share
// theirs with the clients, and when the server accepts a connection, it does not know who is calling.
//
// So a connection beyond the limits gets one of a few reserved places, on probation. It keeps the place only for as long as its
// requests are those of a node, or of an operator who looks for the problem. A leak cannot fill these places with silent
// connections, because a newcomer takes the place of one on probation: the oldest from the address with the most.
// Nothing takes the place of a node.

import (
	"cmp"
	"net"
	"slices"
	"time"
)

// Caller is the kind of program that has sent a request.
type Caller uint8

const (
	// ClientCaller has no right to a reserved place.
	ClientCaller Caller = iota
	// OperatorCaller monitors the cluster or changes its settings.
	OperatorCaller
	// NodeCaller is a node of the cluster.
	NodeCaller
)

// Classifier lets a Session claim a reserved place.
type Classifier interface {
	// Caller is called before Session.Request, with the same frame.
	Caller(frame []byte) Caller
}

const (
	probationTimeout = 5 * time.Second
	// maxOnProbation is below maxHandshakes, so that these connections do not hold up the others.
	maxOnProbation = maxHandshakes / 2
	// Operators may have one in operatorShare of the reserved places.
	operatorShare = 4
)

// reservation is a reserved place.
type reservation struct {
	obstacle  string // why the connection has no ordinary place
	barred    bool   // only a node's certificate lets it stay
	probation *time.Timer
	caller    Caller // ClientCaller while on probation; the reading goroutine changes it under Server.mu
}

// admit starts serving a connection, unless there are too many. logins is nil if clients do not log in.
func (s *Server) admit(name string, nc net.Conn, logins LoginListener) {
	c := newConn(s, nc, newPeer(name, nc))
	if reason := s.place(c, logins); reason != "" {
		s.logRefusal(c.peer.RemoteHost, reason)
		c.closeFor(&s.Stats.Refused)
		return
	}
	s.Stats.Accepted.Add(1)
	s.Stats.ByListener.Add(name)
	s.count(1)
	go func() {
		defer s.running.Done()
		c.serve()
		s.remove(c)
	}()
}

// place adds a connection to the server, or returns why it cannot.
func (s *Server) place(c *conn, logins LoginListener) (refusal string) {
	if limiter, ok := s.protocol.(ConnectionLimiter); ok {
		if c.delay, ok = limiter.AdmitConnection(c.peer); !ok {
			return "the address has exceeded its connection_creation_rate quota"
		}
	}
	limits := s.config.Limits()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return "shutting down"
	}
	if obstacle := cmp.Or(s.places.obstacle(limits, c.peer, c.opened), s.memoryObstacle()); obstacle == "" {
		s.placeWithin(limits, c)
	} else if !s.placeInReserve(c, &reservation{obstacle: obstacle, barred: limits.bars(c.peer)}) {
		return obstacle
	}
	if logins != nil {
		c.login = logins.NewLogin(c.peer)
	}
	if c.delay == 0 {
		c.beginAttempt()
	}
	s.conns[c] = struct{}{}
	s.running.Add(1)
	return ""
}

// placeWithin gives a connection an ordinary place. The caller holds mu.
func (s *Server) placeWithin(limits *Limits, c *conn) {
	s.places.add(c.peer, 1)
	if delay := s.places.book(limits, c.peer, c.opened); limits.mayBeNode(c.peer) {
		c.clientDelay = delay
	} else {
		c.delay = max(c.delay, delay)
	}
}

// placeInReserve reports false if there is no place. The caller holds mu.
func (s *Server) placeInReserve(c *conn, r *reservation) bool {
	if _, secure := c.nc.(Authenticator); r.barred && !secure {
		return false
	}
	onProbation := s.reservedFor(ClientCaller)
	if len(s.reserved) >= s.config.ReservedPlaces || len(onProbation) >= maxOnProbation {
		if len(onProbation) == 0 {
			return false
		}
		s.evict(oldestOfBusiestAddress(onProbation))
	}
	c.reservation = r
	s.reserved = append(s.reserved, c)
	r.probation = time.AfterFunc(probationTimeout, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if r.caller == ClientCaller {
			s.evict(c)
		}
	})
	return true
}

func oldestOfBusiestAddress(oldestFirst []*conn) *conn {
	counts := map[string]int{}
	for _, c := range oldestFirst {
		counts[c.peer.RemoteHost]++
	}
	return slices.MaxFunc(oldestFirst, func(a, b *conn) int { return counts[a.peer.RemoteHost] - counts[b.peer.RemoteHost] })
}

// reservedFor returns the connections of one kind in reserved places, oldest first. The caller holds mu.
func (s *Server) reservedFor(caller Caller) (all []*conn) {
	for _, c := range s.reserved {
		if c.reservation.caller == caller {
			all = append(all, c)
		}
	}
	return all
}

// evict closes a connection in a reserved place. The caller holds mu.
func (s *Server) evict(c *conn) {
	s.vacate(c)
	if c.blame(&s.Stats.Refused) {
		s.logRefusal(c.peer.RemoteHost, c.reservation.obstacle)
	}
	c.close()
}

// vacate frees a reserved place. The caller holds mu.
func (s *Server) vacate(c *conn) {
	c.reservation.probation.Stop()
	s.reserved = slices.DeleteFunc(s.reserved, func(other *conn) bool { return other == c })
}

// screen applies the limits that depend on the sender of a request. It sets c.delay if the request has to wait, and reports
// false if it has closed the connection.
func (c *conn) screen(frame []byte) bool {
	if c.reservation == nil && c.clientDelay == 0 {
		return true
	}
	caller := ClientCaller
	if classifier, ok := c.session.(Classifier); ok {
		caller = classifier.Caller(frame)
	}
	if c.reservation != nil {
		return c.keepReservation(caller)
	}
	if caller == ClientCaller {
		c.delay = c.clientDelay - time.Since(c.opened)
		c.clientDelay = 0
	}
	return true
}

func (c *conn) keepReservation(caller Caller) bool {
	s, r := c.server, c.reservation
	isEntitled := caller != ClientCaller && (!r.barred || c.peer.Type != "")
	if isEntitled && caller == r.caller {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !isEntitled {
		s.evict(c)
		return false
	}
	operators := s.reservedFor(OperatorCaller)
	if caller == OperatorCaller && len(operators) > s.config.ReservedPlaces/operatorShare {
		s.evict(operators[0])
	}
	r.caller = caller
	return true
}

// count changes the number of open connections by n.
func (s *Server) count(n int64) {
	s.Stats.Connections.Add(n)
	if s.config.OnConnections != nil {
		s.config.OnConnections(n)
	}
}

func (s *Server) remove(c *conn) {
	defer s.count(-1)
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
	if c.reservation != nil {
		s.vacate(c)
	} else {
		s.places.add(c.peer, -1)
	}
}
