package server

import (
	"fmt"
	"maps"
	"time"
)

const (
	// AllListeners is the key of the limits that apply to all listeners together.
	AllListeners = ""
	// MaxRateDelay is how long a creation rate delays a new connection at most. Clients wait no longer by default.
	MaxRateDelay = 10 * time.Second
	// rateBurst is how much unused time a creation rate saves up.
	rateBurst = time.Second
)

// Limits are Kafka's limits on connections. The zero value limits nothing. They close no connection that is open.
type Limits struct {
	Connections map[string]int // max.connections, by listener
	Rates       map[string]int // max.connection.creation.rate, by listener; the values are positive
	PerAddress  *int           // max.connections.per.ip
	Overrides   map[string]int // max.connections.per.ip.overrides, by IP address
	// Nodes holds the IP addresses of the cluster's nodes. It is needed only with a rate, or a limit of 0 for addresses.
	Nodes map[string]bool
}

// OfAddress returns the limit for an IP address, if it has one.
func (l *Limits) OfAddress(address string) (limit int, limited bool) {
	if limit, ok := l.Overrides[address]; ok {
		return limit, true
	}
	if l.PerAddress == nil {
		return 0, false
	}
	return *l.PerAddress, true
}

// mayBeNode reports whether a connection comes from the machine of a node.
func (l *Limits) mayBeNode(peer Peer) bool {
	return l.Nodes[peer.RemoteHost] || peer.RemoteHost == peer.LocalHost
}

// bars reports whether the limits are meant to keep a machine out, and not only to bound it.
func (l *Limits) bars(peer Peer) bool {
	limit, limited := l.OfAddress(peer.RemoteHost)
	return limited && limit == 0 && !l.mayBeNode(peer)
}

// Occupancy is what counts against the Limits. It leaves out the reserved places.
type Occupancy struct {
	ByListener map[string]int
	ByAddress  map[string]int
	// Booked is the time up to which new connections have used each listener's rate.
	Booked map[string]time.Time
}

// Occupancy returns a copy of the current state.
func (s *Server) Occupancy() Occupancy {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Occupancy{maps.Clone(s.places.ByListener), maps.Clone(s.places.ByAddress), maps.Clone(s.places.Booked)}
}

// obstacle describes the limit that leaves no place for a new connection, or returns "".
func (o *Occupancy) obstacle(l *Limits, peer Peer, now time.Time) string {
	if limit, limited := l.OfAddress(peer.RemoteHost); limited && o.ByAddress[peer.RemoteHost] >= limit {
		return fmt.Sprintf("max.connections.per.ip (%d) reached", limit)
	}
	for _, listener := range []string{AllListeners, peer.Listener} {
		scope := ""
		if listener != AllListeners {
			scope = " on listener " + listener
		}
		if limit, limited := l.Connections[listener]; limited && o.ByListener[listener] >= limit {
			return fmt.Sprintf("max.connections (%d) reached%s", limit, scope)
		}
		if rate, limited := l.Rates[listener]; limited && o.Booked[listener].Sub(now) >= MaxRateDelay {
			return fmt.Sprintf("max.connection.creation.rate (%d) exceeded%s", rate, scope)
		}
	}
	return ""
}

// book charges a new connection to the rates, and returns how long it has to wait.
func (o *Occupancy) book(l *Limits, peer Peer, now time.Time) (delay time.Duration) {
	for _, listener := range []string{AllListeners, peer.Listener} {
		if rate, limited := l.Rates[listener]; limited {
			ahead := max(o.Booked[listener].Sub(now), -rateBurst) + time.Second/time.Duration(rate)
			o.Booked[listener] = now.Add(ahead)
			delay = max(delay, ahead)
		}
	}
	return delay
}

// add changes the number of a peer's connections by n.
func (o *Occupancy) add(peer Peer, n int) {
	o.ByListener[AllListeners] += n
	o.ByListener[peer.Listener] += n
	o.ByAddress[peer.RemoteHost] += n
	if o.ByAddress[peer.RemoteHost] == 0 {
		delete(o.ByAddress, peer.RemoteHost)
	}
}
