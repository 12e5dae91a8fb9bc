package peer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// callTimeout is the timeout for a request that the other node answers immediately.
	callTimeout = 5 * time.Second
	// waitTimeout is the margin for requests that let the other node wait before it responds, such as Fetch. The
	// timeout of such a request is its own maximum wait plus waitTimeout.
	waitTimeout = 5 * time.Second
	// quorumTimeout is the timeout for the Quorum class. Its messages are small and answered immediately, so a node
	// that is silent for that long is unreachable or hung.
	quorumTimeout = 3 * time.Second
	// DialTimeout is how long a connection attempt waits for an unresponsive host.
	DialTimeout = 2 * time.Second
	// handshakeTimeout is the timeout for Secure and the greeting.
	handshakeTimeout = 5 * time.Second
	// After a failure, calls fail immediately for up to minBackoff. Each further failure doubles this time, up to maxBackoff.
	minBackoff = 50 * time.Millisecond
	maxBackoff = time.Second
	// maxKeptBuffer is the largest send buffer that a connection keeps. It is also the chunk size for sending large
	// requests.
	maxKeptBuffer = 1 << 20
)

// Sockets is a Network over TCP, with one connection for each address and class.
type Sockets struct {
	// Routes has the addresses that Dial uses in the place of others, such as those that this node advertises. Set it first.
	Routes map[string]string
	// Secure authenticates the nodes at both ends of a new connection, and returns the connection to use. The
	// connection passed to Secure already has a deadline. If Secure is nil, connections are used as they are. The field
	// must not change after Call has been used.
	Secure func(to Address, conn net.Conn) (net.Conn, error)

	clientID string
	verifier Verifier // nil if any node may answer

	mu          sync.Mutex // guards connections and closed
	connections map[target]*connection
	closed      bool

	dial func(address string, timeout time.Duration) (net.Conn, error)
}

type target struct {
	address Address
	class   Class
}

// New returns a network that has no connections yet. clientID is sent in each request header.
func New(clientID string) *Sockets {
	return &Sockets{clientID: clientID, connections: map[target]*connection{},
		dial: func(address string, timeout time.Duration) (net.Conn, error) {
			return net.DialTimeout("tcp", address, timeout)
		}}
}

// Call implements Network.
func (s *Sockets) Call(to Address, class Class, request kmsg.Request, answered func(kmsg.Response, error)) {
	key := target{to, class}
	s.mu.Lock()
	c, closed := s.connections[key], s.closed
	if c == nil && !closed {
		c = &connection{sockets: s, target: key, pauses: backoff.New(minBackoff, maxBackoff)}
		s.connections[key] = c
	}
	s.mu.Unlock()
	if closed {
		go answered(nil, fmt.Errorf("%w: %w", ErrUnreachable, errClosed))
		return
	}
	c.call(request, answered)
}

// VerifyWith implements Verifiable.
func (s *Sockets) VerifyWith(v Verifier) { s.verifier = v }

// greeted is a new connection, and the node at its other end.
type greeted struct {
	net.Conn
	found Introduction
	wrong error // set if the verdict is UseOnce
}

// Dial opens a connection that the caller uses for its own requests, with the same checks as for Call. It must reach
// the very node that is registered with the address.
func (s *Sockets) Dial(ctx context.Context, to Address) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: DialTimeout}).DialContext(ctx, "tcp", cmp.Or(s.Routes[to.String()], to.String()))
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	g, err := s.prepare(target{to, Records}, conn)
	return g.Conn, err
}

// connect opens a connection.
func (s *Sockets) connect(t target) (greeted, error) {
	conn, err := s.dial(t.address.String(), DialTimeout)
	if err != nil {
		s.report(t.address, err)
		return greeted{}, fmt.Errorf("%w: %w", ErrNoConnection, err)
	}
	return s.prepare(t, conn)
}

// prepare secures a new connection, and checks who has answered. It closes the connection if it returns an error.
func (s *Sockets) prepare(t target, conn net.Conn) (g greeted, err error) {
	_ = conn.SetDeadline(time.Now().Add(handshakeTimeout))
	secured := conn
	if s.Secure != nil {
		if secured, err = s.Secure(t.address, conn); err != nil {
			_ = conn.Close()
			s.report(t.address, err)
			return greeted{}, fmt.Errorf("%w: %w", ErrNoConnection, err)
		}
	}
	if g, err = s.greet(t, secured); err != nil {
		_ = secured.Close()
		return greeted{}, err
	}
	_ = secured.SetDeadline(time.Time{}) // if the connection is broken, its first use says so
	return g, nil
}

// greet does not return ErrNoConnection for silence, which may come from the right node while it starts.
func (s *Sockets) greet(t target, conn net.Conn) (g greeted, err error) {
	g.Conn = conn
	if s.verifier == nil {
		return g, nil
	}
	expected := s.verifier.Expect(t.address)
	if g.found, err = Greet(conn, t.address); err != nil {
		s.report(t.address, err)
		return g, err
	}
	verdict := expected.Judge(t.class, g.found)
	if verdict != Keep {
		g.wrong = &WrongNodeError{expected, g.found}
	}
	s.report(t.address, g.wrong)
	if verdict == Drop {
		return g, fmt.Errorf("%w: %w", ErrNoConnection, g.wrong)
	}
	return g, nil
}

func (s *Sockets) report(to Address, err error) {
	if s.verifier != nil {
		s.verifier.Dialled(to, err)
	}
}

var errClosed = errors.New("this node has closed its connections")

// Close closes all connections. Pending calls get an error.
func (s *Sockets) Close() {
	s.mu.Lock()
	s.closed = true
	all := make([]*connection, 0, len(s.connections))
	for _, c := range s.connections {
		all = append(all, c)
	}
	s.mu.Unlock()
	for _, c := range all {
		c.mu.Lock()
		c.closed, c.lastErr = true, errClosed
		c.mu.Unlock()
		c.end(nil, errClosed)
	}
}

// Timeout returns the timeout for a request: the time that the other node may wait before it responds, plus a margin.
func Timeout(class Class, request kmsg.Request) time.Duration {
	if class == Quorum {
		return quorumTimeout
	}
	switch r := request.(type) {
	case *kmsg.FetchRequest:
		return time.Duration(r.MaxWaitMillis)*time.Millisecond + waitTimeout
	case wire.WaitingRequest:
		return r.MaxWait() + waitTimeout
	case kmsg.TimeoutRequest:
		return time.Duration(r.Timeout())*time.Millisecond + waitTimeout
	}
	return callTimeout
}

// connection is the connection to one address for one class. After a failure, it is reopened when there is something to
// send. A writer goroutine runs while there are requests to send, and a reader goroutine runs while the connection is
// open.
type connection struct {
	sockets *Sockets
	target  target

	mu       sync.Mutex      // guards the fields below
	conn     net.Conn        // nil if not connected
	raw      syscall.RawConn // of conn; nil unless that is a plain socket
	found    Introduction    // the node at the other end of conn
	once     bool            // conn ends after its first response
	next     int32           // the correlation id of the next request
	out      []byte          // frames to send
	spare    []byte          // an unused buffer that becomes the next out
	writing  bool            // the writer goroutine is running
	pending  []call          // calls in flight, in request order
	pauses   backoff.Backoff
	retryAt  time.Time // calls fail until then
	lastErr  error
	timer    *time.Timer // calls checkTimeouts at timerDue; nil if it is not running
	timerDue time.Time
	closed   bool
	lent     lentFrame // of the latest response

	// progress is when bytes last arrived, or a chunk of a large request was last sent, in Unix nanoseconds.
	progress atomic.Int64
}

type call struct {
	correlation int32
	request     kmsg.Request
	due         time.Time // when the call times out
	answered    func(kmsg.Response, error)
}

func (c *connection) call(request kmsg.Request, answered func(kmsg.Response, error)) {
	now := time.Now()
	c.mu.Lock()
	c.verify()
	if c.closed || c.conn == nil && now.Before(c.retryAt) {
		err := c.lastErr
		c.mu.Unlock()
		go answered(nil, c.unreachable(err))
		return
	}
	p := call{c.next, request, now.Add(Timeout(c.target.class, request)), answered}
	c.next++
	c.out = wire.AppendRequest(c.out, p.correlation, c.sockets.clientID, request)
	c.pending = append(c.pending, p)
	c.setTimer(p.due)
	startWriting := !c.writing && !c.sendNow()
	c.writing = c.writing || startWriting
	c.mu.Unlock()
	if startWriting {
		go c.write()
	}
}

// verify closes the connection if another node belongs at its address by now. c.mu must be held.
func (c *connection) verify() {
	if c.conn == nil || c.once || c.sockets.verifier == nil {
		return
	}
	if expected := c.sockets.verifier.Expect(c.target.address); expected.Judge(c.target.class, c.found) != Keep {
		c.fail(&WrongNodeError{expected, c.found})
	}
}

// maxSendNow is the size of the largest request that the caller's goroutine sends.
const maxSendNow = 16 << 10

// sendNow sends as much of c.out as the socket takes without waiting, and reports whether that was all. That saves
// waking a thread for the writer, which also handles any error. c.mu must be held, and the writer must not be running.
func (c *connection) sendNow() bool {
	if c.raw == nil || len(c.out) > maxSendNow {
		return false
	}
	_ = c.raw.Write(func(fd uintptr) bool {
		if n, _ := syscall.Write(int(fd), c.out); n > 0 {
			c.out = c.out[:copy(c.out, c.out[n:])]
		}
		return true
	})
	return len(c.out) == 0
}

func (c *connection) unreachable(err error) error {
	return fmt.Errorf("%s: %w: %w", c.target.address, ErrUnreachable, err)
}

// maxSilence returns how long the connection may go without progress before an overdue response causes it to be closed.
func (c *connection) maxSilence() time.Duration {
	if c.target.class == Quorum {
		return quorumTimeout
	}
	return waitTimeout
}

// setTimer makes sure that checkTimeouts runs when a call is due. c.mu must be held.
func (c *connection) setTimer(due time.Time) {
	if c.timer == nil {
		c.timer, c.timerDue = time.AfterFunc(time.Until(due), c.checkTimeouts), due
	} else if due.Before(c.timerDue) {
		c.timer.Reset(time.Until(due))
		c.timerDue = due
	}
}

// checkTimeouts closes the connection if a response is late, because the responses after it would be late too. A large
// request or response may exceed its timeout, as long as bytes are still being transferred.
func (c *connection) checkTimeouts() {
	c.mu.Lock()
	now, next, late := time.Now(), time.Time{}, false
	progressing := now.Sub(time.Unix(0, c.progress.Load())) < c.maxSilence()
	for _, p := range c.pending {
		due := p.due
		if !now.Before(due) && progressing {
			due = now.Add(c.maxSilence() / 2)
		}
		late = late || !now.Before(due)
		if next.IsZero() || due.Before(next) {
			next = due
		}
	}
	c.timer = nil
	if !late && !next.IsZero() {
		c.setTimer(next)
	}
	conn := c.conn
	c.mu.Unlock()
	if late {
		c.end(conn, errors.New("timed out waiting for a response"))
	}
}

// write connects if necessary, and writes until there is nothing more to send.
func (c *connection) write() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.out) > 0 {
		conn := c.conn
		if conn == nil {
			c.mu.Unlock()
			dialed, err := c.sockets.connect(c.target)
			c.mu.Lock()
			if err != nil {
				c.fail(err)
				break
			}
			if c.closed {
				_ = dialed.Close()
				break
			}
			conn, c.conn = dialed.Conn, dialed.Conn
			c.pauses.Reset()
			c.found, c.once = dialed.found, dialed.wrong != nil
			if plain, ok := conn.(*net.TCPConn); ok {
				c.raw, _ = plain.SyscallConn()
			}
			go c.read(conn, dialed.wrong)
		}
		frames := c.out
		c.out, c.spare = c.spare[:0], nil
		c.mu.Unlock()
		if err := c.send(conn, frames); err != nil {
			c.end(conn, err)
		}
		c.mu.Lock()
		if cap(frames) <= maxKeptBuffer {
			c.spare = frames[:0]
		}
	}
	c.writing = false
}

// send writes frames in chunks. Each chunk has its own timeout.
//
// Sending small frames does not count as progress, because the operating system buffers many of them even if the other
// node has stopped reading.
func (c *connection) send(conn net.Conn, frames []byte) error {
	for len(frames) > 0 {
		part := frames[:min(len(frames), maxKeptBuffer)]
		if err := conn.SetWriteDeadline(time.Now().Add(callTimeout)); err != nil {
			return err
		}
		if _, err := conn.Write(part); err != nil {
			return err
		}
		if frames = frames[len(part):]; len(part) == maxKeptBuffer {
			c.progress.Store(time.Now().UnixNano())
		}
	}
	return nil
}

// end closes conn after an error, and fails all pending calls. It does nothing if conn is no longer the current
// connection.
func (c *connection) end(conn net.Conn, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if conn != c.conn && !c.closed {
		return
	}
	c.fail(err)
}

// fail closes the connection and fails all pending calls. c.mu must be held.
func (c *connection) fail(err error) {
	failed := c.pending
	if c.conn != nil {
		_ = c.conn.Close()
		c.conn, c.raw = nil, nil
	}
	c.lastErr = err
	// If no call is pending, the other node has only closed an idle connection, and the next call may reconnect
	// immediately.
	if len(failed) > 0 {
		if c.target.class == Quorum && errors.Is(err, syscall.ECONNREFUSED) {
			// The machine is up, so an attempt is cheap. A process that takes the address must hear from the quorum
			// soon: it may be a member that has lost its disk, and is creating a second cluster.
			c.pauses.Reset()
		}
		c.retryAt = time.Now().Add(c.pauses.Next())
	}
	c.pending, c.out = nil, c.out[:0]
	if c.timer != nil {
		c.timer.Stop()
		c.timer = nil
	}
	if len(failed) == 0 {
		return
	}
	unreachable := c.unreachable(err)
	go func() {
		for _, p := range failed {
			p.answered(nil, unreachable)
		}
	}()
}

// read reads responses until the connection closes, and passes them to the callers. If wrong is not nil, it
// ends the connection with that error after the first response.
func (c *connection) read(conn net.Conn, wrong error) {
	in := wire.NewFrameReader(timedConn{conn, &c.progress})
	var pooled *[]byte
	buffer := func(size int) []byte {
		if pooled = nil; c.target.class.hasRecords() {
			pooled = takeFrame(size)
		}
		if pooled == nil {
			return nil
		}
		return *pooled
	}
	for {
		frame, err := in.NextIn(buffer)
		if err != nil {
			c.end(conn, err)
			return
		}
		c.mu.Lock()
		if c.conn != conn {
			c.mu.Unlock()
			return
		}
		if len(c.pending) == 0 {
			c.fail(errors.New("unexpected response"))
			c.mu.Unlock()
			return
		}
		p := c.pending[0]
		c.pending[0] = call{}
		c.pending = c.pending[1:]
		response := p.request.ResponseKind()
		if c.lent = (lentFrame{}); pooled != nil {
			c.lent = lentFrame{response, pooled}
		}
		if wrong != nil {
			c.fail(wrong)
		}
		c.mu.Unlock()
		if err := wire.ReadResponse(frame, p.correlation, response); err != nil {
			p.answered(nil, c.unreachable(err))
			c.end(conn, err)
			return
		}
		p.answered(response, nil)
	}
}

// timedConn records when bytes arrive.
type timedConn struct {
	net.Conn
	received *atomic.Int64
}

func (t timedConn) Read(p []byte) (int, error) {
	n, err := t.Conn.Read(p)
	if n > 0 {
		t.received.Store(time.Now().UnixNano())
	}
	return n, err
}
