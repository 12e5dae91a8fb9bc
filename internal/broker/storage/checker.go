package storage

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Positions in a batch's header.
const (
	magicPosition   = 16
	checksummedFrom = 21
)

// checker verifies the batches in a file that may be damaged anywhere, and finds the valid ones after damage. It never
// holds a whole batch in memory, because a damaged length can be as large as the file.
type checker struct {
	w        walker
	next     int64 // the offset after the last valid batch
	limit    int64 // all offsets in the file are below it
	epoch    int32 // of the last valid batch
	maxEpoch int32

	header [record.HeaderSize]byte
}

// verdict is what a checker has found at its position.
type verdict struct {
	// header is nil if there is no batch with a valid checksum. It is valid until the next call. If a field that the
	// checksum does not cover is wrong, and the right value follows from the other batches, header has the right value.
	header record.Batch
	reason string // what is wrong; empty if the batch is intact
}

func newChecker(file vfs.File, position, size, next, limit int64, maxEpoch int32) *checker {
	return &checker{w: newScanner(file, position, size), next: next, limit: limit, maxEpoch: maxEpoch}
}

func (c *checker) close()     { c.w.close() }
func (c *checker) done() bool { return c.w.position >= c.w.size }

// check examines the batch at the current position, and does not advance.
func (c *checker) check() (verdict, error) {
	data, err := c.w.read(record.HeaderSize)
	if err != nil && err != io.EOF {
		return verdict{}, err
	}
	b := record.Batch(c.header[:copy(c.header[:], data)])
	if err == io.EOF || !plausible(b) || c.w.position+b.Size() > c.w.size {
		return c.invalid("not a complete record batch"), nil
	}
	switch crc, err := c.checksum(b.Size()); {
	case err == io.EOF:
		return c.invalid("the file is cut short"), nil
	case err != nil:
		return verdict{}, err
	case crc != b.CRC():
		return c.invalid("checksum mismatch"), nil
	}
	v := verdict{header: b}
	if count := int64(b.LastOffsetDelta()) + 1; b.BaseOffset() != c.next || c.next+count > c.limit {
		following := c.followingOffset(b)
		if b.BaseOffset() < c.next || b.BaseOffset() > c.limit-count || following == c.next+count {
			if v = c.invalid(fmt.Sprintf("wrong base offset %d", b.BaseOffset())); following != c.next+count {
				return v, nil
			}
			b.SetBaseOffset(c.next)
			v.header = b
		}
	}
	if b.LeaderEpoch() < 0 || b.LeaderEpoch() > c.maxEpoch {
		v = verdict{b, c.invalid(fmt.Sprintf("wrong leader epoch %d", b.LeaderEpoch())).reason}
		b.SetLeaderEpoch(c.epoch)
	}
	return v, nil
}

func (c *checker) invalid(reason string) verdict {
	return verdict{reason: fmt.Sprintf("%s at position %d: %s", c.w.file.Name(), c.w.position, reason)}
}

// checksum computes the CRC of the batch at the current position.
func (c *checker) checksum(size int64) (crc uint32, err error) {
	err = c.pieces(checksummedFrom, size, func(piece []byte) error {
		crc = crc32.Update(crc, record.Castagnoli, piece)
		return nil
	})
	return crc, err
}

// pieces visits a range of the file, given relative to the current position.
func (c *checker) pieces(from, to int64, visit func([]byte) error) error {
	start := c.w.position
	defer func() { c.w.position = start }()
	for c.w.position += from; c.w.position < start+to; {
		piece, err := c.w.read(int(min(start+to-c.w.position, walkBufferSize)))
		if err == nil {
			err = visit(piece)
		}
		if err != nil {
			return err
		}
		c.w.position += int64(len(piece))
	}
	return nil
}

// followingOffset returns the base offset of the batch after b, the limit if b is the last batch, or -1.
func (c *checker) followingOffset(b record.Batch) (offset int64) {
	if c.w.position+b.Size() == c.w.size {
		return c.limit
	}
	offset = -1
	_ = c.pieces(b.Size(), b.Size()+record.HeaderSize, func(header []byte) error { // the next check finds any error
		offset = record.Batch(header).BaseOffset()
		return nil
	})
	return offset
}

// accept advances past a batch whose header check has returned.
func (c *checker) accept(header record.Batch) {
	c.next, c.epoch = header.LastOffset()+1, header.LeaderEpoch()
	c.w.skip(header)
}

// skipDamage advances to the next intact batch, and returns its base offset. If there is none, it advances to the end
// and returns the limit.
func (c *checker) skipDamage() (offset int64, err error) {
	start := c.w.position
	// Trust the damaged batch's header if the next batch is where it says. A search could find a batch inside a record.
	if data, err := c.w.read(record.HeaderSize); err == nil && plausible(data) {
		following := record.Batch(data).LastOffset() + 1
		if c.w.position += record.Batch(data).Size(); c.w.position == c.w.size && following == c.limit {
			return c.limit, nil
		}
		if v, err := c.check(); err != nil || v.header != nil && v.header.BaseOffset() == following {
			return following, err
		}
	}
	for c.w.position = start + 1; c.w.position+record.HeaderSize <= c.w.size; c.w.position++ {
		data, err := c.w.read(record.HeaderSize)
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return 0, err
		}
		if b := record.Batch(data); data[magicPosition] != record.Magic || b.BaseOffset() < c.next || b.BaseOffset() >= c.limit {
			continue
		}
		if v, err := c.check(); err != nil {
			return 0, err
		} else if v.reason == "" {
			return v.header.BaseOffset(), nil
		}
	}
	c.w.position = c.w.size
	return c.limit, nil
}

// overwritten reports whether the invalid batch at the start of a log's tail was once written whole, and changed later.
// A crash cannot do that. It only loses writes, which leaves a file that is too short or has zeros in their place.
func overwritten(tail []byte, end int64) bool {
	if len(tail) < record.HeaderSize {
		return false
	}
	b, size := record.Batch(tail), nextBatchIn(tail, end)
	switch complete := plausible(b) && b.Size() <= int64(len(tail)); {
	case complete && b.BaseOffset() == end:
		size = int(b.Size())
	case size < 0 || plausible(b) && b.BaseOffset() == end: // the batch that was found may be inside a record
		return false
	}
	invalid := tail[:size]
	if bytes.Contains(invalid, make([]byte, record.HeaderSize)) || bytes.HasSuffix(invalid, make([]byte, 3)) ||
		bytes.HasPrefix(invalid, make([]byte, magicPosition+1)) || size < record.HeaderSize {
		return false
	}
	// Intact batches end with one or two zeros too, so only the checksum can tell whether these bytes were lost.
	zeros := size - len(bytes.TrimRight(invalid, "\x00"))
	before := crc32.Checksum(invalid[checksummedFrom:size-zeros], record.Castagnoli)
	for guess := range 1 << (8 * zeros) {
		if crc32.Update(before, record.Castagnoli, []byte{byte(guess), byte(guess >> 8)}[:zeros]) == b.CRC() {
			return false
		}
	}
	return true
}
