package server

import "golang.org/x/sys/unix"

// hasHungUp reports whether the client has closed its end, without reading what it has sent.
func (c *conn) hasHungUp() bool { return c.poll(unix.POLLRDHUP) }

// hasInput reports whether a read would not wait for the client.
func (c *conn) hasInput() bool { return c.poll(unix.POLLIN) }

func (c *conn) poll(event int16) (happened bool) {
	raw := socketOf(c.nc)
	if raw == nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) { // fails only if this node has closed the connection
		events, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: event}}, 0)
		happened = err == nil && events > 0
	})
	return happened
}
