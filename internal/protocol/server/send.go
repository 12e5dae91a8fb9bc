package server

import (
	"errors"
	"io"
	"runtime"
	"sync"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// maxWriteSlots is the maximum number of responses that are sent together.
	maxWriteSlots = 256
	// copyLimit is the largest file range that is copied into the send buffer. Larger ones are sent with sendfile.
	copyLimit = 64 << 10
	// sendBufferSize is the size of the buffer that collects small responses and copied ranges. A client that reads slowly keeps
	// it for long, so these buffers have a share of their own. A sender starts with a small buffer, and makes do with that one if
	// the share has no room.
	sendBufferSize      = 128 << 10
	smallSendBufferSize = tlsRecordSize
	// tlsRecordSize is the maximum size of a TLS record.
	tlsRecordSize = 16 << 10
)

// errShortFile means that a log segment has become shorter since the request looked up its records. Either the log was
// truncated in the meantime, or the disk or file system is broken.
var errShortFile = errors.New("log segment ends before the end of the requested records")

var sendBuffers = sync.Pool{New: func() any { b := make([]byte, 0, sendBufferSize); return &b }}

var smallSendBuffers = sync.Pool{New: func() any { b := make([]byte, 0, smallSendBufferSize); return &b }}

// sender writes frames to a connection. It is used by one goroutine at a time: the one for which claimWriter returned
// true.
type sender struct {
	c      *conn
	buffer *[]byte // from the pool, or nil if there is nothing to send
	err    error

	// transfer is the state of a send that may have to wait for the socket; see send_linux.go.
	transfer transfer
}

func (s *sender) init(c *conn) {
	s.c = c
	s.transfer.init(c.moved)
}

// write sends responses until the queue is empty or the response at its head is not ready.
func (c *conn) write() {
	for first := c.nextResponses(); first != nil; first = c.nextResponses() {
		c.finish(first, c.frameAll(first))
	}
}

// nextResponses takes the responses that are ready. If there are none, the caller stops being the writer.
func (c *conn) nextResponses() (first *slot) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		c.discardReady()
		c.release(&c.sending.grant)
	}
	first = c.takeReady(maxWriteSlots)
	c.writing = first != nil
	return first
}

// frameAll passes responses to the sender. It stops at one that aborts the connection.
func (c *conn) frameAll(first *slot) (abort bool) {
	size := 0
	for s := first; s != nil; s = s.next {
		size += sizeOnWire(s.frame, s.splices)
	}
	if c.out.err == nil && !c.awaitLease(size) {
		c.out.fail(errHungUp)
	}
	c.noteSending() // reset the connection's idle time
	for s := first; s != nil; s = s.next {
		switch s.state {
		case slotReady:
			c.out.frame(s.frame, s.splices)
		case slotAbort:
			return true
		}
	}
	return false
}

// finish sends the rest of the framed responses, and releases their slots.
func (c *conn) finish(first *slot, abort bool) {
	err := c.out.flush(false)
	c.responded.Store(true)
	c.settleLease()
	c.mu.Lock()
	c.recycle(first)
	c.mu.Unlock()
	if abort || err != nil {
		c.stopResponding(err)
	}
}

// frame sends one response, or adds it to the buffer.
func (s *sender) frame(frame []byte, splices []wire.Splice) {
	at := 0
	for i := range splices {
		splice := &splices[i]
		s.write(frame[at:splice.At])
		at = splice.At
		if splice.Size <= copyLimit {
			s.copyRange(splice.Range)
		} else {
			s.sendRange(splice.Range)
		}
	}
	s.write(frame[at:])
}

func (s *sender) write(p []byte) {
	if len(p) == 0 || s.err != nil {
		return
	}
	if len(p) > sendBufferSize || !s.hasRoom(len(p)) {
		if s.flush(true) != nil {
			return
		}
		if len(p) > sendBufferSize || !s.hasRoom(len(p)) {
			s.returnBuffer()
			s.send(p, false) // this may be the last write, so the kernel must not wait for more
			return
		}
	}
	*s.buffer = append(*s.buffer, p...)
}

// hasRoom takes a buffer, or a larger one, and reports whether n more bytes fit into it.
func (s *sender) hasRoom(n int) bool {
	if s.buffer == nil {
		s.buffer = smallSendBuffers.Get().(*[]byte)
	}
	needed := len(*s.buffer) + n
	if needed > cap(*s.buffer) && cap(*s.buffer) < sendBufferSize && s.c.server.shares[sendBuffer].TakeSpare(sendBufferSize) {
		s.c.granted(sendBuffer, sendBufferSize)
		larger := sendBuffers.Get().(*[]byte)
		*larger = append(*larger, *s.buffer...)
		s.returnBuffer()
		s.buffer = larger
	}
	return needed <= cap(*s.buffer)
}

// returnBuffer gives up the buffer, if there is one, with its content.
func (s *sender) returnBuffer() {
	if s.buffer == nil {
		return
	}
	*s.buffer = (*s.buffer)[:0]
	if cap(*s.buffer) < sendBufferSize {
		smallSendBuffers.Put(s.buffer)
	} else {
		sendBuffers.Put(s.buffer)
		s.c.charge(sendBuffer, -sendBufferSize)
	}
	s.buffer = nil
}

// copyRange copies a file range into the buffer, and sends the buffer whenever it is full.
func (s *sender) copyRange(r wire.Range) {
	for r.Size > 0 && s.err == nil {
		s.hasRoom(r.Size)
		free := (*s.buffer)[len(*s.buffer):cap(*s.buffer)]
		if len(free) == 0 {
			_ = s.flush(true) // it sets s.err
			continue
		}
		into := free[:min(len(free), r.Size)]
		if err := readFull(r, into); err != nil {
			s.fail(err)
			return
		}
		*s.buffer = (*s.buffer)[:len(*s.buffer)+len(into)]
		r.Position += int64(len(into))
		r.Size -= len(into)
	}
}

// copyThrough sends a large file range through the buffer, in pieces.
// A range that is in memory needs no copy.
func (s *sender) copyThrough(r wire.Range) {
	if memory, ok := r.File.(*vfs.Buffer); ok {
		s.write(memory.Bytes()[r.Position:][:r.Size])
		return
	}
	s.copyRange(r)
}

func readFull(r wire.Range, into []byte) error {
	n, err := r.File.ReadAt(into, r.Position)
	if n == len(into) {
		return nil
	}
	if err == nil || err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return err
}

// flush sends the content of the buffer. If more is true, further data follows, so the kernel may wait for it before
// sending.
func (s *sender) flush(more bool) error {
	if s.buffer == nil {
		return s.err
	}
	if len(*s.buffer) > 0 && s.err == nil {
		s.send(*s.buffer, more)
	}
	s.returnBuffer()
	return s.err
}

func (s *sender) sent(n int) {
	s.c.server.Stats.BytesOut.Add(int64(n))
}

func (s *sender) fail(err error) {
	if s.err == nil {
		s.err = err
		s.c.blameError(err)
	}
}

// plainSend writes bytes with net.Conn.Write.
func (s *sender) plainSend(p []byte) {
	for len(p) > 0 && s.err == nil {
		part := p
		if s.c.raw == nil {
			part = p[:min(len(p), tlsRecordSize)] // so that c.moved sees progress even if the client reads slowly
		}
		n, err := s.c.nc.Write(part)
		s.c.moved()
		s.sent(n)
		if err != nil {
			s.fail(err)
		}
		runtime.KeepAlive(p)
		p = p[n:]
	}
}
