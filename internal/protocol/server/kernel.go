package server

import (
	"net"
	"syscall"
)

// socket tells what the kernel knows about a connection. A net.Conn without a descriptor may implement it itself.
type socket interface {
	// hasHungUp reports whether the client has closed its end, without reading what it has sent.
	hasHungUp() bool
	// unread returns how much input the kernel holds, or 0 if that is unknown.
	unread() int
	// unsent returns how much output the kernel has not sent yet.
	unsent() (bytes int, isKnown bool)
	// discardOnClose makes the kernel drop that output with the connection. Otherwise it would keep it for minutes.
	discardOnClose()
}

// kernelSocket implements socket. Without a descriptor, and on systems other than Linux, it knows nothing.
type kernelSocket struct{ raw syscall.RawConn }

func newSocket(nc net.Conn) socket {
	if s, ok := nc.(socket); ok {
		return s
	}
	return kernelSocket{socketOf(nc)}
}

// socketOf returns the socket underneath a connection, or nil if it has none.
func socketOf(nc net.Conn) syscall.RawConn {
	for {
		wrapper, ok := nc.(interface{ NetConn() net.Conn })
		if !ok {
			break
		}
		nc = wrapper.NetConn()
	}
	if socket, ok := nc.(syscall.Conn); ok {
		if raw, err := socket.SyscallConn(); err == nil {
			return raw
		}
	}
	return nil
}
