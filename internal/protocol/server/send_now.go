package server

import (
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// A response that becomes ready later, such as after a sync, normally gets a goroutine that sends it. On a node that is not
// busy, that goroutine has to wake a thread, which costs more than the send. The goroutine that has completed the response
// therefore sends it itself, if that cannot block. It has other work, so it does this only for a few small responses per
// millisecond. Beyond that rate, threads are awake anyway, and goroutines send on all cores.
//
// That goroutine may be a flusher, for which all syncs of a directory wait. So it must not wait for a disk either, and
// leaves a response to a goroutine unless its records are in memory.

const (
	maxSendNowBytes = copyLimit
	maxSendsNow     = 8 // per sendNowWindow, for the whole server
	sendNowWindow   = time.Millisecond
)

// sendAllowance counts the sends of the current window. A race can lose a count, which does no harm.
type sendAllowance struct {
	window atomic.Int64
	used   atomic.Int32
}

func (a *sendAllowance) take(now time.Time) bool {
	if window := now.UnixNano() / int64(sendNowWindow); a.window.Load() != window {
		a.window.Store(window)
		a.used.Store(0)
	}
	return a.used.Load() < maxSendsNow && a.used.Add(1) <= maxSendsNow
}

// maySendNow reports whether the writer may call sendNow for the only response of a connection. With several requests in
// flight, it is better to wait a moment for the other responses, and send them together.
func (c *conn) maySendNow(s *slot) bool {
	return c.raw != nil && s.state == slotReady && sizeOnWire(s.frame, s.splices) <= maxSendNowBytes && c.server.sendsNow.take(time.Now())
}

func sizeOnWire(frame []byte, splices []wire.Splice) int {
	size := len(frame)
	for i := range splices {
		size += splices[i].Size
	}
	return size
}

// frameCached puts a small response into the empty buffer if no file has to be read from a disk, and reports whether it
// has.
func (s *sender) frameCached(frame []byte, splices []wire.Splice) bool {
	if !s.hasRoom(sizeOnWire(frame, splices)) {
		return false
	}
	out, at := *s.buffer, 0
	for i := range splices {
		splice := &splices[i]
		out = append(out, frame[at:splice.At]...)
		at = splice.At
		into := out[len(out) : len(out)+splice.Size]
		if !vfs.ReadCached(splice.File, into, splice.Position) {
			return false
		}
		out = out[:len(out)+splice.Size]
	}
	*s.buffer = append(out, frame[at:]...)
	return true
}

// sendNow sends the response at the head of the queue without waiting for a disk or the socket. It leaves the rest,
// errors and later responses to a goroutine.
func (c *conn) sendNow(s *slot) {
	if !c.out.frameCached(s.frame, s.splices) || !c.tryLease(len(*c.out.buffer)) {
		c.out.returnBuffer()
		go c.write()
		return
	}
	c.mu.Lock()
	only := c.takeReady(1)
	c.mu.Unlock()
	c.noteSending()
	if !c.out.tryFlush() {
		go func() {
			c.finish(only, false)
			c.write()
		}()
		return
	}
	c.finish(only, false)
	c.mu.Lock()
	c.writing = false
	if c.closed {
		c.release(&c.sending.grant)
	}
	more := c.claimWriter()
	c.mu.Unlock()
	if more {
		go c.write()
	}
}
