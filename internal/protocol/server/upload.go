package server

// The server cannot know a client's speed before it has given it a buffer. So a buffer is a lease, with a schedule: the time that the
// server may spend waiting for the client grows with the part of the request that has arrived. Time in which the server was busy, or
// made the client wait, does not count.
//
// A request that falls behind the schedule of fast clients moves to the share of slow ones. If that is full, the request keeps only
// what has arrived, and waits there for the rest. A client that was late twice in a row starts its next request there.
//
// Slow clients have a far longer schedule, and it applies only while their share is full.

import (
	"errors"
	"fmt"
	"net"
	"os"
	"time"
)

// schedule says how long the server waits for a client: grace at first, and whole more by the time that all has arrived.
type schedule struct{ grace, whole time.Duration }

var (
	fastSchedule = schedule{grace: 200 * time.Millisecond, whole: time.Second}
	// lastFastSchedule applies to a late request that has no other place.
	lastFastSchedule = schedule{grace: 2 * time.Second, whole: 2 * time.Second}
	// slowSchedule ends when clients have given up on a request.
	slowSchedule = schedule{grace: 5 * time.Second, whole: 2 * time.Minute}
)

// overdueInterval is how often the server looks again at a request that has missed its schedule.
const overdueInterval = 200 * time.Millisecond

// speed is what a client's last requests have shown.
type speed int8

const (
	slowClient speed = iota - 1
	unknownClient
	fastClient
)

// upload tracks the arrival of requests. It is used by the reading goroutine only.
type upload struct {
	speed  speed
	waited time.Duration // for the incomplete request
	isLate bool          // that request has missed fastSchedule
}

// isSlow reports whether the incomplete request belongs to the share of slow clients.
func (u *upload) isSlow() bool { return u.isLate || u.speed == slowClient }

// finish is called when a request of the given size has arrived.
func (u *upload) finish(size int) {
	switch {
	case u.isLate || u.waited > fastSchedule.grace+fastSchedule.whole:
		u.speed = max(u.speed-1, slowClient)
	case size > smallBufferSize:
		u.speed = fastClient
	}
	u.waited, u.isLate = 0, false
}

// timeLeft returns how much longer the server waits for the next part of the incomplete request.
func (c *conn) timeLeft(s schedule) time.Duration {
	arrived := float64(c.to-c.from) / float64(c.requestSize())
	return s.grace + time.Duration(arrived*float64(s.whole)) - c.upload.waited
}

// fillRest reads more of an incomplete request.
func (c *conn) fillRest() error {
	defer func() { _ = c.nc.SetReadDeadline(time.Time{}) }()
	for silence := time.Duration(0); ; {
		patience, err := c.enforceLease()
		if err != nil {
			return err
		}
		began := time.Now()
		_ = c.nc.SetReadDeadline(began.Add(min(patience, frameTimeout-silence)))
		err = c.read()
		timedOut := errors.Is(err, os.ErrDeadlineExceeded)
		if timedOut && c.socket.unread() > 0 {
			continue // it is this node that lacks CPU time
		}
		waited := time.Since(began)
		c.upload.waited += waited
		c.window.waited += waited
		if !timedOut {
			return err
		}
		if silence += waited; silence >= frameTimeout {
			return fmt.Errorf("the client sent nothing for %v in the middle of a request", frameTimeout)
		}
	}
}

// enforceLease deals with a request that has missed its schedule, and returns how long the next read may wait.
func (c *conn) enforceLease() (patience time.Duration, err error) {
	left := c.timeLeft(fastSchedule)
	if left > 0 {
		return left, nil
	}
	c.upload.isLate = true
	last := slowSchedule
	switch c.input.use {
	case noUse:
		return frameTimeout, nil
	case slowUpload, hugeUpload, nodeTraffic:
	default:
		if c.moveToSlowShare() {
			return overdueInterval, nil
		}
		if c.pauseUpload() {
			return overdueInterval, c.compact()
		}
		last = lastFastSchedule
	}
	if left = c.timeLeft(last); left <= 0 && c.server.shares[c.input.use].IsFull() {
		c.blameMemory("memory is short: closed connection that held memory and was too slow", c.input.bytes)
		return 0, net.ErrClosed
	}
	return max(left, overdueInterval), nil
}

// moveToSlowShare charges the buffer to the share of slow clients, unless that is full or the request needs far less.
func (c *conn) moveToSlowShare() bool {
	return len(c.buffer) <= 2*c.requestSize() && c.tryMoveInput()
}

func (c *conn) tryMoveInput() bool {
	moved, ok := c.tryTake(slowUpload, c.input.bytes)
	if ok {
		c.release(&c.input)
		c.input = moved
	}
	return ok
}

// pauseUpload replaces the buffer with one that has no room for the rest of the request. It reports false if not even that fits.
func (c *conn) pauseUpload() bool {
	part := c.to - c.from
	if part <= smallBufferSize {
		c.takeSmallBuffer()
		return true
	}
	if c.server.crowding()+int64(part) > 0 {
		c.server.memoryShort()
		return false
	}
	c.charge(pausedUpload, int64(part))
	c.replaceBuffer(make([]byte, part), grant{pausedUpload, int64(part)})
	return true
}

// yieldInput is called before the reading goroutine waits for something that the client controls. It keeps the input that has not
// been dispatched from holding up fast clients meanwhile.
func (c *conn) yieldInput() {
	switch c.input.use {
	case readAhead, smallProduceFrame, produceFrame, otherFrame:
		isMostlyEmpty := c.to-c.from < len(c.buffer)/8
		if isMostlyEmpty && c.pauseUpload() {
			return
		}
		c.tryMoveInput()
	}
}
