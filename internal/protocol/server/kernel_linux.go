package server

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// control calls f with a socket's descriptor. It fails if this node has closed the connection.
func control(socket syscall.RawConn, f func(fd int) error) (err error) {
	if socket == nil {
		return errors.ErrUnsupported
	}
	if closed := socket.Control(func(fd uintptr) { err = f(int(fd)) }); closed != nil {
		return closed
	}
	return err
}

func (s kernelSocket) hasHungUp() (hungUp bool) {
	_ = control(s.raw, func(fd int) error {
		events, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
		hungUp = err == nil && events > 0
		return err
	})
	return hungUp
}

func (s kernelSocket) unread() int {
	bytes, _ := s.queueSize(unix.SIOCINQ)
	return bytes
}

func (s kernelSocket) unsent() (bytes int, isKnown bool) { return s.queueSize(unix.SIOCOUTQNSD) }

func (s kernelSocket) queueSize(request uint) (bytes int, isKnown bool) {
	err := control(s.raw, func(fd int) (err error) {
		bytes, err = unix.IoctlGetInt(fd, request)
		return err
	})
	return bytes, err == nil
}

func (s kernelSocket) discardOnClose() {
	_ = control(s.raw, func(fd int) error {
		return unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
	})
}
