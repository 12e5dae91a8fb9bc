package tier

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// readAhead is how many chunks are downloaded before a reader needs them.
const readAhead = 12

// ErrGap is the error for offsets that neither tier has. Clients try again, because an adoption can bring the records back,
// and because a follower can see its log's start move before it sees the object.
var ErrGap = kafka.Errorf(kafka.KafkaStorageError, "records are missing between the bucket and the local log")

// View is the part of a partition that is read from the bucket: the offsets [Start, End). Its methods return ErrPending
// until the cache has what they need.
type View struct {
	Cache      *Cache
	Image      *metadata.Image
	Partition  metadata.PartitionID
	Start, End int64
	Reader     Waker
}

// piece is a chunk, and the offsets [from, to) for which the view uses it.
type piece struct {
	chunk
	object   metadata.Object
	from, to int64
	whole    bool // it has no other offsets
}

// pieces visits the chunks from an offset on that have a timestamp of at least ms, until visit returns false or an error.
// It returns ErrGap instead of passing offsets that no object has, unless the next object is older than ms.
func (v View) pieces(from, ms int64, reader Waker, visit func(piece) (more bool, err error)) (err error) {
	more, reached := true, from
	v.Image.Objects(v.Partition, from, func(o metadata.Object) bool {
		afterGap := o.Base > reached && mayReach(o, o.MaxTime, ms)
		if o.Base >= v.End || afterGap {
			return false
		}
		reached = o.End
		if !mayReach(o, o.MaxTime, ms) {
			return true
		}
		var index []byte
		index, err = v.Cache.get(v.Partition, o, o.Size-o.IndexSize, o.IndexSize, reader)
		for at, end := max(from, o.Base), min(o.End, v.End); at < end && more && err == nil; {
			c, ok := chunkAt(index, at)
			if !ok {
				break
			}
			if mayReach(o, c.MaxTime, ms) {
				more, err = visit(piece{c, o, at, min(c.End, end), at > from && c.End <= end})
			}
			at = c.End
		}
		return more && err == nil
	})
	if more && err == nil && reached < v.End {
		return ErrGap
	}
	return err
}

func (v View) load(p piece, reader Waker) ([]byte, error) {
	return v.Cache.get(v.Partition, p.object, p.Position, p.Size, reader)
}

// Read is like storage.Log.ReadCommitted. If no batch is left before v.End, the range is empty and its NextOffset is v.End.
func (v View) Read(from int64, maxBytes int, atLeastOne bool) (r storage.Range, aborted []storage.AbortedTransaction, err error) {
	r = storage.Range{FirstOffset: from, NextOffset: v.End}
	err = v.pieces(from, math.MinInt64, v.Reader, func(p piece) (bool, error) {
		data, err := v.load(p, v.Reader)
		if err != nil {
			return false, err
		}
		found := p.slice(data[:p.Batches], maxBytes, atLeastOne, &r)
		if r.File != nil {
			aborted = p.abortedIn(data, r)
			v.readAhead(p.to)
		}
		return !found, nil
	})
	return r, aborted, err
}

// slice sets r to those of the piece's batches that fit, and reports whether it has any, fitting or not.
func (p piece) slice(batches []byte, maxBytes int, atLeastOne bool, r *storage.Range) (found bool) {
	for position := 0; position < len(batches); {
		b := record.Batch(batches[position:])
		size := int(b.Size())
		if b.BaseOffset() >= p.to {
			break
		}
		if b.LastOffset() >= p.from {
			if !found {
				found, r.NextOffset = true, r.FirstOffset
			}
			if r.Size+size > maxBytes && (r.Size > 0 || !atLeastOne) {
				break
			}
			if r.Size == 0 {
				r.File, r.Position, r.FirstOffset = vfs.NewBuffer(batches), int64(position), b.BaseOffset()
			}
			r.Size, r.NextOffset = r.Size+size, b.LastOffset()+1
		}
		position += size
	}
	if r.File != nil && r.Size < len(batches)/2 { // a small response must not keep the whole chunk in memory
		r.File, r.Position = vfs.NewBuffer(slices.Clone(batches[r.Position:][:r.Size])), 0
	}
	return found
}

// abortedIn returns the chunk's aborted transactions that overlap a range. One that has ended before it must be left out:
// the consumer would not see its marker, and so would skip the producer's next transaction.
func (p piece) abortedIn(data []byte, r storage.Range) []storage.AbortedTransaction {
	all := make(storage.AbortedTransactions, (len(data)-int(p.Batches))/abortedEntrySize)
	if len(all) == 0 {
		return nil
	}
	_, _ = binary.Decode(data[p.Batches:], binary.BigEndian, []storage.AbortedTransaction(all)) // the sizes match
	_ = record.Split(data[:p.Batches], func(b record.Batch) error {
		if b.Control() && b.BaseOffset() < r.FirstOffset {
			all.Contain(b)
		}
		return nil
	})
	return slices.DeleteFunc(all, func(t storage.AbortedTransaction) bool { return t.FirstOffset >= r.NextOffset })
}

func (v View) readAhead(from int64) {
	left := readAhead
	_ = v.pieces(from, math.MinInt64, nil, func(p piece) (bool, error) { // a reader gets the error when it arrives there
		_, err := v.load(p, nil)
		left--
		return left > 0 && err != errNoRoom, nil
	})
}

// OffsetForTimestamp is like that of the log, which it uses only to decode batches.
func (v View) OffsetForTimestamp(log *storage.Log, ms int64) (found storage.TimestampOffset, ok bool, err error) {
	err = v.pieces(v.Start, ms, v.Reader, func(p piece) (bool, error) {
		if largest, err := v.largestTime(log, p); err != nil || largest < ms {
			return true, err
		}
		data, err := v.load(p, v.Reader)
		if err == nil {
			found, ok, err = log.Timestamps().FindRecord(data[:p.Batches], ms, p.to, func(r record.Record) bool { return r.Timestamp >= ms && r.Offset >= p.from })
		}
		return !ok, err
	})
	return found, ok, err
}

// LargestTimestamp returns the largest timestamp, or atLeast if that is larger.
func (v View) LargestTimestamp(log *storage.Log, atLeast int64) (int64, error) {
	largest := atLeast
	v.Image.Objects(v.Partition, v.Start, func(o metadata.Object) bool {
		if o.Base > v.Start && o.End < v.End {
			largest = max(largest, o.MaxTime)
		}
		return true
	})
	if largest == math.MaxInt64 {
		return largest, nil
	}
	err := v.pieces(v.Start, largest+1, v.Reader, func(p piece) (bool, error) {
		if p.whole {
			largest = max(largest, p.MaxTime)
			return true, nil
		}
		data, err := v.load(p, v.Reader)
		if err == nil {
			_, _, err = log.Timestamps().FindRecord(data[:p.Batches], largest, p.to, func(r record.Record) bool {
				if r.Offset >= p.from {
					largest = max(largest, r.Timestamp)
				}
				return false
			})
		}
		return true, err
	})
	return largest, err
}
