package record

import (
	"encoding/binary"
	"hash/crc32"
	"math/bits"
)

// Place lets a reader take one record out of a batch, and check it, without the rest of the batch. It is zero if unknown.
type Place struct {
	Bits      uint64 // the record's position (27 bits), the number of bits of its size (5), and its CRC (32)
	Timestamp int64
}

// Span returns a part of the batch that begins with the record. It may reach past the batch's end.
func (p Place) Span() (position, length int64) { return int64(p.Bits >> 37), 1 << (p.Bits >> 32 & 31) }

// placeCRC also covers the batch's size, and how many of its offsets follow the record.
func placeCRC(encoded []byte, size, following int64) uint32 {
	return crc32.Update(uint32(size)^bits.Reverse32(uint32(following)), Castagnoli, encoded)
}

// Placed is like Records, and also passes each record's place.
func (b Batch) Placed(d Decompression, visit func(Record, Place) error) error {
	position := HeaderSize
	return b.Records(d, func(r Record) error {
		if b.Codec() != Uncompressed || len(b) >= 1<<27 {
			return visit(r, Place{})
		}
		length, n := binary.Varint(b[position:])
		encoded := b[position:][:n+int(length)]
		where := uint64(position)<<37 | uint64(bits.Len(uint(len(encoded))))<<32
		position += len(encoded)
		return visit(r, Place{where | uint64(placeCRC(encoded, int64(len(b)), b.LastOffset()-r.Offset)), r.Timestamp})
	})
}

// Decode returns the record at an offset from the bytes of its span, given the batch's last offset and size. It fails if the
// bytes are damaged, or if the batch is another one or has been rewritten.
func (p Place) Decode(span []byte, offset, last, size int64) (Record, bool) {
	r, n, ok := Decode(span)
	r.Offset, r.Timestamp = offset, p.Timestamp
	return r, ok && placeCRC(span[:n], size, last-offset) == uint32(p.Bits)
}
