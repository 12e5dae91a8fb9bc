package vfs

import (
	"bytes"
	"errors"
)

// Buffer is a read-only File whose content is in memory. A fetch response uses a Buffer when it cannot send records
// straight from a log file, for example because delayed records have been filtered out.
type Buffer struct{ data []byte }

// NewBuffer returns a Buffer that owns data.
func NewBuffer(data []byte) *Buffer { return &Buffer{data} }

// Bytes returns the content. The caller must not change it.
func (b *Buffer) Bytes() []byte { return b.data }

func (b *Buffer) ReadAt(p []byte, offset int64) (int, error) {
	return bytes.NewReader(b.data).ReadAt(p, offset)
}

func (b *Buffer) Name() string                            { return "buffer" }
func (b *Buffer) Size() (int64, error)                    { return int64(len(b.data)), nil }
func (b *Buffer) WriteAt([]byte, int64) (int, error)      { return 0, errors.ErrUnsupported }
func (b *Buffer) WritevAt([][]byte, int64) (int64, error) { return 0, errors.ErrUnsupported }
func (b *Buffer) Truncate(int64) error                    { return errors.ErrUnsupported }
func (b *Buffer) Preallocate(_, _ int64) error            { return errors.ErrUnsupported }
func (b *Buffer) Sync() error                             { return nil }
func (b *Buffer) StartWriteback(_, _ int64)               {}
func (b *Buffer) Retain() bool                            { return true }
func (b *Buffer) Release() error                          { return nil }
func (b *Buffer) Descriptor() (uintptr, bool)             { return 0, false }
func (b *Buffer) ReadDisk([]byte, int64) (int, error)     { return 0, errors.ErrUnsupported }
func (b *Buffer) Evict(_, _ int64)                        {}
func (b *Buffer) DiscardErrors()                          {}
