package server

import (
	"errors"
	"io"
	"net"
	"strconv"
	"sync/atomic"
	"time"
)

// Closures returns how many connections the server has closed, by reason. Each connection counts once.
func (s *Stats) Closures() map[string]int64 {
	return map[string]int64{
		"limit": s.Refused.Load(), "error": s.ProtocolErrors.Load(), "memory": s.Stalled.Load(), "idle": s.Idle.Load(),
		"revoked": s.Revoked.Load(), "hung_disk": s.Overdue.Load(), "request": s.Aborted.Load(), "starting": s.Early.Load(),
	}
}

// blame counts the reason for which the connection is about to close. It reports false if the connection has one already.
func (c *conn) blame(reason *atomic.Int64) bool {
	if c.counted.Swap(true) {
		return false
	}
	reason.Add(1)
	return true
}

// closeFor closes the connection, and counts the reason.
func (c *conn) closeFor(reason *atomic.Int64) {
	c.blame(reason)
	c.close()
}

func (c *conn) blameMemory(message string, bytes int64) {
	c.server.Stats.LastStalled.Store(time.Now().Unix())
	if s := c.server; c.blame(&s.Stats.Stalled) && s.logLimit.allow() {
		s.config.Logger.Warn(message, "listener", c.peer.Listener, "remote", c.peer.remote(), "client_id", c.client(), "bytes", bytes)
	}
	c.server.memoryShort()
}

// blameError counts the error that ends the connection, unless the connection has a reason already.
func (c *conn) blameError(err error) {
	if errors.Is(err, ErrNotReady) {
		c.blame(&c.server.Stats.Early)
	} else if !c.counted.Swap(true) {
		c.server.protocolError(c.peer, err)
	}
}

// protocolError logs and counts a connection that is closed because of invalid input, a timeout within a request, or a
// failed read or write. The log is rate limited, so that clients cannot fill it. A connection that the client closed is
// neither logged nor counted.
func (s *Server) protocolError(peer Peer, reason error) {
	if errors.Is(reason, io.EOF) || errors.Is(reason, net.ErrClosed) || errors.Is(reason, errHungUp) || isReset(reason) {
		return
	}
	s.Stats.ProtocolErrors.Add(1)
	if s.logLimit.allow() {
		s.config.Logger.Warn("closed connection after an error", "listener", peer.Listener, "remote", peer.remote(), "error", reason)
	}
}

func (s *Server) logRefusal(address, reason string) {
	if s.logLimit.allow() {
		s.config.Logger.Warn("refused connection", "remote", address, "reason", reason)
	}
}

func (p Peer) remote() string { return net.JoinHostPort(p.RemoteHost, strconv.Itoa(p.RemotePort)) }
