package delay

import (
	"hash/crc32"
	"math"
	"slices"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// scanBytes is how many bytes of a log the scheduler reads in one step of a scan.
const scanBytes = 512 << 10

// read reads about scanBytes of the log, starting at the offset "from", and calls visit for each batch that starts
// below the offset "to". It returns the offset at which to continue. It skips the batches of aborted transactions, and
// the batches for whose header wanted returns false. If visit returns false, read stops.
func (c *Scheduler) read(from, to int64, wanted, visit func(record.Batch) bool) (next int64, err error) {
	found, all, err := c.log.ReadCommitted(from, scanBytes, math.MaxInt64, true)
	if err != nil || found.File == nil {
		return to, err
	}
	defer found.Release()
	aborted, damaged := storage.AbortedTransactions(all), false
	next = from
	err = found.Headers(func(position int64, header record.Batch) bool {
		if header.BaseOffset() >= to {
			next = to
			return false
		}
		if !aborted.Contain(header) && wanted(header) {
			s := c.service
			b := record.Batch(slices.Grow(s.buffer[:0], int(header.Size()))[:header.Size()])
			if cap(b) <= 4*scanBytes {
				s.buffer = b
			}
			damaged = readFull(found, b, position-found.Position) != nil || b.CRC() != b.ComputeCRC()
			if damaged || !visit(b) {
				return false
			}
		}
		next = min(header.LastOffset()+1, to)
		c.bytesRead += int(header.Size())
		return true
	})
	if err != nil || damaged {
		return from, unreadable(c.log, next)
	}
	return next, nil
}

// readDelayed is like read, but visits the delayed records. If visit returns false, readDelayed returns that record's
// offset.
func (c *Scheduler) readDelayed(from, to int64, visit func(entry, record.Record) bool) (next int64, err error) {
	stop := int64(-1)
	produced := func(header record.Batch) bool { return header.Timed() && !header.Released() }
	next, err = c.read(from, to, produced, func(b record.Batch) bool {
		// The error can be ignored: a batch can be malformed only if it was written before timed delivery was enabled
		// for the topic, and such a batch has no delayed records.
		_ = b.Encoded(func(r record.Record, position int, encoded []byte) bool {
			due := r.Times().DeliverAt
			if due == 0 || r.Offset < from || r.Offset >= to {
				return true
			}
			e := entry{key{due, r.Offset}, uint32(position), uint32(len(encoded)),
				crc32.Checksum(encoded, record.Castagnoli)}
			if !visit(e, r) {
				stop = r.Offset
			}
			return stop < 0
		})
		return stop < 0
	})
	if stop >= 0 {
		next = stop
	}
	return next, err
}

// scan reads new records, and reports whether there are more. It stops at the first open transaction, because that
// transaction may still be aborted.
func (c *Scheduler) scan(now int64) (more bool, err error) {
	end := c.partition.LastStableOffset()
	if c.blocked = 0; c.scanned >= end {
		return false, nil
	}
	c.bytesRead = 0
	c.scanned, err = c.readDelayed(c.scanned, end, func(e entry, r record.Record) bool {
		switch {
		case e.after(c.released):
			c.pending++
			c.add(e)
		case e.due > now: // the clock is behind that of the previous leader, or has been set back
			c.blocked = e.due
			return false
		case c.out.Size() >= maxBatchBytes:
			return false
		case !r.Times().Expired(now):
			c.out.Add(r)
		}
		return true
	})
	c.unsaved += c.bytesRead
	return c.scanned < end && c.blocked == 0, err
}

// refill is a scan for the pending records that are missing from the queue.
type refill struct {
	next, end int64
	after     key  // the records up to this key are already in the queue, or have been released
	counts    bool // this is the first scan, which also counts the pending records
}

func (c *Scheduler) needsRefill() bool {
	return c.refill == nil && c.horizon != lastKey && len(c.queue) <= c.low
}

// scanAgain starts or continues a refill, and reports whether the refill needs more steps.
func (c *Scheduler) scanAgain() (more bool, err error) {
	if c.needsRefill() {
		c.refill = &refill{next: c.spilled, end: c.scanned, after: c.horizon}
		c.admits, c.spilled = lastKey, math.MaxInt64
	}
	r := c.refill
	if r == nil {
		return false, nil
	}
	if r.next < r.end {
		r.next, err = c.readDelayed(r.next, r.end, func(e entry, _ record.Record) bool {
			if e.after(r.after) {
				if r.counts {
					c.pending++
				}
				c.add(e)
			}
			return true
		})
	}
	if r.next >= r.end && err == nil {
		c.refill, c.horizon, c.low = nil, c.admits, len(c.queue)/2
	}
	return c.refill != nil, err
}
