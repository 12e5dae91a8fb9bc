// Package record reads, builds and validates v2 record batches (KIP-98). Producers send records in batches, logs store
// these batches, and consumers receive them. Older formats are not supported.
//
// The functions work on a batch's bytes in place and avoid copies. They never panic on invalid input, decompress no
// more than the caller allows, and do not change batches that they reject.
//
// The package is used by storage, coordinators and the API. It keeps no state about partitions or producers, so it does
// not check whether sequence numbers are in order.
package record

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// The header of a batch, with big-endian integers:
//
//	 0  baseOffset            int64    assigned by the leader
//	 8  batchLength           int32    bytes after this field
//	12  partitionLeaderEpoch  int32    assigned by the leader
//	16  magic                 int8     2
//	17  crc                   uint32   CRC-32C of everything from attributes on
//	21  attributes            int16    bits: 0-2 codec, 3 timestamp type, 4 transactional, 5 control, 6 delete horizon
//	23  lastOffsetDelta       int32    offset of the last record minus baseOffset
//	27  baseTimestamp         int64    Unix ms, or the delete horizon (if bit 6 is set); base for record deltas
//	35  maxTimestamp          int64    Unix ms
//	43  producerId            int64    -1 without idempotence
//	51  producerEpoch         int16
//	53  baseSequence          int32    -1 without idempotence
//	57  recordsCount          int32
//	61  records               …        compressed as one block if the codec is not 0
const (
	offsetBaseOffset  = 0
	offsetLength      = 8
	offsetLeaderEpoch = 12
	offsetMagic       = 16
	offsetCRC         = 17
	offsetAttributes  = 21
	offsetLastDelta   = 23
	offsetBaseTime    = 27
	offsetMaxTime     = 35
	offsetProducerID  = 43
	offsetProducerEp  = 51
	offsetSequence    = 53
	offsetCount       = 57

	// HeaderSize is the size of the header, and thus the smallest size of a batch.
	HeaderSize = 61
	// LengthOverhead is the size of the fields that batchLength does not count: baseOffset and batchLength.
	LengthOverhead = 12
	// Magic is the magic byte of format v2.
	Magic = 2
	// NoTimestamp is the timestamp of a record without one.
	NoTimestamp = -1
	// NoSequence is the base sequence of a batch that was not written by an idempotent producer.
	NoSequence = -1
)

const (
	attributeCodec         = 0x07
	attributeLogAppendTime = 0x08
	attributeTransactional = 0x10
	attributeControl       = 0x20
	attributeDeleteHorizon = 0x40
)

// Castagnoli is the table for CRC-32C, the checksum of batches.
var Castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Batch holds the bytes of a batch. Most methods read or set a header field, so they need only the first HeaderSize
// bytes. The other methods need the whole batch.
type Batch []byte

func (b Batch) BaseOffset() int64      { return int64(binary.BigEndian.Uint64(b[offsetBaseOffset:])) }
func (b Batch) LeaderEpoch() int32     { return int32(binary.BigEndian.Uint32(b[offsetLeaderEpoch:])) }
func (b Batch) Magic() int8            { return int8(b[offsetMagic]) }
func (b Batch) CRC() uint32            { return binary.BigEndian.Uint32(b[offsetCRC:]) }
func (b Batch) Attributes() int16      { return int16(binary.BigEndian.Uint16(b[offsetAttributes:])) }
func (b Batch) LastOffsetDelta() int32 { return int32(binary.BigEndian.Uint32(b[offsetLastDelta:])) }
func (b Batch) BaseTimestamp() int64   { return int64(binary.BigEndian.Uint64(b[offsetBaseTime:])) }
func (b Batch) MaxTimestamp() int64    { return int64(binary.BigEndian.Uint64(b[offsetMaxTime:])) }
func (b Batch) BaseSequence() int32    { return int32(binary.BigEndian.Uint32(b[offsetSequence:])) }
func (b Batch) Count() int32           { return int32(binary.BigEndian.Uint32(b[offsetCount:])) }

// Size returns the size of the whole batch according to its header. The slice may have a different size.
func (b Batch) Size() int64 {
	return int64(int32(binary.BigEndian.Uint32(b[offsetLength:]))) + LengthOverhead
}

// LastOffset returns the last offset of the batch. Compaction may have removed the record at that offset.
func (b Batch) LastOffset() int64 { return b.BaseOffset() + int64(b.LastOffsetDelta()) }

// SetProducerID changes the producer id, and the CRC with it.
func (b Batch) SetProducerID(id int64) {
	binary.BigEndian.PutUint64(b[offsetProducerID:], uint64(id))
	b.UpdateCRC()
}

// Producer returns the idempotent producer that wrote the batch. Its ID is -1 if there is none.
func (b Batch) Producer() kafka.Producer {
	return kafka.Producer{
		ID:    int64(binary.BigEndian.Uint64(b[offsetProducerID:])),
		Epoch: int16(binary.BigEndian.Uint16(b[offsetProducerEp:])),
	}
}

// LastSequence returns the sequence number of the last record.
func (b Batch) LastSequence() int32 {
	return AddSequence(b.BaseSequence(), b.LastOffsetDelta())
}

// AddSequence adds delta to a sequence number. As in Kafka, sequence numbers wrap from the largest int32 to 0.
func AddSequence(sequence, delta int32) int32 {
	return int32((int64(sequence) + int64(delta)) & 0x7fffffff)
}

func (b Batch) Codec() Codec        { return Codec(b.Attributes() & attributeCodec) }
func (b Batch) LogAppendTime() bool { return b.Attributes()&attributeLogAppendTime != 0 }
func (b Batch) Transactional() bool { return b.Attributes()&attributeTransactional != 0 }
func (b Batch) Control() bool       { return b.Attributes()&attributeControl != 0 }

// DeleteHorizon returns the time, in Unix milliseconds, after which compaction may remove the batch's tombstones. ok is
// false if the batch has no delete horizon.
func (b Batch) DeleteHorizon() (ms int64, ok bool) {
	if b.Attributes()&attributeDeleteHorizon == 0 {
		return 0, false
	}
	return b.BaseTimestamp(), true
}

// SetBaseOffset sets the base offset, which the CRC does not cover.
func (b Batch) SetBaseOffset(offset int64) {
	binary.BigEndian.PutUint64(b[offsetBaseOffset:], uint64(offset))
}

func (b Batch) SetLeaderEpoch(epoch int32) {
	binary.BigEndian.PutUint32(b[offsetLeaderEpoch:], uint32(epoch))
}

// ComputeCRC returns the CRC of the batch's current bytes. The batch is intact if that equals b.CRC().
func (b Batch) ComputeCRC() uint32 { return crc32.Checksum(b[offsetAttributes:], Castagnoli) }

// UpdateCRC sets the CRC after a change to the bytes that it covers.
func (b Batch) UpdateCRC() { binary.BigEndian.PutUint32(b[offsetCRC:], b.ComputeCRC()) }

// Codec is a compression codec. The values are those stored in a batch's attributes.
type Codec int8

// The codecs of record format v2.
const (
	Uncompressed Codec = 0
	Gzip         Codec = 1
	Snappy       Codec = 2
	LZ4          Codec = 3
	Zstd         Codec = 4
)
