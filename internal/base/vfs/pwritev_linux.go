//go:build linux

package vfs

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// pwritev wraps the pwritev system call. Unlike unix.Pwritev, it takes the iovec array as an argument, so that the
// caller can reuse the array.
func pwritev(fd int, iovecs []unix.Iovec, offset int64) (int, error) {
	low, high := splitOffset(offset)
	n, _, errno := syscall.Syscall6(unix.SYS_PWRITEV, uintptr(fd), uintptr(unsafe.Pointer(&iovecs[0])),
		uintptr(len(iovecs)), low, high, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

// splitOffset returns an offset as the two longs that the kernel takes. On 64-bit systems, the low word holds all of it.
func splitOffset(offset int64) (low, high uintptr) {
	if unsafe.Sizeof(low) == 4 {
		high = uintptr(offset >> 32)
	}
	return uintptr(offset), high
}
