package vfs

import (
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// ReadDisk sets O_DIRECT for the time of the call, so it needs neither a second descriptor nor the file's current name.
func (f *osFile) ReadDisk(p []byte, offset int64) (int, error) {
	flags, err := unix.FcntlInt(uintptr(f.fd), unix.F_GETFL, 0)
	if err != nil || f.ignoresDirect() {
		return 0, errors.ErrUnsupported
	}
	if _, err := unix.FcntlInt(uintptr(f.fd), unix.F_SETFL, flags|unix.O_DIRECT); err != nil {
		return 0, errors.ErrUnsupported
	}
	n, err := f.readBlocks(p, offset)
	if _, err := unix.FcntlInt(uintptr(f.fd), unix.F_SETFL, flags); err != nil {
		return 0, &os.PathError{Op: "fcntl", Path: f.name, Err: err}
	}
	return n, err
}

// ignoresDirect reports whether the file system would accept O_DIRECT but use the cache, as ext4 does for encrypted files.
func (f *osFile) ignoresDirect() bool {
	var info unix.Statx_t
	err := unix.Statx(f.fd, "", unix.AT_EMPTY_PATH, unix.STATX_DIOALIGN, &info)
	return err == nil && info.Mask&unix.STATX_DIOALIGN != 0 && info.Dio_offset_align == 0
}

// readBlocks is like ReadAt, but reads whole blocks into aligned memory.
func (f *osFile) readBlocks(p []byte, offset int64) (n int, err error) {
	chunk := chunks.Get().(*[settleChunk]byte)
	defer chunks.Put(chunk)
	buffer := Aligned(chunk[:])
	for n < len(p) {
		at := offset + int64(n)
		skip := int(at % DirectBlock)
		blocks := min(skip+len(p)-n+DirectBlock-1, len(buffer)) / DirectBlock
		read, err := unix.Pread(f.fd, buffer[:blocks*DirectBlock], at-int64(skip))
		switch {
		case err == unix.EINTR:
			continue
		case err == unix.EINVAL: // the disk has larger blocks
			return 0, errors.ErrUnsupported
		case err != nil:
			return n, &os.PathError{Op: "read", Path: f.name, Err: err}
		case read <= skip:
			return n, io.EOF
		}
		n += copy(p[n:], buffer[skip:read])
	}
	return n, nil
}

func (f *osFile) Evict(offset, length int64) {
	_ = unix.Fadvise(f.fd, offset, length, unix.FADV_DONTNEED)
}

// DiscardErrors waits for the writes in progress, which takes their errors as a sync would.
func (f *osFile) DiscardErrors() {
	_ = unix.SyncFileRange(f.fd, 0, 0, unix.SYNC_FILE_RANGE_WAIT_BEFORE)
}
