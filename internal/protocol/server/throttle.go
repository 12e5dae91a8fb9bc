package server

import "time"

// Throttler lets a Session delay requests, such as to enforce quotas.
type Throttler interface {
	// Delay is called before Session.Request, with the same frame. If the result is positive, the server reads nothing
	// from the connection for that long, and then calls Delay again. Responses are still sent in the meantime.
	Delay(frame []byte) time.Duration
}

// ConnectionLimiter lets a Protocol limit the rate of new connections.
type ConnectionLimiter interface {
	// AdmitConnection is called for each new connection. If ok is false, the server closes the connection. Otherwise it
	// waits for the delay before it reads from the connection.
	AdmitConnection(peer Peer) (delay time.Duration, ok bool)
}

// pause blocks for c.delay. It reports false if the connection was closed.
func (c *conn) pause() bool {
	d := c.delay
	if c.delay = 0; d <= 0 {
		return true
	}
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
