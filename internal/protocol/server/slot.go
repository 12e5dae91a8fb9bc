package server

import (
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// maxSlotBuffer is the largest buffer that a slot keeps for its next response.
const maxSlotBuffer = 8 << 10

// firstAnswers is how many responses of a connection leave no buffer behind. They are usually those to ApiVersions and
// Metadata, which are large, and many connections then stay idle.
const firstAnswers = 2

// maxSpare limits the total size of the buffers that a connection's free slots keep.
const maxSpare = 64 << 10

type slotState uint8

const (
	slotPending slotState = iota
	slotReady
	slotSkipped
	slotAbort
)

// slot is a request's position in its connection's response queue. Slots are reused within the connection.
type slot struct {
	conn    *conn
	next    *slot
	state   slotState
	key     uint8  // the API key, if the request is timed (sampled for latency metrics)
	timed   int64  // when a timed request arrived, in nanoseconds since the connection opened; otherwise 0
	own     []byte // buffer that is kept for the next response
	frame   []byte
	splices []wire.Splice
	// The request uses these until its response is ready. At most one of them is set.
	retains int64
	grant   grant
}

func (s *slot) Exempt() { s.conn.held.exempt.Store(true) }

func (s *slot) Buffer() []byte { return s.own[:0] }

func (s *slot) Send(frame []byte, splices []wire.Splice) { s.fill(slotReady, frame, splices) }
func (s *slot) Abort()                                   { s.fill(slotAbort, nil, nil) }

func (s *slot) Skip() {
	s.conn.sendsNoAcks.Store(true)
	s.fill(slotSkipped, nil, nil)
}

func (s *slot) fill(state slotState, frame []byte, splices []wire.Splice) {
	c := s.conn
	c.mu.Lock()
	if s.timed != 0 {
		c.server.Stats.Times[s.key].Add(time.Since(c.opened) - time.Duration(s.timed))
		s.timed = 0
	}
	s.state, s.frame, s.splices = state, frame, splices
	c.queued += s.size()
	s.holdSmall(0)
	if c.answers++; c.answers > firstAnswers && cap(frame) > cap(s.own) && cap(frame) <= maxSlotBuffer {
		s.own = frame[:0]
	}
	if c.closed && !c.writing {
		c.discardReady()
		c.mu.Unlock()
		return
	}
	write := !c.readerSends() && c.claimWriter()
	alone := c.outstanding == 1
	c.mu.Unlock()
	switch {
	case !write:
	case alone && c.maySendNow(s):
		c.sendNow(s)
	default:
		go c.write()
	}
}

// size returns the memory that the response uses.
func (s *slot) size() int {
	size := cap(s.frame)
	for i := range s.splices {
		if _, ok := s.splices[i].File.(*vfs.Buffer); ok {
			size += s.splices[i].Size
		}
	}
	return size
}

// newSlot appends a slot for the next request.
func (c *conn) newSlot() *slot {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.free
	if s != nil {
		c.free = s.next
		c.spare -= cap(s.own)
		s.next = nil
	} else {
		s = &slot{conn: c}
	}
	if c.tail == nil {
		c.head = s
	} else {
		c.tail.next = s
	}
	c.tail = s
	c.outstanding++
	c.requests++
	return s
}

// skipLastSlot completes the slot of a request that was rejected and gets no response.
func (c *conn) skipLastSlot() {
	c.mu.Lock()
	last := c.tail
	c.mu.Unlock()
	if last != nil {
		last.fill(slotSkipped, nil, nil)
	}
}

// claimWriter makes the caller responsible for sending, and returns true, if a response is ready at the head of the
// queue and no other goroutine is sending. The caller holds mu.
func (c *conn) claimWriter() bool {
	if c.writing || c.head == nil || c.head.state == slotPending {
		return false
	}
	c.writing = true
	return true
}

// takeReady removes completed slots from the head of the queue, up to a limit, and returns them as a list. The
// caller holds mu.
func (c *conn) takeReady(limit int) (first *slot) {
	var last *slot
	for n := 0; c.head != nil && c.head.state != slotPending && n < limit; n++ {
		s := c.head
		c.head = s.next
		s.next = nil
		if last == nil {
			first = s
		} else {
			last.next = s
		}
		last = s
	}
	if c.head == nil {
		c.tail = nil
	}
	return first
}

// recycle releases slots whose responses have been sent. The caller holds mu.
func (c *conn) recycle(first *slot) {
	for s := first; s != nil; {
		next := s.next
		for i := range s.splices {
			s.splices[i].Release()
		}
		c.queued -= s.size()
		s.state, s.frame, s.splices = slotPending, nil, nil
		if c.spare += cap(s.own); c.spare > maxSpare {
			c.spare -= cap(s.own)
			s.own = nil
		}
		s.next, c.free = c.free, s
		c.outstanding--
		s = next
	}
	c.chargePending()
	c.progress.Signal()
}

// discardReady drops responses that can no longer be sent. The caller holds mu.
func (c *conn) discardReady() {
	for {
		first := c.takeReady(maxWriteSlots)
		if first == nil {
			return
		}
		c.recycle(first)
	}
}
