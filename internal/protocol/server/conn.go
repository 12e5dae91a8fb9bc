package server

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// readBufferSize is the size of the buffer for one read. In measurements, 128 to 512 KiB had the lowest cost per
	// byte.
	readBufferSize = 256 << 10
	// A connection reads into small buffers until one is too small. When thousands of clients start, hundreds of
	// them are in the middle of a request at once.
	smallBufferSize = 4 << 10
	// The server stops reading from a connection when maxOutstanding of its requests are waiting for a response, or
	// when these requests and the unsent responses use more than maxPending bytes.
	maxOutstanding = 1024
	maxPending     = 8 << 20
	// maxNodeRequest is enough for the messages of the metadata quorum, which a low socket.request.max.bytes must not stop.
	maxNodeRequest = 32 << 20
	// yieldBytes is how much input a connection handles before it yields to other goroutines. If its requests are
	// expensive to handle, the connection yields sooner, after yieldTime.
	yieldBytes = 1 << 20
	yieldTime  = 100 * time.Microsecond
	// frameTimeout is how long a client may pause in the middle of a request.
	frameTimeout = 30 * time.Second
	// lastResponsesTimeout is how long a connection stays open after an invalid request, so that the requests before it
	// still get their responses.
	lastResponsesTimeout = 5 * time.Second
)

// conn is one connection.
type conn struct {
	server *Server
	peer   Peer
	nc     net.Conn
	raw    syscall.RawConn // nil if the connection is not a TCP socket
	tls    bufferSizer     // nil without TLS
	socket socket
	out    sender
	done   chan struct{} // closed by close

	session   Session
	throttler Throttler     // the session, or nil if it never delays requests
	waiter    Waiter        // the session, or nil if it never waits
	inspector Inspector     // the session, or nil
	delay     time.Duration // how long the reading goroutine must wait before it continues
	attempt   *Attempt      // nil if the client neither uses TLS nor logs in
	login     Login         // nil if the listener does not require a login

	throttledAt time.Time    // when the throttler last delayed a request; see isThrottled
	reservation *reservation // nil if the connection is within the limits
	// clientDelay is how long after its opening a creation rate lets the connection serve a client. A node does not wait.
	clientDelay time.Duration
	counted     atomic.Bool // the reason for its end has been counted

	// buffer[from:to] has been read but not dispatched. Used by the reading goroutine only.
	buffer    []byte
	first     [4]byte                // see read
	pooled    *[readBufferSize]byte  // the array behind buffer if it is one of readBuffers, or nil
	small     *[smallBufferSize]byte // the same for smallBuffers
	large     bool                   // buffer belongs to largeBuffers
	readsMuch bool                   // a small buffer was not enough
	from, to  int
	input     grant  // for the buffer
	current   []byte // the frame that is being dispatched
	upload    upload
	window    window
	readN     int // the result of the last read
	readErr   error
	readFunc  func(fd uintptr) bool // readOnce

	held    account
	sending sendLease

	opened          time.Time
	responded       atomic.Bool            // a response has been sent
	lastActive      atomic.Int64           // Unix nanoseconds
	lastSent        atomic.Int64           // the same; see noteSending
	hasRead         atomic.Bool            // the client is known to read large responses
	betweenRequests atomic.Bool            // the reading goroutine waits for the first byte of a request
	sendsNoAcks     atomic.Bool            // a request has had no response
	clientID        atomic.Pointer[string] // of the first request; peer does not change once it is set

	mu          sync.Mutex // guards the fields below
	progress    *sync.Cond // signaled when fewer responses are pending, memory is free, or the connection closes
	head, tail  *slot      // requests in order, with or without a response
	free        *slot      // slots for later requests
	spare       int        // bytes in the buffers of free slots
	outstanding int
	requests    int64 // how many have been dispatched
	answers     int64 // how many slots have been filled
	retained    int64 // bytes that small requests use until their responses are ready
	reserved    int64 // the same for requests that have a grant
	queued      int   // bytes of responses that are ready but not sent
	draining    bool  // the reading goroutine is dispatching, and will send the responses
	writing     bool  // a goroutine is sending
	closed      bool
	isPaused    bool // the reading goroutine waits in awaitCapacity
	// unreadAtClose is the input that the kernel held when the server closed the connection.
	unreadAtClose int
	// waitingSince is when the reading goroutine called Waiter.DrainedAlone, measured from opened; otherwise 0.
	waitingSince time.Duration
}

func newConn(s *Server, nc net.Conn, peer Peer) *conn {
	c := &conn{server: s, nc: nc, peer: peer, opened: time.Now(), socket: newSocket(nc), done: make(chan struct{})}
	c.tls, _ = nc.(bufferSizer)
	c.progress = sync.NewCond(&c.mu)
	if plain, ok := nc.(*net.TCPConn); ok {
		if raw, err := plain.SyscallConn(); err == nil {
			c.raw = raw
		}
	}
	c.readFunc = c.readOnce
	c.out.init(c)
	s.windows.open(&c.window, nc, &c.held.bytes[receiveBuffer])
	c.noteSending()
	return c
}

// serve handles the connection until it is closed.
func (c *conn) serve() {
	c.chargeItself()
	err := net.ErrClosed
	if c.pause() {
		err = c.authenticate()
	}
	if err == nil {
		c.throttler, _ = c.session.(Throttler)
		c.waiter, _ = c.session.(Waiter)
		c.inspector, _ = c.session.(Inspector)
		err = c.readLoop()
	}
	c.blameError(err)
	c.close()
	c.countDropped(err)
	c.dropBuffer()
	c.charge(connection, -c.held.own)
	c.server.windows.close(&c.window)
	if c.session != nil {
		c.session.Closed()
	}
}

func (c *conn) readLoop() error {
	sinceYield := 0
	for {
		if err := c.fill(); err != nil {
			return err
		}
		now := time.Now()
		c.lastActive.Store(now.UnixNano())
		c.server.Stats.BytesIn.Add(int64(c.readN))
		sinceYield += c.readN
		c.window.isThrottled = c.isThrottled()
		if isDenied := c.server.windows.received(&c.window, c.readN, now); isDenied {
			c.server.memoryShort()
		}
		c.readsMuch = c.readsMuch || c.to >= smallBufferSize
		if c.tls != nil {
			c.chargeItself()
		}
		if err := c.drain(); err != nil {
			return err
		}
		if sinceYield >= yieldBytes {
			// A connection with endless input never blocks, so other goroutines would wait until the scheduler preempts
			// it.
			sinceYield = 0
			runtime.Gosched()
		}
	}
}

// drain dispatches all complete requests in the buffer and sends the responses that are ready.
func (c *conn) drain() error {
	for {
		c.setDraining()
		more, err := c.dispatch()
		if c.waiter != nil && c.from == c.to && c.beginWait() {
			c.waiter.DrainedAlone()
		} else {
			c.session.Drained()
		}
		c.mu.Lock()
		c.draining, c.waitingSince = false, 0
		write := c.claimWriter()
		c.mu.Unlock()
		if c.from == c.to {
			c.dropBuffer()
		}
		if write && c.input.use == noUse {
			c.write()
		} else if write {
			go c.write() // the client may keep the writer waiting, and must not keep the buffer meanwhile
		}
		if err != nil {
			c.awaitResponses(lastResponsesTimeout)
			return err
		}
		if !more {
			return c.compact()
		}
		if !c.awaitCapacity() || !c.pause() {
			return net.ErrClosed
		}
	}
}

// maxDrainWait is how long a response is left to a reading goroutine that is in Waiter.DrainedAlone. After that, the
// disk may be stuck, and a response that reports a timeout or a new leader must not wait for it.
const maxDrainWait = 10 * time.Millisecond

// beginWait reports whether exactly one request is waiting for its response.
func (c *conn) beginWait() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.outstanding != 1 || c.head == nil || c.head.state != slotPending {
		return false
	}
	c.waitingSince = time.Since(c.opened) + 1
	return true
}

// readerSends reports whether the reading goroutine is about to send the responses that are ready. The caller holds mu.
func (c *conn) readerSends() bool {
	return c.draining && (c.waitingSince == 0 || time.Since(c.opened)-c.waitingSince < maxDrainWait)
}

func (c *conn) setDraining() {
	c.mu.Lock()
	c.draining = true
	c.mu.Unlock()
}

// dispatch passes the complete requests in the buffer to the session. more is true if it had to stop because too many
// responses are pending, or because the session has delayed a request.
func (c *conn) dispatch() (more bool, err error) {
	for began := time.Now(); c.to-c.from >= 4; {
		size, err := c.frameSize()
		if err != nil {
			return false, err
		}
		if c.to-c.from < 4+size {
			return false, nil
		}
		if c.atCapacity() {
			return true, nil
		}
		frame := c.buffer[c.from+4 : c.from+4+size : c.from+4+size]
		if !c.screen(frame) {
			return false, net.ErrClosed
		}
		if c.delay > 0 {
			return true, nil
		}
		if c.throttler != nil {
			if c.delay = c.throttler.Delay(frame); c.delay > 0 {
				c.throttledAt = time.Now()
				return true, nil
			}
		}
		c.from += 4 + size
		c.upload.finish(size)
		if err := c.request(frame); err != nil {
			c.skipLastSlot()
			return false, err
		}
		if time.Since(began) > yieldTime {
			// Without this yield, other clients' requests could be delayed until all of this client's requests have
			// been dispatched.
			runtime.Gosched()
			began = time.Now()
		}
	}
	return false, nil
}

const (
	// A request that arrives while the node is starting is retried every notReadyRetry, for up to notReadyTimeout.
	// Closing the connection immediately would be worse: clients would report a security protocol mismatch.
	notReadyTimeout = 3 * time.Second
	notReadyRetry   = 10 * time.Millisecond
)

// One in timedRequests requests is timed, so that the others do not have to read the clock. The number is prime because
// clients repeat short sequences of requests: with a multiple of the sequence's length, the same kind of request would
// be timed every time.
const timedRequests = 17

// request passes one request to the session.
func (c *conn) request(frame []byte) error {
	c.noteClient(frame)
	c.current = frame
	defer func() { c.current = nil }()
	slot := c.newSlot()
	if c.server.Stats.Requests.Add(1)%timedRequests == 0 && len(frame) > 1 && frame[0] == 0 && frame[1] < 128 {
		slot.timed, slot.key = int64(time.Since(c.opened))+1, frame[1]
	}
	err := c.session.Request(frame, slot)
	for waited := time.Duration(0); errors.Is(err, ErrNotReady) && waited < notReadyTimeout && !c.isClosed(); waited += notReadyRetry {
		time.Sleep(notReadyRetry)
		err = c.session.Request(frame, slot)
	}
	return err
}

func (c *conn) isClosed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.closed
}

// frameSize returns the size of the next frame, or an error if the input cannot be a Kafka request.
func (c *conn) frameSize() (int, error) {
	prefix := c.buffer[c.from : c.from+4]
	size := int32(binary.BigEndian.Uint32(prefix))
	isAllowed := size <= c.server.config.MaxRequestBytes || size <= maxNodeRequest && c.held.exempt.Load()
	if size >= 0 && isAllowed {
		return int(size), nil
	}
	switch {
	case string(prefix) == "GET " || string(prefix) == "POST" || string(prefix) == "HEAD" || string(prefix) == "PUT ":
		return 0, errors.New("received an HTTP request on a Kafka listener; the HTTP port is set with --http")
	case prefix[0] == 0x16 && prefix[1] == 3:
		return 0, errors.New("received a TLS handshake on a PLAINTEXT listener; set security.protocol=PLAINTEXT in the client")
	case size < 0:
		return 0, fmt.Errorf("invalid request size %d: the client does not use the Kafka protocol", size)
	}
	return 0, fmt.Errorf("request of %d bytes exceeds socket.request.max.bytes (%d)", size, c.server.config.MaxRequestBytes)
}

// awaitCapacity blocks while too many responses are pending. It reports false if the connection was closed.
func (c *conn) awaitCapacity() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.overLimit() {
		c.yieldInput()
	}
	for c.isPaused = true; c.overLimit() && !c.closed; {
		c.progress.Wait()
	}
	c.isPaused = false
	return !c.closed
}

func (c *conn) atCapacity() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.overLimit()
}

// overLimit reports whether too many responses are pending. The caller holds mu.
func (c *conn) overLimit() bool {
	ungranted := c.retained + int64(c.queued)
	hasTooMany := c.outstanding >= maxOutstanding || ungranted+c.reserved > maxPending
	return hasTooMany || ungranted > smallRequest && !c.mayGrow()
}

// awaitResponses waits until all dispatched requests have been answered. After the timeout it closes the connection.
func (c *conn) awaitResponses(timeout time.Duration) {
	timer := time.AfterFunc(timeout, c.close)
	defer timer.Stop()
	c.mu.Lock()
	for c.outstanding > 0 && !c.closed {
		c.progress.Wait()
	}
	c.mu.Unlock()
}

func (c *conn) idleSince(now time.Time) time.Duration {
	c.mu.Lock()
	waits := c.outstanding > 0 && !c.writing
	c.mu.Unlock()
	if waits || c.held.waiting.Load() > 0 {
		return 0
	}
	// A client that does not read its responses counts as idle, because sending makes no progress.
	return now.Sub(time.Unix(0, c.lastActive.Load()))
}

func (c *conn) close() {
	c.mu.Lock()
	if !c.closed {
		c.closed, c.unreadAtClose = true, c.socket.unread()
		_ = c.nc.Close()
		close(c.done)
		if !c.writing {
			c.release(&c.sending.grant)
		}
		c.progress.Broadcast()
	}
	c.mu.Unlock()
}

func isReset(err error) bool {
	return errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ETIMEDOUT)
}
