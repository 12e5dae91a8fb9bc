package server

// A connection needs a buffer before it knows what the client has sent. If every connection took a buffer that suits a producer,
// a crowd of them would exhaust the node's memory before the first request was seen. So a connection reads into one of three kinds:
//
//   - A small buffer is free: it costs less than the connection's goroutine. It holds most requests, and the start of any.
//   - A read buffer takes many requests in one system call. A connection gets one only while its share has room, and never waits
//     for it.
//   - Any other request gets a buffer of its own size, for which it may have to wait its turn (see memory.go).

import (
	"io"
	"net"
	"sync"
	"syscall"

	"github.com/gregorhq/gregor/internal/base/memory"
)

const (
	// A request of up to wholeRequestSize gets all of its memory at once, so it never waits while it holds any. That covers the
	// default limits of all clients.
	wholeRequestSize = 2 << 20
	// The buffer of a larger request grows with the data that arrives, because a size prefix alone must not take much memory.
	bufferGrowth = 4
	// A request is huge if it exceeds both wholeRequestSize and 1/hugeShare of Config.Memory.
	hugeShare = 4
)

var readBuffers = sync.Pool{New: func() any { return new([readBufferSize]byte) }}

var smallBuffers = sync.Pool{New: func() any { return new([smallBufferSize]byte) }}

// compact makes space for the rest of an incomplete request, or releases the buffer if it is empty.
func (c *conn) compact() error {
	rest := c.to - c.from
	if rest == 0 {
		c.dropBuffer()
		return nil
	}
	need := 4
	if rest >= 4 {
		size, err := c.frameSize()
		if err != nil {
			return err
		}
		need = 4 + size
	}
	if need <= len(c.buffer)-c.from && c.from < len(c.buffer)/2 {
		return nil
	}
	if c.from > 0 {
		copy(c.buffer, c.buffer[c.from:c.to])
		c.from, c.to = 0, rest
	}
	if c.to < len(c.buffer) {
		return nil
	}
	return c.grow(need)
}

// grow replaces the full buffer with a larger one, for a request of need bytes.
func (c *conn) grow(need int) error {
	start := c.buffer[4:c.to]
	c.noteClient(start)
	if limiter, ok := c.session.(SizeLimiter); ok && need > readBufferSize {
		if err := limiter.CheckSize(start, need-4); err != nil {
			c.awaitResponses(lastResponsesTimeout)
			return err
		}
	}
	if c.server.canNeverHold(need) {
		c.blameMemory("memory is short: closed connection whose request exceeds half of the node's memory", int64(need))
		return net.ErrClosed
	}
	kind := c.kindOf(start)
	if !c.large && !c.pauseBeforeLargeRequest() {
		return net.ErrClosed
	}
	if need <= readBufferSize && c.tryReadBuffer() {
		return nil
	}
	size := nextBufferSize(len(c.buffer), need)
	charged, ok := c.awaitBuffer(c.useOfFrame(kind, need), size, need)
	if !ok {
		return net.ErrClosed
	}
	if size <= smallRequest {
		c.replaceBuffer(make([]byte, size), charged)
		return nil
	}
	buffer := c.largeBuffer(size, need, &charged)
	c.replaceBuffer(buffer, charged)
	c.large = true
	return nil
}

// canNeverHold reports whether a request is so large that reading it would get the node killed.
func (s *Server) canNeverHold(bytes int) bool {
	return s.config.Available != nil && int64(bytes) > s.config.Available()/2
}

func (c *conn) useOfFrame(kind Kind, size int) use {
	switch {
	case size > wholeRequestSize && int64(size) > c.server.config.Memory.Limit()/hugeShare:
		return hugeUpload
	case c.upload.isSlow():
		return slowUpload
	case !kind.isProduce():
		return otherFrame
	case size <= smallRequest:
		return smallProduceFrame
	}
	return produceFrame
}

// awaitBuffer takes the memory for a buffer of the given size, for a request of need bytes. It reports false if the connection has
// been closed.
func (c *conn) awaitBuffer(u use, size, need int) (grant, bool) {
	if charged, ok := c.tryTake(u, int64(size)); ok {
		return charged, true
	}
	claim := &memory.Claim{Bytes: int64(size), Size: int64(need), Proven: c.upload.speed == fastClient}
	switch c.input.use {
	case u:
		claim.Held = c.input.bytes
	case noUse, readAhead, pausedUpload: // no request waits for these
	default:
		c.charge(pausedUpload, c.input.bytes)
		c.charge(c.input.use, -c.input.bytes)
		c.input.use = pausedUpload
	}
	queued := int64(min(need, minReceiveBuffer) + smallBufferSize)
	c.charge(queuedInput, queued)
	defer c.charge(queuedInput, -queued)
	return c.await(u, claim, false)
}

// nextBufferSize returns the size of the buffer that follows a full one.
func nextBufferSize(full, need int) int {
	if need <= max(wholeRequestSize, 2*bufferGrowth*full) { // one more step would need memory for two copies of most of it
		return roundSize(need)
	}
	return roundSize(max(bufferGrowth*full, wholeRequestSize/2))
}

// largeBuffer returns a buffer for which size bytes have been charged. It reuses a larger one if the share can spare the difference.
func (c *conn) largeBuffer(size, need int, charged *grant) []byte {
	free, share := &c.server.largeBuffers, c.server.shares[charged.use]
	if buffer := free.take(need, maxReuse*need); buffer != nil {
		more := int64(len(buffer) - size)
		if more <= 0 {
			return buffer
		}
		if share.TakeSpare(more) {
			charged.bytes += c.granted(charged.use, more).bytes
			return buffer
		}
		free.put(buffer)
	}
	if buffer := free.take(size, size); buffer != nil {
		return buffer
	}
	return make([]byte, size)
}

// tryReadBuffer moves any input to a read buffer, unless memory is short or the client would keep it for long.
func (c *conn) tryReadBuffer() bool {
	if c.upload.isSlow() || c.isThrottled() || !c.server.shares[readAhead].TakeSpare(readBufferSize) {
		return false
	}
	pooled := readBuffers.Get().(*[readBufferSize]byte)
	c.replaceBuffer(pooled[:], c.granted(readAhead, readBufferSize))
	c.pooled = pooled
	return true
}

func (c *conn) takeSmallBuffer() {
	small := smallBuffers.Get().(*[smallBufferSize]byte)
	c.replaceBuffer(small[:], grant{})
	c.small = small
}

func (c *conn) takeBuffer() {
	if c.buffer != nil || c.readsMuch && c.tryReadBuffer() {
		return
	}
	c.takeSmallBuffer()
}

// replaceBuffer moves the input that has not been dispatched to another buffer, and returns the memory of the old one.
func (c *conn) replaceBuffer(buffer []byte, charged grant) {
	c.from, c.to = 0, copy(buffer, c.buffer[c.from:c.to])
	c.returnPooled()
	c.release(&c.input)
	c.buffer, c.input = buffer, charged
}

func (c *conn) dropBuffer() { c.replaceBuffer(nil, grant{}) }

func (c *conn) returnPooled() {
	if c.pooled != nil {
		readBuffers.Put(c.pooled)
		c.pooled = nil
	}
	if c.small != nil {
		smallBuffers.Put(c.small)
		c.small = nil
	}
	if c.large {
		c.server.largeBuffers.put(c.buffer)
		c.large = false
	}
}

// requestSize returns the size of the request that is being read, with its prefix. If that has not arrived, it returns the size of
// the prefix.
func (c *conn) requestSize() int {
	if c.to-c.from >= 4 {
		if size, err := c.frameSize(); err == nil {
			return 4 + size
		}
	}
	return 4
}

// space returns the part of the buffer that the next read may fill. While others wait for the same memory, it ends with the current
// request. Otherwise a client with a backlog would never let go of its buffer.
func (c *conn) space() []byte {
	if c.input.use == noUse || c.to == c.from || c.server.shares[c.input.use].Waiting() == 0 {
		return c.buffer[c.to:]
	}
	return c.buffer[c.to:min(c.from+c.requestSize(), len(c.buffer))]
}

// fill waits until the connection may accept more requests, and then reads once. While it waits for the first byte of a
// request, the connection holds no buffer.
func (c *conn) fill() error {
	if !c.awaitCapacity() {
		return net.ErrClosed
	}
	if c.buffer == nil {
		c.betweenRequests.Store(true)
		defer c.betweenRequests.Store(false)
		return c.read()
	}
	if c.to == len(c.buffer) { // the wait has made the buffer smaller
		if err := c.compact(); err != nil {
			return err
		}
	}
	return c.fillRest()
}

// read reads from the connection once.
func (c *conn) read() error {
	c.readN, c.readErr = 0, nil
	switch {
	case c.raw != nil:
		if err := c.raw.Read(c.readFunc); err != nil {
			return err
		}
	case c.buffer == nil:
		// On a TLS connection, the only way to wait for input is to call Read, which needs a buffer. Read into the tiny
		// c.first, so that an idle connection does not hold a large buffer.
		if c.readN, c.readErr = c.nc.Read(c.first[:]); c.readN > 0 {
			c.takeBuffer()
			copy(c.buffer, c.first[:c.readN])
		}
	default:
		c.readN, c.readErr = c.nc.Read(c.space())
	}
	if c.readN <= 0 { // an error that comes with data is ignored here; the next read returns it again
		if c.readErr != nil {
			return c.readErr
		}
		return io.EOF
	}
	c.to += c.readN
	return nil
}

// readOnce tries to read from the socket. It returns false if there is no input.
func (c *conn) readOnce(fd uintptr) bool {
	c.takeBuffer()
	for {
		n, err := readSocket(fd, c.space())
		switch err {
		case nil:
			c.readN = n
			return true
		case syscall.EINTR:
			continue
		case syscall.EAGAIN:
			if c.from == c.to {
				c.dropBuffer()
			}
			return false
		}
		c.readErr = err
		return true
	}
}
