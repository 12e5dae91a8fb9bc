package sqlwatch

import (
	"context"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/internal/connect/host"
)

// A large write goes in parts, so that its progress shows. A small one proves nothing, because the kernel takes it anyway.
const (
	writePart  = 64 << 10
	smallWrite = 1 << 10
)

// socket is a watched connection, below TLS. It is silent while a caller waits for it and nothing moves.
type socket struct {
	net.Conn
	watch *Watch
	peer  string // such as "MySQL at db:3306"
	stop  context.CancelFunc
	// readsAhead is set if the driver also reads while no answer is due. Then only reads through awaited are waits.
	readsAhead atomic.Bool

	waiters  atomic.Int32
	progress atomic.Uint64
	verdict  atomic.Pointer[error] // why the watch has closed it
	isReset  atomic.Bool
}

func (w *Watch) newSocket(conn net.Conn, peer string) *socket {
	ctx, stop := context.WithCancel(context.Background())
	s := &socket{Conn: conn, watch: w, peer: peer, stop: stop}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sockets[s] = nil
	go s.observe(ctx)
	return s
}

// observe samples the socket until it is closed. That costs a read no timer, and a pause of this process is no silence.
func (s *socket) observe(ctx context.Context) {
	step := max(s.watch.Heartbeat()/8, time.Millisecond)
	ticker := time.NewTicker(step)
	defer ticker.Stop()
	contact := host.Contact{Host: s.watch.host}
	defer contact.Answered()
	var quiet silence
	untilCheck := s.watch.limit
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if progress := s.progress.Load(); progress != quiet.progress {
			quiet, untilCheck = silence{progress: progress}, s.watch.limit
			contact.Answered()
		} else if s.waiters.Load() > 0 {
			contact.Lost(s.peer + " to answer")
			untilCheck -= step
		}
		if untilCheck <= 0 {
			s.watch.check(ctx, s, &quiet)
			untilCheck = s.watch.interval()
		}
	}
}

func (s *socket) Read(p []byte) (int, error) {
	if !s.readsAhead.Load() {
		s.waiters.Add(1)
		defer s.waiters.Add(-1)
	}
	n, err := s.Conn.Read(p)
	if n > 0 {
		s.progress.Add(1)
	}
	return n, s.failure("read", err)
}

func (s *socket) Write(p []byte) (written int, err error) {
	s.waiters.Add(1)
	defer s.waiters.Add(-1)
	for written < len(p) && err == nil {
		var n int
		n, err = s.Conn.Write(p[written:min(written+writePart, len(p))])
		written += n
		if n > smallWrite {
			s.progress.Add(1)
		}
	}
	return written, s.failure("write", err)
}

// failure returns the error for the driver. It is no timeout, because a driver would keep the connection after one.
func (s *socket) failure(op string, err error) error {
	if err == nil {
		return nil
	}
	if verdict := s.verdict.Load(); verdict != nil {
		return &net.OpError{Op: op, Err: *verdict}
	}
	if errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.ETIMEDOUT) {
		s.isReset.Store(true)
	}
	return err
}

func (s *socket) giveUp(verdict error) {
	s.verdict.Store(&verdict)
	_ = s.Close()
}

func (s *socket) Close() error {
	s.stop()
	s.watch.forget(s)
	return s.Conn.Close()
}

// SyscallConn lets MySQL's driver see that the server has closed an idle connection.
func (s *socket) SyscallConn() (syscall.RawConn, error) {
	if conn, ok := s.Conn.(syscall.Conn); ok {
		return conn.SyscallConn()
	}
	return nil, errors.ErrUnsupported
}

// awaited is a reader above a socket that readsAhead.
type awaited struct {
	io.Reader
	socket *socket
}

func (a awaited) Read(p []byte) (int, error) {
	a.socket.waiters.Add(1)
	defer a.socket.waiters.Add(-1)
	return a.Reader.Read(p)
}
