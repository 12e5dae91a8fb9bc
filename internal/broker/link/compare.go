package link

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// The sides of a comparison.
const (
	source = iota
	local
)

// maxOpenKeys limits the keys that a comparison holds. With more, it takes several passes.
const maxOpenKeys = 500_000

// comparison compares the offsets [from, to) of two logs.
//
// Compacted logs must agree on the records that both have. A value that only one has must have been replaced in the other.
type comparison struct {
	*verdict
	sides     [2]side
	from, to  int64
	compacted bool
	limits    record.Decompression
	ends      func() ([2]int64, error) // where the logs can be read up to now

	mask, share uint32 // the pass takes the keys whose hash has these bits
	open        map[keyHash]lastValue
}

type keyHash [16]byte

// lastValue is a key's last record, which only one side has.
type lastValue struct {
	offset int64
	side   int
}

// side reads one log.
type side struct {
	read      func(from, end int64) ([]record.Batch, storage.AbortedTransactions, error)
	next, end int64
	batches   []record.Batch
	aborted   storage.AbortedTransactions
}

// peek returns the next batch, or nil at the end.
func (s *side) peek() (_ record.Batch, err error) {
	for s.next < s.end {
		if len(s.batches) == 0 {
			if s.batches, s.aborted, err = s.read(s.next, s.end); err != nil || len(s.batches) == 0 {
				s.next = s.end
				return nil, err
			}
		}
		if b := s.batches[0]; b.BaseOffset() >= s.end {
			break
		} else if !b.IsGap() {
			return b, nil
		}
		s.pop()
	}
	return nil, nil
}

// pop moves past the next batch, and reports whether its records are values.
func (s *side) pop() bool {
	b := s.batches[0]
	s.batches, s.next = s.batches[1:], b.LastOffset()+1
	return !s.aborted.Contain(b) && !b.Control()
}

var errManyKeys = errors.New("too many keys for one pass")

func (c *comparison) run() error {
	ends, err := c.ends()
	c.to = min(c.to, ends[source], ends[local])
	for err == nil && c.share <= c.mask {
		if err = c.pass(); err == errManyKeys {
			c.mask, c.share, err = c.mask<<2|3, 0, nil
		} else {
			c.share++
		}
	}
	return err
}

func (c *comparison) pass() error {
	c.open, c.Batches, c.Bytes = map[keyHash]lastValue{}, 0, 0
	for i := range c.sides {
		c.sides[i] = side{read: c.sides[i].read, next: c.from, end: c.to}
	}
	for len(c.open) <= maxOpenKeys {
		theirs, err := c.sides[source].peek()
		own, unread := c.sides[local].peek()
		switch err = cmp.Or(err, unread); {
		case err != nil:
			return err
		case theirs == nil && own == nil:
			return c.settle()
		case theirs != nil && own != nil && theirs.LastOffset() < own.BaseOffset():
			own = nil
		case theirs != nil && own != nil && own.LastOffset() < theirs.BaseOffset():
			theirs = nil
		}
		if err := c.step([2]record.Batch{theirs, own}); err != nil {
			return err
		}
	}
	return errManyKeys
}

// step compares the batches at one offset, of which one may be nil.
func (c *comparison) step(pair [2]record.Batch) error {
	const checked = 16 // the bytes before it are the offset, the length and the leader epoch
	theirs, own := pair[source], pair[local]
	both := theirs != nil && own != nil
	same := both && bytes.Equal(theirs[checked:], own[checked:])
	switch {
	case both && (!sameOrigin(theirs, own, c.compacted) || !same && !c.compacted):
		return differs("the batches at offset %d differ", own.BaseOffset())
	case !c.compacted && own == nil:
		return differs("the copy lacks the batch at offset %d", theirs.BaseOffset())
	case !c.compacted && theirs == nil:
		return differs("the source lacks the batch at offset %d", own.BaseOffset())
	case both:
		c.Batches, c.Bytes = c.Batches+1, c.Bytes+int64(len(own))
	}
	records, visible := map[int64][2]digest{}, [2]bool{}
	for i, b := range pair {
		if b == nil {
			continue
		}
		if visible[i] = c.sides[i].pop(); !same || len(c.open) > 0 {
			if err := b.Records(c.limits, func(r record.Record) error {
				found := records[r.Offset]
				found[i] = digestOf(r, visible[i])
				records[r.Offset] = found
				return nil
			}); err != nil {
				return err
			}
		}
	}
	if both && c.compacted && theirs.Count() > 0 && own.Count() > 0 && visible[source] != visible[local] {
		return differs("the transaction at offset %d has ended differently", own.BaseOffset())
	}
	return c.merge(records)
}

// digest stands for a record.
type digest struct {
	key                        keyHash
	content                    [sha256.Size]byte
	exists, visible, tombstone bool
}

func digestOf(r record.Record, visible bool) digest {
	key, value := sha256.Sum256(r.Key), sha256.Sum256(r.Value)
	content := sha256.Sum256(append(binary.AppendVarint(value[:], r.Timestamp), r.EncodedHeaders()...))
	return digest{keyHash(key[:]), content, true, visible && r.Key != nil, r.Value == nil}
}

func (c *comparison) merge(records map[int64][2]digest) error {
	for _, offset := range slices.Sorted(maps.Keys(records)) {
		pair := records[offset]
		theirs, own := pair[source], pair[local]
		both := theirs.exists && own.exists
		if theirs.visible = own.visible; both && theirs != own {
			return differs("the records at offset %d differ", offset)
		}
		for i, d := range pair {
			switch last, open := c.open[d.key]; {
			case !d.visible || offset < c.from || binary.BigEndian.Uint32(d.key[:])&c.mask != c.share:
			case both || d.tombstone && (!open || last.side == i):
				delete(c.open, d.key)
			case !d.tombstone:
				c.open[d.key] = lastValue{offset, i}
			}
		}
	}
	return nil
}

// settle looks beyond the compared offsets for the records that have replaced those that only one side has.
func (c *comparison) settle() error {
	ends, err := c.ends()
	for i := range c.sides {
		s := &c.sides[i]
		s.end = ends[i]
		for err == nil && len(c.open) > 0 {
			var b record.Batch
			if b, err = s.peek(); b == nil {
				break
			} else if s.pop() {
				err = b.Records(c.limits, func(r record.Record) error {
					if key := digestOf(r, true).key; c.open[key].side != i {
						delete(c.open, key)
					}
					return nil
				})
			}
		}
	}
	if err != nil || len(c.open) == 0 {
		return err
	}
	first := slices.MinFunc(slices.Collect(maps.Values(c.open)), func(a, b lastValue) int { return cmp.Compare(a.offset, b.offset) })
	return differs("the last values of %s differ; only the %s has the one at offset %d", diagnose.Count(len(c.open), "key"), [2]string{"source", "copy"}[first.side], first.offset)
}
