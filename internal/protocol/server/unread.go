package server

// A response that points to log files takes no memory, until the server sends it to a client that does not read. Then the kernel's
// send buffer fills, and a goroutine waits with a buffer of its own and that of TLS. With thousands of consumers, that exceeds a
// small node's memory. So a large response waits for a grant that covers those, and keeps it until the kernel has sent nearly all.
//
// Clients that have read their last large response at once have a share of their own, so they do not queue behind slow readers. Small
// responses, such as those to producers, never wait. They are charged when they add up.

import (
	"time"

	"github.com/gregorhq/gregor/internal/base/memory"
)

const (
	// smallSend is how much the server sends without a grant.
	smallSend = 32 << 10
	// blockedSenderBytes is the stack of a goroutine that waits for the socket. Without sendfile, it also holds a small send buffer
	// and an encrypted record.
	blockedSenderBytes = 8 << 10
	// overshootBytes is by how much the kernel exceeds its limit on unsent bytes, on average: half a segment.
	overshootBytes = 32 << 10
	// bufferFillTime is how long the buffers on the way may take to fill. Only a client that reads causes progress after that.
	bufferFillTime = 300 * time.Millisecond
	// quickRead is the time within which a quick client reads a large response.
	quickRead = time.Second
)

// sendLease is the memory for responses on their way out. It is used by the goroutine that sends, or under conn.mu while none does.
type sendLease struct {
	grant   grant
	since   time.Time // when the sending of a large response began; otherwise zero
	unpaid  int       // bytes that were sent since the kernel was last known to hold none
	isQuick bool
}

// sendCost returns the memory that sending may take if the client does not read.
func (c *conn) sendCost(size int) int64 {
	cost := int64(blockedSenderBytes)
	if c.raw == nil {
		cost += smallSendBufferSize + tlsRecordSize
	}
	if unsent := c.server.windows.unsentLimit.Load(); unsent > 0 { // otherwise, the kernel limits its own memory
		cost += min(int64(size), unsent+overshootBytes)
	}
	return cost
}

// tryLease takes the memory for sending size bytes, unless that would mean waiting.
func (c *conn) tryLease(size int) (ok bool) {
	l := &c.sending
	total := l.unpaid + size
	switch cost := c.sendCost(total); {
	case total <= smallSend:
	case l.grant.use != noUse:
		c.charge(l.grant.use, cost-l.grant.bytes)
		l.grant.bytes = cost
	case size <= smallSend:
		c.charge(slowSend, cost)
		l.grant = grant{slowSend, cost}
	default:
		if l.isQuick {
			l.grant, ok = c.tryTake(quickSend, cost)
		}
		if !ok {
			l.grant, ok = c.tryTake(slowSend, cost)
		}
		if !ok {
			return false
		}
	}
	if l.unpaid = total; total > smallSend {
		l.since = time.Now()
	}
	return true
}

// awaitLease takes the memory for sending size bytes. It reports false if the response has no reader any more.
func (c *conn) awaitLease(size int) (ok bool) {
	if c.tryLease(size) {
		return true
	}
	l := &c.sending
	l.unpaid += size
	l.grant, ok = c.await(slowSend, &memory.Claim{Bytes: c.sendCost(l.unpaid), Size: int64(size), Proven: l.isQuick}, true)
	l.since = time.Now()
	return ok
}

// settleLease returns the memory for sending, unless the kernel still holds much. Then the next response or a shortage settles it.
func (c *conn) settleLease() {
	l := &c.sending
	if l.grant.use == noUse {
		return
	}
	if !l.since.IsZero() {
		l.isQuick, l.since = time.Since(l.since) < quickRead, time.Time{}
	}
	if isBounded := c.server.windows.unsentLimit.Load() > 0; isBounded {
		if unsent, _ := c.socket.unsent(); unsent > smallSend/2 {
			return
		}
	}
	l.unpaid = 0
	c.hasRead.Store(true)
	c.release(&l.grant)
}

// noteSending records that the client's time to read begins anew.
func (c *conn) noteSending() {
	now := time.Now().UnixNano()
	c.lastActive.Store(now)
	c.lastSent.Store(now)
}

// moved records that the sending goroutine has sent bytes.
func (c *conn) moved() {
	c.noteSending()
	if since := c.sending.since; !since.IsZero() && time.Duration(c.lastSent.Load()-since.UnixNano()) > bufferFillTime {
		c.hasRead.Store(true)
	}
}

// unreadFor returns how long the connection has held memory for responses without sending any. The caller holds mu.
func (c *conn) unreadFor(now time.Time) time.Duration {
	hasGrant := c.held.bytes[quickSend].Load()+c.held.bytes[slowSend].Load() > 0
	holdsResponses := hasGrant || c.queued > smallRequest || c.writing && c.held.bytes[nodeTraffic].Load() > 0
	awaitsGrant := c.writing && !hasGrant && c.held.waiting.Load() > 0
	if !holdsResponses || awaitsGrant {
		return 0
	}
	stalled := now.Sub(time.Unix(0, c.lastSent.Load()))
	if c.writing && stalled >= firstStall.urgent {
		if unsent, isKnown := c.socket.unsent(); isKnown && unsent == 0 {
			return 0 // the sender waits for the disk or for CPU time
		}
	}
	return stalled
}
