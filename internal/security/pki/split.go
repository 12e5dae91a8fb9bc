package pki

import (
	"errors"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"
)

// splitListener is one of the two listeners that share a port, one for TLS and one for plaintext connections.
type splitListener struct {
	*sharedPort
	accepted chan accepted
}

type sharedPort struct {
	net.Listener
	once sync.Once
	done chan struct{} // closed by Close
}

func (s *sharedPort) Close() (err error) {
	s.once.Do(func() {
		err = s.Listener.Close()
		close(s.done)
	})
	return err
}

type accepted struct {
	conn net.Conn
	err  error
}

const (
	// firstByteTimeout is how long the port waits for a client's first byte. After that, the connection is treated as
	// plaintext, because a TLS client sends its first message immediately.
	firstByteTimeout = 5 * time.Second
	// maxUndecided limits the number of connections that have not sent anything yet. At the limit, the oldest
	// connection is immediately treated as plaintext, so that silent clients cannot lock out other clients.
	maxUndecided = 1024
	// maxWaiting limits the number of connections waiting to start a TLS handshake. Beyond that, new connections are
	// closed.
	maxWaiting = 1024
)

// undecided holds the connections that have not sent anything yet, oldest first.
type undecided struct {
	mu    sync.Mutex
	conns []*net.TCPConn
}

func (u *undecided) add(conn *net.TCPConn) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.conns) >= maxUndecided {
		_ = u.conns[0].SetReadDeadline(time.Now())
		u.conns = slices.Delete(u.conns, 0, 1)
	}
	_ = conn.SetReadDeadline(time.Now().Add(firstByteTimeout))
	u.conns = append(u.conns, conn)
}

// remove removes conn from the list and clears its read deadline.
func (u *undecided) remove(conn *net.TCPConn) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if i := slices.Index(u.conns, conn); i >= 0 {
		u.conns = slices.Delete(u.conns, i, i+1)
	}
	_ = conn.SetReadDeadline(time.Time{})
}

// Split returns the two listeners for a port. open reports whether plaintext connections are accepted.
func Split(port net.Listener, open func() bool) (secure, plain net.Listener) {
	shared := &sharedPort{Listener: port, done: make(chan struct{})}
	s, p := &splitListener{shared, make(chan accepted, maxWaiting)}, &splitListener{shared, make(chan accepted)}
	var waiting undecided
	go func() {
		for {
			conn, err := port.Accept()
			if errors.Is(err, net.ErrClosed) {
				return
			} else if err != nil {
				s.pass(accepted{nil, err})
				time.Sleep(time.Second) // back off, as the server does after an accept error
				continue
			}
			if !open() {
				s.pass(accepted{conn, nil})
				continue
			}
			client := conn.(*net.TCPConn)
			waiting.add(client)
			go func() {
				secure := beginsTLS(client)
				waiting.remove(client)
				if secure || !open() {
					s.offer(conn)
				} else {
					p.pass(accepted{conn, nil})
				}
			}()
		}
	}()
	return s, p
}

func (l *splitListener) pass(a accepted) {
	select {
	case l.accepted <- a:
	case <-l.done:
		if a.conn != nil {
			_ = a.conn.Close()
		}
	}
}

// offer is like pass, but closes the connection if maxWaiting connections are already waiting.
func (l *splitListener) offer(conn net.Conn) {
	select {
	case l.accepted <- accepted{conn, nil}:
	default:
		_ = conn.Close()
	}
}

func (l *splitListener) Accept() (net.Conn, error) {
	select {
	case a := <-l.accepted:
		return a.conn, a.err
	case <-l.done:
	}
	for {
		select {
		case a := <-l.accepted:
			if a.conn != nil {
				_ = a.conn.Close()
			}
		default:
			return nil, net.ErrClosed
		}
	}
}

// beginsTLS waits for a client's first byte, up to the read deadline, and reports whether it starts a TLS handshake. It
// only peeks at the byte, so a plaintext connection remains a bare TCP connection, which is faster.
func beginsTLS(conn *net.TCPConn) bool {
	const handshake = 0x16
	raw, err := conn.SyscallConn()
	if err != nil {
		return false
	}
	var first [1]byte
	_ = raw.Read(func(fd uintptr) bool {
		_, _, err = syscall.Recvfrom(int(fd), first[:], syscall.MSG_PEEK)
		return err != syscall.EAGAIN && err != syscall.EINTR
	})
	return first[0] == handshake
}
