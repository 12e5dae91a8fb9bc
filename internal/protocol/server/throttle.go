package server

import "time"

// Throttler lets a Session delay requests, such as to enforce quotas.
type Throttler interface {
	// Delay is called before Session.Request, with the same frame. If the result is positive, the server reads nothing
	// from the connection for that long, and then calls Delay again. Responses are still sent in the meantime.
	Delay(frame []byte) time.Duration
	// DelayStart is like Delay, for the start of a frame, before the server takes memory for the rest. Delay is called later, too.
	DelayStart(start []byte) time.Duration
}

// ConnectionLimiter lets a Protocol limit the rate of new connections.
type ConnectionLimiter interface {
	// AdmitConnection is called for each new connection. If ok is false, the server closes the connection. Otherwise it
	// waits for the delay before it reads from the connection.
	AdmitConnection(peer Peer) (delay time.Duration, ok bool)
}

// throttledFor is how long after a delay the next one is expected.
const throttledFor = 10 * time.Second

// isThrottled reports whether the connection's next request is likely to be delayed.
func (c *conn) isThrottled() bool {
	if !c.throttledAt.IsZero() && time.Since(c.throttledAt) > throttledFor {
		c.throttledAt = time.Time{}
	}
	return !c.throttledAt.IsZero()
}

// pauseBeforeLargeRequest blocks while the throttler delays the request whose start is in the buffer. It reports false if the
// connection was closed.
func (c *conn) pauseBeforeLargeRequest() bool {
	for c.throttler != nil {
		if c.delay = c.throttler.DelayStart(c.buffer[c.from+4 : c.to]); c.delay <= 0 {
			break
		}
		c.throttledAt = time.Now()
		if !c.pause() {
			return false
		}
	}
	c.delay = 0
	return true
}

// pause blocks for c.delay. It reports false if the connection was closed.
func (c *conn) pause() bool {
	d := c.delay
	if c.delay = 0; d <= 0 {
		return true
	}
	c.yieldInput()
	over := false
	timer := time.AfterFunc(d, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		over = true
		c.progress.Broadcast()
	})
	defer timer.Stop()
	c.mu.Lock()
	defer c.mu.Unlock()
	for !over && !c.closed {
		c.progress.Wait()
	}
	return !c.closed
}
