//go:build !race

package server

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// Sockets never block, so the scheduler need not know of their system calls. If it is told, it wakes its monitor thread,
// which then polls. On a node that goes idle between requests, that costs as much as the calls themselves.
//
// A call that the scheduler does not know of delays the garbage collector, so large transfers take the usual way.
const maxRawBytes = readBufferSize

func readSocket(fd uintptr, p []byte) (int, error) {
	if len(p) > maxRawBytes {
		return unix.Read(int(fd), p)
	}
	return transferred(unix.RawSyscall(unix.SYS_READ, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p))))
}

func sendSocket(fd uintptr, p []byte, flags int) (int, error) {
	if len(p) > maxRawBytes {
		return unix.SendmsgN(int(fd), p, nil, nil, flags)
	}
	return transferred(unix.RawSyscall6(unix.SYS_SENDTO, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)),
		uintptr(flags), 0, 0))
}

func transferred(n, _ uintptr, errno unix.Errno) (int, error) {
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
