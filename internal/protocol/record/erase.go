package record

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Eraser removes the records of some keys from the batches of one partition.
type Eraser struct {
	Topic  kafka.TopicID
	Number int64 // of the last erasure
	Keys   map[kafka.KeyHash][]Limit
	End    int64 // the highest offset of the limits
	// Spans are ranges of offsets that include all of the records.
	Spans [][2]int64
	// Opaque learns of each intact batch that cannot be decoded, and so stays. It may be nil.
	Opaque func(offset int64)
}

// Limit says which of a key's records go.
type Limit struct {
	Before  int64
	Epoch   int32 // the last one; after an unclean election, a later leader writes new records at the same offsets
	Expired bool  // at most a tombstone is left, just before the offset
}

// Touches reports whether the offsets [from, to) may have records to erase.
func (e *Eraser) Touches(from, to int64) bool {
	return slices.ContainsFunc(e.Spans, func(s [2]int64) bool { return max(from, s[0]) < min(to, s[1]) })
}

// Add adds a key.
func (e *Eraser) Add(key kafka.KeyHash, limit Limit) {
	if e.Keys == nil {
		e.Keys = map[kafka.KeyHash][]Limit{}
	}
	e.Keys[key], e.End = append(e.Keys[key], limit), max(e.End, limit.Before)
}

// erasedTime is the base timestamp of a batch whose records have all been erased.
const erasedTime = math.MaxUint64 - 1

// Erased reports whether all of the batch's records have been erased.
func (b Batch) Erased() bool {
	return b.Count() == 0 && binary.BigEndian.Uint64(b[offsetBaseTime:]) == erasedTime
}

// Stored limits the decompression of batches that a log has accepted.
var Stored = Decompression{MaxBytes: 256 << 20}

// Erase returns a new batch without the keys' records, or nil if it has none. The batch keeps its range of offsets and its
// producer, and the other records keep their bytes.
func (e *Eraser) Erase(b Batch) (Batch, error) {
	if b.BaseOffset() >= e.End || b.Control() || b.Count() == 0 {
		return nil, nil
	}
	if b.CRC() != b.ComputeCRC() { // a new CRC would hide the damage
		return nil, ErrCorrupt
	}
	rest, err := e.rewrite(b)
	if err != nil && e.Opaque != nil { // logs of format 3 hold compressed batches that were stored unread
		e.Opaque(b.BaseOffset())
	}
	return rest, nil
}

func (e *Eraser) rewrite(b Batch) (Batch, error) {
	payload, z, err := b.payload(Stored)
	if err != nil {
		return nil, err
	}
	defer z.release()
	var f fields
	var kept []byte
	goes := func(l Limit) bool {
		return b.BaseOffset()+int64(f.offsetDelta) < l.Before && b.LeaderEpoch() <= l.Epoch
	}
	count, rest := b.Count(), payload
	for range b.Count() {
		next, ok := f.parse(rest)
		if !ok {
			return nil, ErrCorrupt
		}
		if f.key != nil && slices.ContainsFunc(e.Keys[kafka.HashKey(e.Topic, f.key)], goes) {
			kept, payload, count = append(kept, payload[:len(payload)-len(rest)]...), next, count-1
		}
		rest = next
	}
	if count == b.Count() {
		return nil, nil
	}
	out := slices.Clone(b[:HeaderSize])
	if count > 0 {
		out = compress(b.Codec(), 0, out, append(kept, payload...))
	} else {
		out.setAttributes(b.Attributes() &^ (attributeCodec | attributeDeleteHorizon | attributeTimed))
		binary.BigEndian.PutUint64(out[offsetBaseTime:], erasedTime)
	}
	binary.BigEndian.PutUint32(out[offsetLength:], uint32(len(out)-LengthOverhead))
	binary.BigEndian.PutUint32(out[offsetCount:], uint32(count))
	out.UpdateCRC()
	return out, nil
}

// EraseAll is like Erase, for a sequence of batches. It returns them as they are if nothing has changed.
func (e *Eraser) EraseAll(batches []byte) (_ []byte, changed bool, err error) {
	var out []byte
	from, at := 0, 0
	err = Split(batches, func(b Batch) error {
		rest, err := e.Erase(b)
		if rest != nil {
			out, from = append(append(out, batches[from:at]...), rest...), at+len(b)
		}
		at += len(b)
		return err
	})
	if out == nil {
		return batches, false, err
	}
	return append(out, batches[from:]...), true, err
}
