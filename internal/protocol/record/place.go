package record

import (
	"hash/crc32"
	"math/bits"
)

// Place lets a reader take one record out of a batch, and check it, without the other records. It holds the record's position
// (27 bits), the number of bits of its size (5), and a CRC of the record and the batch's header (32). It is 0 if unknown.
type Place uint64

// Span returns a part of the batch that begins with the record. It may reach past the batch's end.
func (p Place) Span() (position, length int64) { return int64(p >> 37), 1 << (p >> 32 & 31) }

func (b Batch) headerCRC() uint32 { return crc32.Checksum(b[offsetAttributes:HeaderSize], Castagnoli) }

// Placed is like Records, and also passes each record's place. The records may lack their timestamps.
func (b Batch) Placed(d Decompression, visit func(Record, Place) error) (err error) {
	if b.Codec() != Uncompressed || len(b) >= 1<<27 {
		return b.Records(d, func(r Record) error { return visit(r, 0) })
	}
	header := b.headerCRC()
	if invalid := b.Encoded(func(r Record, position int, encoded []byte) bool {
		err = visit(r, Place(position)<<37|Place(bits.Len(uint(len(encoded))))<<32|Place(crc32.Update(header, Castagnoli, encoded)))
		return err == nil
	}); invalid != nil {
		return invalid
	}
	return err
}

// Decode returns the record from the bytes of the span. It fails if they are damaged, or if the batch has been rewritten.
func (p Place) Decode(header Batch, span []byte) (r Record, ok bool) {
	var f fields
	rest, ok := f.parse(span)
	if !ok || crc32.Update(header.headerCRC(), Castagnoli, span[:len(span)-len(rest)]) != uint32(p) {
		return r, false
	}
	if r = f.record(header.BaseOffset()+int64(f.offsetDelta), header.BaseTimestamp()); header.LogAppendTime() {
		r.Timestamp = header.MaxTimestamp()
	}
	return r, true
}
