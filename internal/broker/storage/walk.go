package storage

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

var errCorruptLog = errors.New("invalid record batch")

const (
	walkBufferSize = 16 << 10  // how many bytes lookups read at a time
	scanBufferSize = 256 << 10 // how many bytes recovery and compaction read at a time
)

// The pools hold *[]byte of walkBufferSize and scanBufferSize bytes.
var (
	walkBuffers = sync.Pool{New: func() any { b := make([]byte, walkBufferSize); return &b }}
	scanBuffers = sync.Pool{New: func() any { b := make([]byte, scanBufferSize); return &b }}
)

// walker iterates over the batches in a file. It reads ahead, and returns only headers unless readBatch is called.
type walker struct {
	file     vfs.File
	position int64 // position of the next batch
	size     int64 // where the walker stops

	buffer []byte
	start  int64 // position of buffer[0] in the file
	filled int   // valid bytes in the buffer
	pool   *sync.Pool
	pooled *[]byte
}

func newWalker(file vfs.File, position, size int64) walker {
	return walkWith(&walkBuffers, file, position, size)
}

func newScanner(file vfs.File, position, size int64) walker {
	return walkWith(&scanBuffers, file, position, size)
}

func walkWith(pool *sync.Pool, file vfs.File, position, size int64) walker {
	pooled := pool.Get().(*[]byte)
	return walker{file: file, position: position, size: size, buffer: *pooled, start: position, pool: pool, pooled: pooled}
}

func (w *walker) close() {
	if w.pooled != nil {
		w.pool.Put(w.pooled)
		w.pooled, w.buffer = nil, nil
	}
}

// read returns the next n bytes without advancing. It returns io.EOF if fewer than n bytes remain.
func (w *walker) read(n int) ([]byte, error) {
	if at := w.position - w.start; at >= 0 && at+int64(n) <= int64(w.filled) {
		return w.buffer[at : at+int64(n)], nil
	}
	if n > len(w.buffer) {
		w.close() // returns the buffer to its pool; the larger buffer is not pooled
		w.buffer = make([]byte, n+walkBufferSize)
	}
	w.start, w.filled = w.position, 0
	want := min(int64(len(w.buffer)), w.size-w.position)
	if want < int64(n) {
		return nil, io.EOF
	}
	got, err := w.file.ReadAt(w.buffer[:want], w.position)
	w.filled = got
	if got >= n {
		return w.buffer[:n], nil
	}
	if err == nil {
		err = io.EOF
	}
	return nil, err
}

// peek returns the header of the next batch. The result is valid until the walker's next read. Control batches are
// small, so peek returns them in full. It returns io.EOF at the end, and errCorruptLog if the next bytes cannot be a
// batch.
func (w *walker) peek() (record.Batch, error) {
	if w.position >= w.size {
		return nil, io.EOF
	}
	header, err := w.read(record.HeaderSize)
	if err == io.EOF {
		return nil, fmt.Errorf("%s at %d: %w", w.file.Name(), w.position, errCorruptLog)
	}
	if err != nil {
		return nil, err
	}
	b := record.Batch(header)
	if !plausible(b) || w.position+b.Size() > w.size {
		return nil, fmt.Errorf("%s at %d: %w", w.file.Name(), w.position, errCorruptLog)
	}
	if b.Control() && b.Size() <= walkBufferSize {
		return w.readBatch(b)
	}
	return b, nil
}

// readBatch returns the whole batch whose header peek has just returned.
func (w *walker) readBatch(header record.Batch) (record.Batch, error) {
	b, err := w.read(int(header.Size()))
	if err == io.EOF {
		return nil, fmt.Errorf("%s at %d: %w", w.file.Name(), w.position, errCorruptLog)
	}
	return b, err
}

// skip advances to the next batch.
func (w *walker) skip(b record.Batch) { w.position += b.Size() }

// plausible reports whether b looks like a valid batch header. It checks only the header's own fields.
func plausible(b record.Batch) bool {
	return b.Magic() == record.Magic && b.Size() >= record.HeaderSize && b.LastOffsetDelta() >= 0 &&
		b.BaseOffset() >= 0 && b.Count() >= 0
}

// each calls visit for every batch, with its position.
func (w *walker) each(visit func(position int64, b record.Batch) error) error {
	for {
		header, err := w.peek()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		b, err := w.readBatch(header)
		if err != nil {
			return err
		}
		if err := visit(w.position, b); err != nil {
			return err
		}
		w.skip(b)
	}
}
