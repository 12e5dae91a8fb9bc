package storage

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// ErrNotInTrash means that a node has no readable copy of an offset in an entry.
var ErrNotInTrash = errors.New("the node has no copy of these records")

// Read appends an entry's batches to a buffer, from the one with the given offset on, until they exceed maxBytes. It also returns
// the offset at which the next read starts. It checks the batches. After damage, the node no longer offers their segment.
func (t *Trash) Read(to []byte, entry string, partition int32, from int64, maxBytes int) (_ []byte, next int64, err error) {
	p, start := t.find(entry, partition, from)
	if p == nil {
		return to, from, ErrNotInTrash
	}
	file, err := p.dir.fs.Open(p.path(entry))
	stop := start
	if err == nil {
		to, stop, err = p.read(to, file, start, from, maxBytes)
		file.Release() // the file was only read
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if err != nil {
		p.damaged = !vfs.IsTooManyFiles(err)
		return nil, from, fmt.Errorf("read %s: %w", p.path(entry), err)
	}
	if stop.position >= p.end {
		return to, p.To, nil
	}
	p.cursor = stop
	return to, stop.base, nil
}

// find returns the piece that has an offset, and where a search for the offset begins. No batch there starts before start.base.
func (t *Trash) find(entry string, partition int32, offset int64) (_ *piece, start batchStart) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entries[entry]
	if e == nil {
		return nil, start
	}
	for _, p := range e.pieces[partition] {
		switch {
		case offset < p.From || offset >= p.To || !p.readable():
		case p.cursor.position > 0 && p.cursor.base <= offset:
			return p, p.cursor
		default:
			return p, batchStart{position: p.start}
		}
	}
	return nil, start
}

func (p *piece) read(to []byte, file vfs.File, at batchStart, from int64, maxBytes int) (_ []byte, stop batchStart, err error) {
	to = slices.Grow(to, int(min(p.end-at.position, int64(maxBytes+maxBytes/4))))
	w := newScanner(file, at.position, p.end)
	defer w.close()
	for limit := len(to) + maxBytes; len(to) < limit; {
		b, err := w.peek()
		if err == io.EOF {
			break
		}
		if err != nil {
			return nil, at, err
		}
		// The CRC does not cover the base offset.
		if b.BaseOffset() < at.base || b.BaseOffset() >= p.To || b.LastOffset() < p.From {
			return nil, at, errCorruptLog
		}
		size, next := b.Size(), b.LastOffset()+1
		if next > from {
			if b, err = w.readBatch(b); err != nil {
				return nil, at, err
			}
			if !isIntact(b) {
				return nil, at, errCorruptLog
			}
			to = append(to, b...)
		}
		w.position += size
		at = batchStart{w.position, next}
	}
	return to, at, nil
}

func isIntact(b record.Batch) bool { return b.CRC() == b.ComputeCRC() }
