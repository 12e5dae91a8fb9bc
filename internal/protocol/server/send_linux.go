package server

import (
	"golang.org/x/sys/unix"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// sendfileChunk is the maximum number of bytes for one sendfile call. Larger calls would block a thread for a long
// time.
const sendfileChunk = 1 << 20

// transfer is a send or sendfile operation that continues when the socket can take more data. Its functions are created
// once per connection, because a closure per call would allocate for each response.
type transfer struct {
	p     []byte
	flags int
	n     int
	err   error
	send  func(fd uintptr) bool
	once  func(fd uintptr) bool // like send, but does not wait

	moved  func() // called whenever bytes were sent
	from   int    // the file descriptor for sendfile
	offset int64
	left   int
	file   func(fd uintptr) bool
}

func (t *transfer) init(moved func()) {
	t.moved = moved
	t.send = t.trySend
	t.once = t.sendOnce
	t.file = t.tryFile
}

func (t *transfer) sendOnce(fd uintptr) bool {
	t.trySend(fd)
	return true
}

func (t *transfer) trySend(fd uintptr) bool {
	for t.n < len(t.p) {
		n, err := sendSocket(fd, t.p[t.n:], t.flags)
		switch err {
		case nil:
			t.n += n
			t.moved()
		case unix.EINTR:
		case unix.EAGAIN:
			return false
		default:
			t.err = err
			return true
		}
	}
	return true
}

func (t *transfer) tryFile(fd uintptr) bool {
	for t.left > 0 {
		n, err := unix.Sendfile(int(fd), t.from, &t.offset, min(t.left, sendfileChunk))
		switch {
		case err == unix.EINTR:
		case err == unix.EAGAIN:
			return false
		case err != nil:
			t.err = err
			return true
		case n == 0:
			t.err = errShortFile
			return true
		default:
			t.left -= n
			t.moved()
		}
	}
	return true
}

func (s *sender) send(p []byte, more bool) {
	if s.c.raw == nil {
		s.plainSend(p)
		return
	}
	t := &s.transfer
	t.p, t.n, t.err, t.flags = p, 0, nil, unix.MSG_NOSIGNAL
	if more {
		t.flags |= unix.MSG_MORE
	}
	err := s.c.raw.Write(t.send)
	s.sent(t.n)
	t.p = nil
	if err == nil {
		err = t.err
	}
	if err != nil {
		s.fail(err)
	}
}

// tryFlush sends as much of the buffer as the socket takes at once, and reports whether that was all. An error shows again
// in the next flush.
func (s *sender) tryFlush() bool {
	if s.buffer == nil || s.err != nil {
		return false
	}
	t := &s.transfer
	t.p, t.n, t.err, t.flags = *s.buffer, 0, nil, unix.MSG_NOSIGNAL
	_ = s.c.raw.Write(t.once)
	s.sent(t.n)
	*s.buffer, t.p = t.p[:copy(t.p, t.p[t.n:])], nil
	return len(*s.buffer) == 0
}

// sendRange sends a file range from the page cache with sendfile, after the bytes in the buffer. If sendfile is not
// possible, as with TLS, it copies the range through the buffer.
func (s *sender) sendRange(r wire.Range) {
	fd, ok := r.File.Descriptor()
	if !ok || s.c.raw == nil {
		s.copyThrough(r)
		return
	}
	if s.flush(true) != nil {
		return
	}
	t := &s.transfer
	t.from, t.offset, t.left, t.err = int(fd), r.Position, r.Size, nil
	err := s.c.raw.Write(t.file)
	s.sent(r.Size - t.left)
	if err == nil {
		err = t.err
	}
	if err != nil {
		s.fail(err)
	}
}
