package record

import (
	"encoding/binary"
	"slices"
)

// Before returns the part of a batch that lies before an offset within it. That part ends at the offset, even if it is empty.
func (b Batch) Before(offset int64) (Batch, error) {
	payload, z, err := b.payload(Stored)
	if err != nil {
		return nil, err
	}
	defer z.release()
	count, rest := 0, payload
	for ; count < int(b.Count()); count++ {
		var f fields
		next, ok := f.parse(rest)
		if !ok {
			return nil, ErrCorrupt
		}
		if b.BaseOffset()+int64(f.offsetDelta) >= offset {
			break
		}
		rest = next
	}
	if count == 0 {
		return EmptyBatch(offset - 1), nil
	}
	out := compress(b.Codec(), 0, slices.Clone(b[:HeaderSize]), payload[:len(payload)-len(rest)])
	binary.BigEndian.PutUint32(out[offsetLength:], uint32(len(out)-LengthOverhead))
	binary.BigEndian.PutUint32(out[offsetLastDelta:], uint32(offset-1-b.BaseOffset()))
	binary.BigEndian.PutUint32(out[offsetCount:], uint32(count))
	Batch(out).UpdateCRC()
	return out, nil
}
