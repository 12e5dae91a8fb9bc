//go:build !linux

package vfs

import (
	"bufio"
	"errors"
	"io"
	"os"
	"sync"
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
func writeData(File) error                    { return nil }
func startWriteback(*osFile, int64, int64)    {}
func (f *osFile) writesInPlace() bool         { return false }
func makeSubvolume(string) error              { return errors.ErrUnsupported }

func writev(f *osFile, buffers [][]byte, offset int64) (int64, error) {
	return writevPlain(f.f, buffers, offset)
}

// gatherer copies buffers together on their way to a file.
type gatherer struct {
	*bufio.Writer
	file io.OffsetWriter
}

var gatherers = sync.Pool{New: func() any { return &gatherer{Writer: bufio.NewWriterSize(nil, 256<<10)} }}

// writevPlain emulates a vectored write without allocating. It coalesces small buffers to save system calls.
func writevPlain(w io.WriterAt, buffers [][]byte, offset int64) (int64, error) {
	g := gatherers.Get().(*gatherer)
	defer gatherers.Put(g)
	g.file = *io.NewOffsetWriter(w, offset)
	g.Reset(&g.file)
	for _, b := range buffers {
		_, _ = g.Write(b) // Flush returns the error too
	}
	err := g.Flush()
	written, _ := g.file.Seek(0, io.SeekCurrent)
	return written, err
}

func (f *osFile) writeDirect([]byte, int64) (done bool, err error) { return false, nil }
func (f *osFile) closeDirect()                                     {}

func (f *osFile) ReadDisk([]byte, int64) (int, error) { return 0, errors.ErrUnsupported }
func (f *osFile) Evict(_, _ int64)                    {}
func (f *osFile) DiscardErrors()                      {}
