package simulation

import (
	"time"

	"github.com/gregorhq/gregor/test/simulation/sim"
)

// latency returns how long a message takes. Messages to or from a client are occasionally very slow. Messages between
// nodes take as long as the layout says, unless a fault delays that link.
func (s *simulation) latency(from, to *sim.Process) time.Duration {
	if from == s.clients || to == s.clients {
		mustNotPause := s.healing && s.busy != nil
		if s.rand.IntN(200) == 0 && !mustNotPause {
			return s.between(time.Millisecond, 300*time.Millisecond)
		}
		return s.between(20*time.Microsecond, 800*time.Microsecond)
	}
	d := s.between(20*time.Microsecond, 800*time.Microsecond)
	link := [2]string{from.Address.Host, to.Address.Host}
	d = max(d, s.distances[link])
	if extra := s.delayed[link]; extra > 0 {
		d += s.between(extra/2, extra)
	}
	return d
}

// conn is a client's connection to a node.
type conn struct {
	*sim.Conn
	client  *client
	process *process // the process at the server end
	pending []*call  // in the order in which they were sent
}

func (c *conn) Received(_ *sim.Conn, frame []byte) { c.client.received(c, frame) }
func (c *conn) Closed(*sim.Conn)                   { c.client.closed(c) }

// dial connects a client to the host's node. It returns nil if the node is not serving clients.
func (h *host) dial(client *client) *conn {
	if !h.serves() {
		return nil
	}
	c := &conn{client: client, process: h.process}
	if c.Conn = h.sim.clients.Dial(h.address(), c); c.Conn == nil {
		return nil
	}
	if i := h.sim.injector; i != nil && i.slowReader() {
		c.SlowReads = func() time.Duration {
			if h.sim.healing {
				return 0
			}
			return h.sim.between(0, 2*time.Second)
		}
	}
	return c
}
