// Package transfer lets a request or a response take as long as it keeps moving.
//
// franz-go sets one deadline for writing a request, and one for reading its response. On a thin line, a large message
// misses that deadline however steadily it flows, and the client starts over forever. A longer deadline would hide a
// dead broker for longer, and smaller messages do not help, because a batch cannot be split. So this package wraps the
// connection, and takes a deadline that is 10 seconds away as a limit of 10 seconds without progress. A deadline in the
// past, by which the client cancels, takes effect at once.
//
// The wrapper may lie above TLS, which does not survive a write that has timed out. The connection below therefore gets
// no deadline until the limit is reached.
//
// A write returns when the kernel has the data, so megabytes of a request can be unsent while the client already waits
// for the response. The wrapper watches the kernel's queue for that. Requests that are written during the wait do not
// prolong it, because the kernel of a frozen broker acknowledges them too. Neither does progress on other connections,
// because a firewall can forget a single one.
//
// Transport gives HTTP requests the same limit, with the same watchdog.
//
// Callers have limits of their own, such as --timeout. A Stopwatch measures those without the time that transfers take.
package transfer

import (
	"errors"
	"net"
	"time"
)

// conn is a connection whose deadlines limit silence.
type conn struct {
	*socket
	reading, writing watchdog
}

// Watch returns a connection whose deadlines limit silence, and which reports its progress to m.
func (m *Meter) Watch(below net.Conn) net.Conn {
	s := newSocket(below)
	return &conn{socket: s,
		reading: watchdog{socket: s, meter: m, setDeadline: below.SetReadDeadline},
		writing: watchdog{socket: s, meter: m, setDeadline: below.SetWriteDeadline, isWrite: true}}
}

func (c *conn) Read(p []byte) (int, error) {
	n, err := c.socket.Read(p)
	if n > 0 {
		c.reading.received()
	}
	if err != nil {
		c.reading.abandon()
	}
	return n, err
}

func (c *conn) Write(p []byte) (total int, err error) {
	if wait := c.writing.meter.leastWait.Load(); wait > 0 {
		p = withLeastWait(p, wait)
	}
	for total < len(p) {
		n, err := c.socket.Write(p[total:min(total+writeStep, len(p))])
		total += n
		if err != nil {
			c.writing.abandon()
			return total, err
		}
		c.writing.sent()
	}
	return total, nil
}

func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *conn) SetReadDeadline(t time.Time) error  { return c.reading.begin(t) }
func (c *conn) SetWriteDeadline(t time.Time) error { return c.writing.begin(t) }
