//go:build linux

package vfs

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

const maxVector = 1024 // IOV_MAX

var syncFilesystem = func(fd int) error { return retryOnInterrupt(func() error { return unix.Syncfs(fd) }) }

// retryOnInterrupt retries a system call for as long as it is interrupted by a signal.
func retryOnInterrupt(call func() error) error {
	for {
		if err := call(); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

func syncDirectory(f *os.File) error { return f.Sync() }

func syncData(f *osFile) error {
	for {
		err := unix.Fdatasync(f.fd)
		if err == unix.EINTR {
			continue
		}
		if err != nil {
			return &os.PathError{Op: "fdatasync", Path: f.name, Err: err}
		}
		return nil
	}
}

func preallocate(f *osFile, offset, length int64) error {
	for {
		err := unix.Fallocate(f.fd, unix.FALLOC_FL_KEEP_SIZE, offset, length)
		if err == unix.EINTR {
			continue
		}
		if err != nil {
			return &os.PathError{Op: "fallocate", Path: f.name, Err: err}
		}
		return nil
	}
}

func startWriteback(f *osFile, offset, length int64) {
	// Any write error is reported by the next sync.
	_ = unix.SyncFileRange(f.fd, offset, length, unix.SYNC_FILE_RANGE_WRITE)
}

// writeData writes a file's changed pages and waits for that, if its file system gains by it.
func writeData(file File) error {
	f, ok := file.(*osFile)
	if !ok || !f.writesInPlace() {
		return nil
	}
	if unavailable := unix.SyncFileRange(f.fd, 0, 0, 0) != nil; unavailable { // without flags, the call does nothing
		return nil
	}
	return f.syncs.do(func() error {
		err := retryOnInterrupt(func() error { return unix.SyncFileRange(f.fd, 0, 0, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT) })
		if err != nil {
			return &os.PathError{Op: "sync_file_range", Path: f.name, Err: err}
		}
		return nil
	})
}

// vectors holds the iovec arrays for pwritev. unix.Pwritev would allocate one for each call with more than 8 buffers.
var vectors = sync.Pool{New: func() any { return new([maxVector]unix.Iovec) }}

func writev(f *osFile, buffers [][]byte, offset int64) (int64, error) {
	if len(buffers) == 1 {
		n, err := f.f.WriteAt(buffers[0], offset)
		return int64(n), err
	}
	iovecs := vectors.Get().(*[maxVector]unix.Iovec)
	defer func() {
		clear(iovecs[:])
		vectors.Put(iovecs)
	}()
	var written int64
	for len(buffers) > 0 {
		count := 0
		for _, b := range buffers {
			if count == maxVector {
				break
			}
			if len(b) > 0 {
				iovecs[count].Base = &b[0]
				iovecs[count].SetLen(len(b))
			} else {
				iovecs[count] = unix.Iovec{}
			}
			count++
		}
		n, err := pwritev(f.fd, iovecs[:count], offset+written)
		if err == unix.EINTR {
			continue
		}
		if err != nil {
			return written, &os.PathError{Op: "pwritev", Path: f.name, Err: err}
		}
		written += int64(n)
		rest := n
		for len(buffers) > 0 && rest >= len(buffers[0]) {
			rest -= len(buffers[0])
			buffers = buffers[1:]
		}
		if rest > 0 {
			buffers[0] = buffers[0][rest:]
		}
		if n == 0 && len(buffers) > 0 {
			return written, &os.PathError{Op: "pwritev", Path: f.name, Err: io.ErrShortWrite}
		}
	}
	return written, nil
}

func usage(dir string) (total, free int64, err error) {
	var s unix.Statfs_t
	if err := retryOnInterrupt(func() error { return unix.Statfs(dir, &s) }); err != nil {
		return 0, 0, fmt.Errorf("get disk usage of %s: %w", dir, err)
	}
	total, free = sizesOf(&s)
	return total, free, nil
}

// minFreeInodes is enough for the files of a few new segments.
const minFreeInodes = 16

// sizesOf returns a file system's sizes in bytes. Linux counts blocks in Frsize. Bsize is only the preferred size of a
// transfer, which is 256 times as large on virtiofs.
//
// A file system without inodes has no free space, because no log can begin a segment there. Only the local ones count them reliably.
func sizesOf(s *unix.Statfs_t) (total, free int64) {
	block := int64(cmp.Or(s.Frsize, s.Bsize))
	total, free = int64(s.Blocks)*block, int64(s.Bavail)*block
	countsInodes := s.Files > 0 && slices.Contains([]Type{Ext4, XFS, Tmpfs}, types[uint32(s.Type)])
	if countsInodes && s.Ffree < minFreeInodes {
		free = 0
	}
	return total, free
}

// isSparse reports whether the file system has allocated less than half of the file's size.
func isSparse(file File) bool {
	const statBlock = 512
	var info unix.Stat_t
	fd, ok := file.Descriptor()
	return ok && unix.Fstat(int(fd), &info) == nil && info.Blocks*statBlock < info.Size/2
}

// onlyDescriptor reports whether the file has no links left and f is its only open descriptor.
func onlyDescriptor(f *os.File) bool {
	var info unix.Stat_t
	if unix.Fstat(int(f.Fd()), &info) != nil || info.Nlink > 0 {
		return false
	}
	// Linux refuses a write lease while another descriptor is open.
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		return false
	}
	_, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_UNLCK)
	return err == nil
}

// writeDirect writes through a descriptor that bypasses the page cache. done is false if the file system does not
// support that, or not for this write.
func (f *osFile) writeDirect(p []byte, offset int64) (done bool, err error) {
	d := &f.direct
	d.open.Do(func() {
		fd, err := unix.Open(f.name, unix.O_WRONLY|unix.O_DIRECT|unix.O_CLOEXEC, 0)
		if d.fd, d.ok = fd, err == nil; d.ok {
			f.fs.files.opened(1)
		}
	})
	if !d.ok {
		return false, nil
	}
	n, err := unix.Pwrite(d.fd, p, offset)
	if err == nil || err == unix.EINVAL || err == unix.EINTR {
		return n == len(p), nil
	}
	return true, &os.PathError{Op: "write", Path: f.name, Err: err}
}

func (f *osFile) closeDirect() {
	if f.direct.ok {
		_ = unix.Close(f.direct.fd) // nothing is buffered
		f.fs.files.opened(-1)
	}
}
