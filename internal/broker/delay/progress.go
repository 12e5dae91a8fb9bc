package delay

import (
	"encoding/binary"
	"math"

	"github.com/gregorhq/gregor/internal/protocol/record"
)

// progress says which delayed records have been released: those with an offset below p.floor, and those with an offset
// below p.scanned and a key of at most p.released. docs/internals/formats/log.md describes its encoding.
type progress struct {
	floor, scanned int64
	released       key
}

const progressSize = 2 + 4*8

func (p progress) encode() []byte {
	b := make([]byte, 2, progressSize) // version 0
	for _, n := range []int64{p.floor, p.scanned, p.released.due, p.released.offset} {
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	return b
}

// decodeProgress returns the progress stored in a batch of released copies. ok is false if a scheduler cannot have
// written the batch. That is possible because, until timed delivery is enabled for the topic, a client can produce a
// batch with the same attributes.
func decodeProgress(b record.Batch) (p progress, ok bool) {
	r, _, ok := record.Decode(b[record.HeaderSize:])
	if !ok || len(r.Value) < progressSize {
		return p, false
	}
	field := func(i int) int64 { return int64(binary.BigEndian.Uint64(r.Value[2+8*i:])) }
	p = progress{floor: field(0), scanned: field(1), released: key{field(2), field(3)}}
	return p, p.floor <= p.scanned && p.scanned <= b.BaseOffset()
}

// search looks for the last progress record. A log can only be read forward, so the search first reads a range of
// offsets at the end of the log, and then works backward in ranges of increasing length.
type search struct {
	from, next, to int64 // the current range, and the position in it
	found          *progress
}

func newSearch(end int64) *search { return &search{from: end, next: end, to: end} }

// load continues the search. When the search is complete, load starts the scan that counts the pending records.
func (c *Scheduler) load() error {
	s, start := c.search, c.log.LogStart()
	if s.next = max(s.next, start); s.next < s.to {
		return c.searchRange()
	}
	if s.found == nil && s.from > start {
		from := max(s.from-max(2*(s.to-s.from), 1024), start)
		s.from, s.next, s.to = from, from, s.from
		return nil
	}
	if s.found != nil {
		c.progress = *s.found
	}
	c.floor, c.scanned = max(c.floor, start), max(c.scanned, start)
	c.search, c.written = nil, c.log.End() // the progress record may not be committed yet
	c.horizon, c.admits, c.spilled = c.released, lastKey, math.MaxInt64
	c.refill = &refill{next: c.floor, end: c.scanned, after: c.released, counts: true}
	return nil
}

// searchRange reads the next batches of the search's range.
func (c *Scheduler) searchRange() (err error) {
	s := c.search
	s.next, err = c.read(s.next, s.to, record.Batch.Released, func(b record.Batch) bool {
		if p, ok := decodeProgress(b); ok {
			s.found = &p
		}
		return true
	})
	return err
}
