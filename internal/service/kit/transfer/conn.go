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
// Callers have limits of their own, such as --timeout. A Stopwatch measures those without the time that transfers take.
package transfer

import (
	"errors"
	"net"
	"sync"
	"syscall"
	"time"
)

const (
	// writeStep is how many bytes are written at a time, so that a long write shows its progress.
	writeStep = 128 << 10
	// queueInterval is how often a wait looks at the kernel's queue, while that holds its request.
	queueInterval = 50 * time.Millisecond
)

// conn is a connection whose deadlines limit silence.
type conn struct {
	net.Conn
	socket syscall.RawConn // nil if the dialer hides it
	meter  *Meter

	mu               sync.Mutex // never held during I/O; taken before Meter.mu
	written          int64
	reading, writing wait
}

// wait is the time from one deadline of a direction to the next, in which the client reads or writes one message.
type wait struct {
	setDeadline func(time.Time) error // of the connection below
	timer       *time.Timer

	limit     time.Duration // 0 without a deadline
	due       time.Time
	movedAt   time.Time     // zero unless a message is under way
	credit    time.Duration // what the message has added to the meter
	isArrival bool          // a part of the response has arrived

	// These are positions in the written bytes: where the request ends, and what the peer had at the last look.
	requestEnd, delivered int64
	hasLooked             bool
}

// Watch returns a connection whose deadlines limit silence, and which reports its progress to m.
func (m *Meter) Watch(below net.Conn) net.Conn {
	c := &conn{Conn: below, socket: socketOf(below), meter: m}
	c.reading.setDeadline = below.SetReadDeadline
	c.writing.setDeadline = below.SetWriteDeadline
	return c
}

func socketOf(c net.Conn) syscall.RawConn {
	switch c := c.(type) {
	case syscall.Conn:
		socket, _ := c.SyscallConn() // nil after an error
		return socket
	case interface{ NetConn() net.Conn }:
		return socketOf(c.NetConn())
	}
	return nil
}

// NetConn returns the connection below, as a tls.Conn does.
func (c *conn) NetConn() net.Conn { return c.Conn }

func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.mu.Lock()
	defer c.mu.Unlock()
	w := &c.reading
	if n > 0 {
		c.meter.hear()
		c.advance(w)
	}
	if n > 0 && w.limit > 0 && !w.isArrival {
		w.isArrival = true
		c.meter.arrivals.Add(1)
	}
	if err != nil {
		c.abandon(w)
	}
	return n, err
}

func (c *conn) Write(p []byte) (total int, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for total < len(p) {
		c.mu.Unlock()
		n, err := c.Conn.Write(p[total:min(total+writeStep, len(p))])
		c.mu.Lock()
		total += n
		c.written += int64(n)
		if err != nil {
			c.abandon(&c.writing)
			return total, err
		}
		c.advance(&c.writing)
	}
	return total, nil
}

func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *conn) SetReadDeadline(t time.Time) error  { return c.begin(&c.reading, t) }
func (c *conn) SetWriteDeadline(t time.Time) error { return c.begin(&c.writing, t) }

// begin ends a direction's wait, and begins the next if the deadline is in the future.
func (c *conn) begin(w *wait, deadline time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.end(w)
	limit := time.Until(deadline)
	if limit <= 0 {
		return w.setDeadline(deadline)
	}
	w.limit, w.due, w.requestEnd = limit, deadline, c.written
	if w.timer == nil {
		w.timer = time.AfterFunc(limit, func() { c.check(w) })
	}
	w.timer.Reset(min(limit, queueInterval))
	return w.setDeadline(time.Time{})
}

func (c *conn) end(w *wait) {
	if w.timer != nil {
		w.timer.Stop()
	}
	if w.isArrival {
		c.meter.arrivals.Add(-1)
	}
	*w = wait{setDeadline: w.setDeadline, timer: w.timer}
}

// abandon takes back the time of a message that has failed, because work that starts over is no progress.
func (c *conn) abandon(w *wait) {
	c.meter.busy.Add(-int64(w.credit))
	w.credit = 0
}

// advance notes that a wait's message has moved.
func (c *conn) advance(w *wait) {
	if w.limit == 0 {
		return
	}
	now := time.Now()
	if !w.movedAt.IsZero() {
		w.credit += c.meter.add(w.movedAt, now)
	}
	w.movedAt, w.due = now, now.Add(w.limit)
}

// check interrupts a wait that has reached its limit, or schedules the next check.
func (c *conn) check(w *wait) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if w.limit == 0 {
		return
	}
	isSending := c.followRequest(w)
	switch left := time.Until(w.due); {
	case left <= 0:
		_ = w.setDeadline(w.due) // it fails only if the connection is closed
	case isSending:
		w.timer.Reset(min(left, queueInterval))
	default:
		w.timer.Reset(left)
	}
}

// followRequest advances a wait if the peer has acknowledged more of its request. It reports whether more is to come.
func (c *conn) followRequest(w *wait) (isSending bool) {
	isWrite := w == &c.writing
	wasDelivered := !isWrite && (w.isArrival || w.hasLooked && w.delivered >= w.requestEnd)
	if c.socket == nil || wasDelivered {
		return false
	}
	delivered := c.written
	if err := c.socket.Control(func(fd uintptr) { delivered -= unacknowledged(fd) }); err != nil {
		return false
	}
	if w.hasLooked && delivered > w.delivered {
		c.meter.hear()
		c.advance(w)
	}
	w.delivered, w.hasLooked = delivered, true
	if isWrite || delivered < w.requestEnd {
		return true
	}
	w.movedAt = time.Time{} // the time that the broker takes is no transfer
	return false
}
