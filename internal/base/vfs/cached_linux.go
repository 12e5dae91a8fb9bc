package vfs

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// readCached reads from the page cache. Some file systems refuse RWF_NOWAIT. Unlike unix.Preadv2, it does not allocate.
func (f *osFile) readCached(p []byte, offset int64) bool {
	vector := unix.Iovec{Base: unsafe.SliceData(p)}
	vector.SetLen(len(p))
	low, high := splitOffset(offset)
	n, _, errno := unix.Syscall6(unix.SYS_PREADV2, uintptr(f.fd), uintptr(unsafe.Pointer(&vector)), 1, low, high, unix.RWF_NOWAIT)
	return errno == 0 && int(n) == len(p)
}
