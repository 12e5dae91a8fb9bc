package server

// A connection needs a buffer before it knows what the client has sent. If every connection took a buffer that suits a producer,
// a crowd of them would exhaust the node's memory before the first request was seen. So a connection reads into one of three kinds:
//
//   - A small buffer is free: it costs less than the connection's goroutine. It holds most requests, and the start of any.
//   - A read buffer takes many requests in one system call. A connection gets one only while the pool has room, and never waits
//     for it.
//   - Any other request gets a buffer of its own size, for which it may have to wait its turn (see turns.go). Meanwhile the rest of
//     the request stays in the socket, and TCP's flow control slows the client.
//
// The last two are charged to the pool before they are taken.

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

const (
	// A request of up to wholeRequestSize gets all of its memory at once, so it never waits while it holds any. That covers the
	// default limits of all clients.
	wholeRequestSize = 2 << 20
	// The buffer of a larger request grows with the data that arrives, because a size prefix alone must not take much memory.
	bufferGrowth = 4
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
	if limiter, ok := c.session.(SizeLimiter); ok && need > readBufferSize {
		if err := limiter.CheckSize(c.buffer[4:c.to], need-4); err != nil {
			c.awaitResponses(lastResponsesTimeout)
			return err
		}
	}
	if c.server.canNeverHold(need) {
		c.blameMemory("memory is short: closed connection whose request exceeds half of the node's memory", int64(need))
		return net.ErrClosed
	}
	if !c.large && !c.pauseBeforeLargeRequest() {
		return net.ErrClosed
	}
	if need <= readBufferSize && c.tryReadBuffer() {
		return nil
	}
	size := nextBufferSize(len(c.buffer), need)
	if !c.awaitBuffer(int64(size)) {
		return net.ErrClosed
	}
	if size <= smallHolding {
		c.replaceBuffer(make([]byte, size))
		return nil
	}
	c.replaceBuffer(c.largeBuffer(size, need))
	c.large = true
	return nil
}

// nextBufferSize returns the size of the buffer that follows a full one.
func nextBufferSize(full, need int) int {
	if need <= max(wholeRequestSize, 2*bufferGrowth*full) { // one more step would need memory for two copies of most of it
		return roundSize(need)
	}
	return roundSize(max(bufferGrowth*full, wholeRequestSize/2))
}

// largeBuffer returns a buffer for which size bytes have been charged. If the pool has room, the buffer may be larger.
func (c *conn) largeBuffer(size, need int) []byte {
	if most := maxReuse * need; c.server.hasRoom(int64(most)) {
		if buffer := largeBuffers.take(need, most); buffer != nil {
			return buffer
		}
	} else if buffer := largeBuffers.take(min(size, need), size); buffer != nil {
		return buffer
	}
	return make([]byte, size)
}

// tryReadBuffer moves any input to a read buffer, unless memory is short.
func (c *conn) tryReadBuffer() bool {
	if c.isThrottled() || !c.server.hasRoom(readBufferSize) { // a client that has to wait must not keep memory from the others
		return false
	}
	c.holdPartial(readBufferSize)
	pooled := readBuffers.Get().(*[readBufferSize]byte)
	c.replaceBuffer(pooled[:])
	c.pooled = pooled
	return true
}

func (c *conn) takeSmallBuffer() {
	small := smallBuffers.Get().(*[smallBufferSize]byte)
	c.replaceBuffer(small[:])
	c.small = small
}

func (c *conn) takeBuffer() {
	if c.buffer != nil || c.readsMuch && c.tryReadBuffer() {
		return
	}
	c.takeSmallBuffer()
}

// replaceBuffer moves the input that has not been dispatched to another buffer, and corrects the charge for it.
func (c *conn) replaceBuffer(buffer []byte) {
	c.from, c.to = 0, copy(buffer, c.buffer[c.from:c.to])
	c.returnPooled()
	c.buffer = buffer
	if len(buffer) > smallBufferSize {
		c.holdPartial(int64(len(buffer)))
	} else {
		c.holdPartial(0)
	}
}

func (c *conn) dropBuffer() { c.replaceBuffer(nil) }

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
		largeBuffers.put(c.buffer)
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

// shrink gives up a read buffer that is mostly empty, because the connection is about to wait, and thousands can wait at once.
func (c *conn) shrink() {
	switch part := c.to - c.from; {
	case c.pooled == nil || 2*part >= readBufferSize:
	case part < smallBufferSize:
		c.takeSmallBuffer()
	default:
		c.replaceBuffer(make([]byte, max(min(2*part, c.requestSize()), part+1)))
	}
}

// space returns the part of the buffer that the next read may fill. While others wait for memory, it ends with the current
// request. Otherwise a client with a backlog would never let go of its buffer.
func (c *conn) space() []byte {
	end := c.from + c.requestSize()
	if c.small == nil && c.to > c.from && c.to < end && end < len(c.buffer) && c.server.WaitingForMemory() > 0 {
		return c.buffer[c.to:end]
	}
	return c.buffer[c.to:]
}

// fill waits until the connection may accept more requests, and then reads once. While it waits for the first byte of a
// request, the connection holds no buffer.
func (c *conn) fill() error {
	if !c.awaitCapacity() {
		return net.ErrClosed
	}
	if c.buffer != nil {
		return c.fillRest()
	}
	return c.read()
}

// fillRest reads more of an incomplete request.
func (c *conn) fillRest() error {
	c.held.awaitsRest.Store(true)
	defer c.held.awaitsRest.Store(false)
	defer func() { _ = c.nc.SetReadDeadline(time.Time{}) }()
	if c.pooled != nil {
		_ = c.nc.SetReadDeadline(time.Now().Add(restTimeout))
		if err := c.read(); !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
		c.shrink()
	}
	_ = c.nc.SetReadDeadline(time.Now().Add(frameTimeout))
	return c.read()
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
