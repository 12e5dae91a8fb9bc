package server

import (
	"net"
	"time"
)

// CloseOverdue closes each connection that has a request now, and has not sent its response after the grace period. It
// returns at once. The connections of other nodes are included only if nodes is set.
//
// A request that waits for a hung disk cannot be cancelled, and it holds up all later responses. Clients treat the end of
// a connection as a retriable error.
func (s *Server) CloseOverdue(grace time.Duration, nodes bool) {
	received := map[*conn]int64{}
	s.mu.Lock()
	for c := range s.conns { // any order
		if nodes || !c.held.exempt.Load() {
			c.mu.Lock()
			received[c] = c.requests
			c.mu.Unlock()
		}
	}
	s.mu.Unlock()
	time.AfterFunc(grace, func() {
		for c, requests := range received { // any order
			c.closeUnlessAnswered(requests)
		}
	})
}

// closeUnlessAnswered closes the connection unless it has sent the responses to the given number of requests.
func (c *conn) closeUnlessAnswered(requests int64) {
	c.mu.Lock()
	answered, writing := c.requests-int64(c.outstanding) >= requests, c.writing
	c.mu.Unlock()
	plain, isPlain := c.nc.(*net.TCPConn)
	switch {
	case answered:
	case writing && isPlain:
		c.blame(&c.server.Stats.Overdue)
		_ = plain.CloseWrite() // Close would wait for a sendfile that waits for the disk
	default:
		c.closeFor(&c.server.Stats.Overdue)
	}
}
