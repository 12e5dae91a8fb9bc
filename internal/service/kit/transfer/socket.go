package transfer

import (
	"net"
	"sync/atomic"
	"syscall"
)

// writeStep is how many bytes are written at a time, so that a long write shows its progress.
const writeStep = 128 << 10

// socket is a connection that knows how much of what was written has reached the peer.
type socket struct {
	net.Conn
	raw     syscall.RawConn // nil if the dialer hides it
	written atomic.Int64
}

func newSocket(below net.Conn) *socket {
	s := &socket{Conn: below}
	if c, ok := unwrap[syscall.Conn](below); ok {
		s.raw, _ = c.SyscallConn() // nil after an error
	}
	return s
}

// unwrap finds a T in a connection or below it.
func unwrap[T any](c net.Conn) (found T, ok bool) {
	for {
		if found, ok = c.(T); ok {
			return found, true
		}
		wrapper, isWrapper := c.(interface{ NetConn() net.Conn })
		if !isWrapper {
			return found, false
		}
		c = wrapper.NetConn()
	}
}

// NetConn returns the connection below, as a tls.Conn does.
func (s *socket) NetConn() net.Conn { return s.Conn }

func (s *socket) Write(p []byte) (int, error) {
	n, err := s.Conn.Write(p)
	s.written.Add(int64(n))
	return n, err
}

// delivered returns how many of the written bytes the peer has acknowledged. It reports false if that is unknown.
func (s *socket) delivered() (n int64, isKnown bool) {
	if s.raw == nil {
		return 0, false
	}
	n = s.written.Load()
	err := s.raw.Control(func(fd uintptr) { n -= unacknowledged(fd) })
	return n, err == nil
}
