package transfer

import (
	"syscall"
	"unsafe"
)

// unacknowledged returns how many written bytes the peer has not acknowledged, or 0 if that is unknown.
func unacknowledged(socket uintptr) int64 {
	var n int32
	_, _, _ = syscall.Syscall(syscall.SYS_IOCTL, socket, syscall.TIOCOUTQ, uintptr(unsafe.Pointer(&n)))
	return int64(n)
}
