package server

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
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
	if c.small != nil && c.from+need > smallBufferSize {
		c.outgrowSmallBuffer()
	}
	if need <= len(c.buffer)-c.from && c.from < len(c.buffer)/2 {
		return nil
	}
	if need <= readBufferSize && c.pooled != nil || rest < len(c.buffer) && c.from > 0 {
		copy(c.buffer, c.buffer[c.from:c.to])
		c.from, c.to = 0, rest
	}
	if c.to == len(c.buffer) {
		if limiter, ok := c.session.(SizeLimiter); ok && need > readBufferSize {
			if err := limiter.CheckSize(c.buffer[c.from+4:c.to], need-4); err != nil {
				c.awaitResponses(lastResponsesTimeout)
				return err
			}
		}
		// The buffer grows with the data that arrives. A size prefix alone must not cause a large allocation.
		if !c.awaitMemory() {
			return net.ErrClosed
		}
		buffer := largeBuffers.take(need)
		if buffer == nil {
			buffer = make([]byte, roundSize(min(need, 4*len(c.buffer))))
		}
		c.replaceBuffer(buffer)
		c.large = true
	}
	return nil
}

// replaceBuffer moves the incomplete request to another buffer.
func (c *conn) replaceBuffer(buffer []byte) {
	c.holdPartial(int64(len(buffer)))
	c.from, c.to = 0, copy(buffer, c.buffer[c.from:c.to])
	c.returnPooled()
	c.buffer = buffer
}

// requestSize returns the size of the request that is being read, with its prefix, or unknownSize.
func (c *conn) requestSize() int {
	if c.to-c.from >= 4 {
		if size, err := c.frameSize(); err == nil {
			return 4 + size
		}
	}
	return unknownSize
}

// shrink moves an incomplete request from the pooled buffer to a new buffer that is at most twice as large as the part
// that has arrived.
func (c *conn) shrink() {
	part := c.to - c.from
	c.replaceBuffer(make([]byte, max(min(2*part, c.requestSize()), part+1)))
}

// outgrowSmallBuffer moves an incomplete request to a read buffer. The connection uses those from now on.
func (c *conn) outgrowSmallBuffer() {
	pooled := readBuffers.Get().(*[readBufferSize]byte)
	part := copy(pooled[:], c.buffer[c.from:c.to])
	c.dropBuffer()
	c.pooled, c.buffer, c.to, c.readsMuch = pooled, pooled[:], part, true
}

// releaseSpareBuffer gives up the pooled buffer if that is mostly empty, because thousands of connections can wait at once.
func (c *conn) releaseSpareBuffer() {
	if part := c.to - c.from; c.pooled != nil && part < smallHolding/2 && part >= c.requestSize() {
		c.shrink()
	}
}

func (c *conn) dropBuffer() {
	c.returnPooled()
	c.buffer, c.from, c.to = nil, 0, 0
	c.holdPartial(0)
}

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

func (c *conn) takeBuffer() {
	switch {
	case c.buffer != nil:
	case c.readsMuch:
		c.pooled = readBuffers.Get().(*[readBufferSize]byte)
		c.buffer = c.pooled[:]
	default:
		c.small = smallBuffers.Get().(*[smallBufferSize]byte)
		c.buffer = c.small[:]
	}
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
		c.holdRest()
		c.readN, c.readErr = c.nc.Read(c.buffer[c.to:])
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
		n, err := readSocket(fd, c.buffer[c.to:])
		switch err {
		case nil:
			c.readN = n
			return true
		case syscall.EINTR:
			continue
		case syscall.EAGAIN:
			if c.from == c.to {
				c.dropBuffer()
			} else {
				c.holdRest()
			}
			return false
		}
		c.readErr = err
		return true
	}
}

// holdRest charges the buffer to the memory pool while the connection waits for the rest of a request. If memory is
// low, it moves the incomplete request to a smaller buffer.
func (c *conn) holdRest() {
	switch {
	case c.held.partial != 0:
	case c.small != nil:
		c.holdPartial(smallBufferSize)
	case c.server.memory.Free() < readBufferSize:
		c.shrink()
	default:
		c.holdPartial(readBufferSize)
	}
}
