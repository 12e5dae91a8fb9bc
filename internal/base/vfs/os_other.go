//go:build !linux

package vfs

import (
	"errors"
	"io"
	"os"
)

// syncFilesystem is nil because syncfs exists only on Linux.
var syncFilesystem func(fd int) error

// syncData calls File.Sync. On macOS that is F_FULLFSYNC, the only sync that also flushes the disk's cache.
func syncData(f *osFile) error { return f.f.Sync() }

// onlyDescriptor returns false, because it cannot tell whether another descriptor is open.
func onlyDescriptor(*os.File) bool { return false }

// isSparse returns false, because files are never extended without a write here.
func isSparse(File) bool { return false }

func preallocate(*osFile, int64, int64) error { return errors.ErrUnsupported }
func startWriteback(*osFile, int64, int64)    {}

func writev(f *osFile, buffers [][]byte, offset int64) (int64, error) {
	return writevPlain(f.f, buffers, offset)
}

// writevPlain emulates a vectored write. It coalesces small buffers to save system calls.
func writevPlain(w io.WriterAt, buffers [][]byte, offset int64) (int64, error) {
	var written int64
	var gathered []byte
	flush := func() error {
		n, err := w.WriteAt(gathered, offset+written)
		written += int64(n)
		gathered = gathered[:0]
		return err
	}
	for _, b := range buffers {
		if len(gathered)+len(b) > 1<<20 && len(gathered) > 0 {
			if err := flush(); err != nil {
				return written, err
			}
		}
		gathered = append(gathered, b...)
	}
	var err error
	if len(gathered) > 0 {
		err = flush()
	}
	return written, err
}

func (f *osFile) writeDirect([]byte, int64) (done bool, err error) { return false, nil }
func (f *osFile) closeDirect()                                     {}

func (f *osFile) ReadDisk([]byte, int64) (int, error) { return 0, errors.ErrUnsupported }
func (f *osFile) Evict(_, _ int64)                    {}
func (f *osFile) DiscardErrors()                      {}
