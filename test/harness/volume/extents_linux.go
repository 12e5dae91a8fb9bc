package volume

import (
	"fmt"
	"math/rand/v2"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	fiemapRequest = 0xC020660B // FS_IOC_FIEMAP
	fiemapSync    = 1
)

// fiemap is struct fiemap from linux/fiemap.h, with one extent.
type fiemap struct {
	start, length                   uint64
	flags, mapped, count, reserved  uint32
	logical, physical, extentLength uint64
	_                               [2]uint64
	extentFlags                     uint32
	_                               [3]uint32
}

// randomDeviceOffset picks a random byte of a file and returns its offset on the device. It returns -1 for an empty
// file or a hole.
func randomDeviceOffset(path string, random *rand.Rand) (int64, error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	if info.Size() == 0 {
		return -1, nil
	}
	offset := random.Int64N(info.Size())
	m := fiemap{start: uint64(offset), length: 1, flags: fiemapSync, count: 1}
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), fiemapRequest, uintptr(unsafe.Pointer(&m))); errno != 0 {
		return 0, fmt.Errorf("find the extents of %s: %w", path, errno)
	}
	if m.mapped == 0 {
		return -1, nil
	}
	return int64(m.physical) + offset - int64(m.logical), nil
}
