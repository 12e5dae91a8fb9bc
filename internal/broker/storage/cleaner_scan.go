package storage

// This file reads a log for compaction.

import (
	"errors"
	"fmt"

	"github.com/gregorhq/gregor/internal/protocol/record"
)

var errMapFull = errors.New("the offset map is full")

// readKeys fills the map from the dirty part, which begins at an offset. It stops when the map is full.
func (c *compaction) readKeys(from int64) error {
	err := c.scan(from, c.sealedEnd, func(b record.Batch) error {
		c.noteProducer(b)
		if b.Control() || c.isAborted(b) {
			return nil
		}
		first := c.keys.count == 0
		err := b.Records(c.rewriter.timestamps.decompression(), func(r record.Record) error {
			if r.Key == nil || r.Offset < from || c.keys.put(r.Key, r.Offset) {
				return nil
			}
			c.end = b.BaseOffset()
			if first || c.end <= from { // this batch alone fills the map, and takes several runs
				c.end = r.Offset
			}
			return errMapFull
		})
		if undecodable(err) {
			return nil // writeRetained keeps the whole batch
		}
		return err
	})
	if errors.Is(err, errMapFull) {
		c.stats.MapFull = true
		return nil
	}
	return err
}

// lastOfKind returns c.lastMarker for a marker, and c.last for a batch of records.
func (c *compaction) lastOfKind(b record.Batch) map[int64]int64 {
	if b.Control() {
		return c.lastMarker
	}
	return c.last
}

func (c *compaction) noteProducer(b record.Batch) {
	if id, last := b.Producer().ID, c.lastOfKind(b); id >= 0 {
		last[id] = max(last[id], b.LastOffset())
	}
}

// isLastOfLiveProducer reports whether a batch's producer has not expired, and has no later batch of that kind below
// c.end. The dirty part usually answers that. Only if it does not, the rest of the clean part is read, once in a run.
func (c *compaction) isLastOfLiveProducer(b record.Batch) (bool, error) {
	id, last := b.Producer().ID, c.lastOfKind(b)
	expired := c.nowMs-b.MaxTimestamp() >= c.options.ProducerExpirationMs
	if id < 0 || expired || last[id] > b.LastOffset() {
		return false, nil
	}
	if next, at := b.LastOffset()+1, c.at; next < c.notedFrom {
		if err := c.scan(next, c.notedFrom, func(later record.Batch) error {
			c.noteProducer(later)
			return nil
		}); err != nil {
			return false, err
		}
		c.notedFrom, c.at = next, at
	}
	return last[id] <= b.LastOffset(), nil
}

// segmentsFrom returns the log's current segments, from the one with an offset on. The last begins at c.sealedEnd or later.
func (c *compaction) segmentsFrom(offset int64) ([]*segment, error) {
	list := c.log.list()
	if c.interrupted() || list[len(list)-1].base < c.sealedEnd {
		return nil, errInterrupted
	}
	return list[findSegment(list, offset):], nil
}

// scan calls visit for each batch from an offset on, in the segments that begin below another.
func (c *compaction) scan(from, to int64, visit func(record.Batch) error) error {
	for {
		list, err := c.segmentsFrom(from)
		if err != nil || list[0].base >= to {
			return err
		}
		switch err := c.eachBatch(list[0], list[0].bytesBelow(from), visit); {
		case err == nil:
			from = list[1].base
		case !errors.Is(err, errRetired) || c.rewriter.inLog(list[:1]):
			return err
		}
	}
}

// bytesBelow returns the size of the batches that end below an offset, or 0 if the segment cannot be read.
func (s *segment) bytesBelow(offset int64) int64 {
	if offset <= s.base {
		return 0
	}
	file, err := s.acquire()
	if err != nil {
		return 0
	}
	defer file.Release()
	start, _ := s.findBatch(file, offset, s.size.Load())
	return start.position
}

// eachBatch calls visit for each batch of a segment from a position on, and pauses regularly.
func (c *compaction) eachBatch(s *segment, from int64, visit func(record.Batch) error) error {
	c.at = s
	file, err := s.acquire()
	if err != nil {
		return err
	}
	defer file.Release()
	w := newScanner(file, from, s.size.Load())
	defer w.close()
	err = w.each(func(position int64, b record.Batch) error {
		if b.CRC() != b.ComputeCRC() { // rewriting the batch would give the wrong bytes a valid checksum
			reason := fmt.Sprintf("%s at position %d: checksum mismatch", file.Name(), position)
			c.rewriter.flaws.set(s, flawFrom(max(b.BaseOffset(), s.base), min(b.LastOffset()+1, c.log.endOf(s)), position, reason))
			return errCorruptLog
		}
		if c.piece.bytes += int64(len(b)); c.piece.bytes >= compactionPiece {
			if err := c.pause(); err != nil {
				return err
			}
		}
		return visit(b)
	})
	return s.explain(err)
}
