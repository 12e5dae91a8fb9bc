package transfer

import "syscall"

// unacknowledged returns how many written bytes the peer has not acknowledged, or 0 if that is unknown.
func unacknowledged(socket uintptr) int64 {
	n, _ := syscall.GetsockoptInt(int(socket), syscall.SOL_SOCKET, syscall.SO_NWRITE)
	return int64(n)
}
