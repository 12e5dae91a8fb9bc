package server

import (
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// stream is one direction of a connection in memory, with a bounded buffer as TCP has. Unlike a socket, it works with virtual time.
type stream struct {
	mu       sync.Mutex
	changed  *sync.Cond
	data     []byte
	capacity int
	ended    bool // the writer has closed it
	deserted bool // the reader has closed it
	deadline time.Time
	timer    *time.Timer
}

func newStream(capacity int) *stream {
	s := &stream{capacity: capacity}
	s.changed = sync.NewCond(&s.mu)
	return s
}

func (s *stream) update(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	s.changed.Broadcast()
}

// pipe is one end of a connection. It implements socket.
type pipe struct {
	net.Conn // only for the methods that the server does not call
	in, out  *stream
}

func newPipes() (client, accepted *pipe) {
	up, down := newStream(minReceiveBuffer), newStream(2*smallSend)
	return &pipe{in: down, out: up}, &pipe{in: up, out: down}
}

func (p *pipe) Read(into []byte) (int, error) {
	s := p.in
	s.mu.Lock()
	defer s.mu.Unlock()
	for ; ; s.changed.Wait() {
		switch {
		case s.deserted:
			return 0, net.ErrClosed
		case !s.deadline.IsZero() && !time.Now().Before(s.deadline):
			return 0, os.ErrDeadlineExceeded
		case len(s.data) > 0:
			n := copy(into, s.data)
			s.data = s.data[:copy(s.data, s.data[n:])]
			s.changed.Broadcast()
			return n, nil
		case s.ended:
			return 0, io.EOF
		}
	}
}

func (p *pipe) Write(data []byte) (written int, err error) {
	s := p.out
	s.mu.Lock()
	defer s.mu.Unlock()
	for written < len(data) {
		switch n := min(len(data)-written, s.capacity-len(s.data)); {
		case s.ended:
			return written, net.ErrClosed
		case s.deserted:
			return written, syscall.EPIPE
		case n == 0:
			s.changed.Wait()
		default:
			s.data = append(s.data, data[written:written+n]...)
			written += n
			s.changed.Broadcast()
		}
	}
	return written, nil
}

func (p *pipe) Close() error {
	p.out.update(func() { p.out.ended = true })
	p.in.update(func() { p.in.deserted = true })
	return nil
}

func (p *pipe) SetReadDeadline(at time.Time) error {
	s := p.in
	s.update(func() {
		if s.deadline = at; s.timer != nil {
			s.timer.Stop()
		}
		if !at.IsZero() {
			s.timer = time.AfterFunc(time.Until(at), func() { s.update(func() {}) })
		}
	})
	return nil
}

func (p *pipe) LocalAddr() net.Addr  { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9092} }
func (p *pipe) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2), Port: 1} }
func (p *pipe) discardOnClose()      {}

func (p *pipe) hasHungUp() (ended bool) {
	p.in.update(func() { ended = p.in.ended })
	return ended
}

func (p *pipe) unread() (bytes int) {
	p.in.update(func() { bytes = len(p.in.data) })
	return bytes
}

func (p *pipe) unsent() (bytes int, isKnown bool) {
	p.out.update(func() { bytes = len(p.out.data) })
	return bytes, true
}
