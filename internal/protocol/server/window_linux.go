package server

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Linux tunes a receive buffer until a program locks it. Setting SO_RCVBUF does that, and SO_BUF_LOCK, of Linux 5.15, can undo it.
const unlocked, locked = 0, unix.SOCK_RCVBUF_LOCK

func setLock(fd, lock int) error {
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK, lock)
}

func setMinimum(fd int) error {
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, minReceiveBuffer/2) // the kernel doubles it
}

// boundListener sets the options that new connections inherit. They must apply before the server accepts a connection, because
// a client can send from the handshake on.
func boundListener(socket syscall.RawConn, unsent int) error {
	return control(socket, func(fd int) error {
		if err := unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, unsent); err != nil {
			return fmt.Errorf("set TCP_NOTSENT_LOWAT: %w", err)
		}
		if err := setLock(fd, unlocked); err != nil {
			return fmt.Errorf("set SO_BUF_LOCK, which needs Linux 5.15: %w", err)
		}
		// With a locked buffer, the handshake would agree on a window scale that rules out any larger one.
		return errors.Join(unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_MAXSEG, maxSegmentSize), setMinimum(fd), setLock(fd, unlocked))
	})
}

// fixReceiveBuffer keeps the kernel from enlarging a buffer.
func fixReceiveBuffer(socket syscall.RawConn) error {
	return control(socket, func(fd int) error { return setLock(fd, locked) })
}

// enlargeReceiveBuffer makes a buffer about as large as size, within the kernel's limit, and returns its new size, or 0. No
// goroutine may be waiting to read.
//
// SO_RCVBUF is limited to net.core.rmem_max, usually 208 KiB. But an unlocked buffer grows up to the far higher limit in
// net.ipv4.tcp_rmem if that is necessary to hold SO_RCVLOWAT bytes, and stays so.
func enlargeReceiveBuffer(socket syscall.RawConn, size int64) int64 {
	actual := 0
	_ = control(socket, func(fd int) (err error) { // an error leaves the size as it is
		_ = setLock(fd, unlocked)
		// How much of the buffer holds data depends on the network device. It is about half, or more.
		for wanted := int(size) / 2; wanted <= int(size) && actual < int(size)*3/4 && err == nil; wanted += int(size) / 4 {
			_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVLOWAT, wanted)
			actual, err = unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF)
		}
		return errors.Join(err, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVLOWAT, 1), setLock(fd, locked))
	})
	return int64(actual)
}

// shrinkReceiveBuffer returns a buffer to the minimum, and reports whether it has. It leaves one that holds more input than that.
func shrinkReceiveBuffer(socket syscall.RawConn) (shrunk bool) {
	_ = control(socket, func(fd int) error {
		unread, err := unix.IoctlGetInt(fd, unix.SIOCINQ)
		shrunk = err == nil && unread < minReceiveBuffer && setMinimum(fd) == nil
		return err
	})
	return shrunk
}

// roundTrip returns the shortest recent round trip, or 0. The average would include the client's delayed acknowledgements.
func roundTrip(socket syscall.RawConn) (shortest time.Duration) {
	_ = control(socket, func(fd int) error {
		info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		if err == nil && info.Rtt > 0 {
			shortest = time.Duration(min(info.Min_rtt, info.Rtt)) * time.Microsecond
		}
		return err
	})
	return shortest
}
