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
	// The kernel takes the offset as two longs. On 64-bit systems, the low word holds the entire offset.
	low, high := uintptr(offset), uintptr(0)
	if unsafe.Sizeof(low) == 4 {
		high = uintptr(offset >> 32)
	}
	n, _, errno := syscall.Syscall6(unix.SYS_PWRITEV, uintptr(fd), uintptr(unsafe.Pointer(&iovecs[0])),
		uintptr(len(iovecs)), low, high, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
