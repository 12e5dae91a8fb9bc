package record

import (
	"encoding/binary"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// BatchOptions are the properties of a new batch, apart from its records.
type BatchOptions struct {
	Codec Codec
	Level int // compression.*.level; 0 is the codec's default

	BaseOffset  int64
	LeaderEpoch int32
	Producer    kafka.Producer
	Sequence    int32 // of the first record, or NoSequence

	Transactional bool
	Control       bool
	// LogAppendTime is the timestamp of all records, in Unix milliseconds. If it is 0, each record has its own
	// timestamp.
	LogAppendTime int64
	// DeleteHorizon is the time after which compaction may remove tombstones, in Unix milliseconds; 0 if it is not set.
	DeleteHorizon int64
}

// DefaultBatchOptions returns the options of an uncompressed batch without an idempotent producer.
func DefaultBatchOptions() BatchOptions {
	return BatchOptions{LeaderEpoch: -1, Producer: kafka.NoProducer, Sequence: NoSequence}
}

// BatchOptionsOf returns the options for building a batch like b.
func BatchOptionsOf(b Batch) BatchOptions {
	options := BatchOptions{
		Codec: b.Codec(), BaseOffset: b.BaseOffset(), LeaderEpoch: b.LeaderEpoch(),
		Producer: b.Producer(), Sequence: b.BaseSequence(),
		Transactional: b.Transactional(), Control: b.Control(),
	}
	if b.LogAppendTime() {
		options.LogAppendTime = b.MaxTimestamp()
	}
	options.DeleteHorizon, _ = b.DeleteHorizon()
	return options
}

// Builder builds one batch.
type Builder struct {
	options   BatchOptions
	records   []byte
	count     int32
	lastDelta int32
	baseTime  int64
	maxTime   int64
}

// NewBuilder returns a Builder for a batch with the given options.
func NewBuilder(options BatchOptions) *Builder {
	return &Builder{options: options, lastDelta: -1, baseTime: NoTimestamp, maxTime: NoTimestamp}
}

// Len returns the number of records.
func (b *Builder) Len() int { return int(b.count) }

// Size returns the current size of the batch before compression.
func (b *Builder) Size() int { return HeaderSize + len(b.records) }

// Add appends a record at the next offset. A nil key or value is stored as null.
func (b *Builder) Add(timestamp int64, key, value []byte, headers ...Header) {
	delta := b.lastDelta + 1
	b.records = appendRecord(b.records, b.advance(timestamp, delta), delta, key, value, headers)
}

// Grow reserves room for some more bytes of records.
func (b *Builder) Grow(n int) { b.records = slices.Grow(b.records, n) }

// AddRecord appends a record at the offset r.Offset. Offsets must increase, starting at BaseOffset or above. AddRecord
// copies the headers without decoding them, because decoded headers can take twenty times as much memory.
func (b *Builder) AddRecord(r Record) {
	delta := int32(r.Offset - b.options.BaseOffset)
	b.records = appendCopy(b.records, b.advance(r.Timestamp, delta), delta, r)
}

// advance counts a new record, and returns its timestamp relative to the batch's base timestamp.
func (b *Builder) advance(timestamp int64, delta int32) int64 {
	if b.count == 0 {
		b.baseTime = timestamp
		if b.options.DeleteHorizon != 0 {
			b.baseTime = b.options.DeleteHorizon
		}
	}
	b.maxTime = max(b.maxTime, timestamp)
	b.lastDelta = delta
	b.count++
	return timestamp - b.baseTime
}

// ExtendTo sets the batch's last offset to lastOffset, unless the last record has a higher one. Compaction uses it to
// keep the offset range of a batch.
func (b *Builder) ExtendTo(lastOffset int64) {
	b.lastDelta = max(b.lastDelta, int32(lastOffset-b.options.BaseOffset))
}

// Build returns the batch. The Builder must not be used afterwards.
func (b *Builder) Build() Batch {
	out := make([]byte, HeaderSize, HeaderSize+len(b.records))
	if b.count > 0 {
		out = compress(b.options.Codec, b.options.Level, out, b.records)
	}
	batch := Batch(out)
	maxTime, baseTime := b.maxTime, b.baseTime
	if b.options.LogAppendTime != 0 {
		maxTime = b.options.LogAppendTime
	}
	if b.options.DeleteHorizon != 0 {
		baseTime = b.options.DeleteHorizon
	}
	batch.SetBaseOffset(b.options.BaseOffset)
	binary.BigEndian.PutUint32(batch[offsetLength:], uint32(len(batch)-LengthOverhead))
	batch.SetLeaderEpoch(b.options.LeaderEpoch)
	batch[offsetMagic] = Magic
	batch.setAttributes(b.options.attributes())
	binary.BigEndian.PutUint32(batch[offsetLastDelta:], uint32(b.lastDelta))
	binary.BigEndian.PutUint64(batch[offsetBaseTime:], uint64(baseTime))
	batch.setMaxTimestamp(maxTime)
	binary.BigEndian.PutUint64(batch[offsetProducerID:], uint64(b.options.Producer.ID))
	binary.BigEndian.PutUint16(batch[offsetProducerEp:], uint16(b.options.Producer.Epoch))
	binary.BigEndian.PutUint32(batch[offsetSequence:], uint32(b.options.Sequence))
	binary.BigEndian.PutUint32(batch[offsetCount:], uint32(b.count))
	batch.UpdateCRC()
	return batch
}

func (o BatchOptions) attributes() int16 {
	attributes := int16(o.Codec)
	if o.LogAppendTime != 0 {
		attributes |= attributeLogAppendTime
	}
	if o.Transactional {
		attributes |= attributeTransactional
	}
	if o.Control {
		attributes |= attributeControl
	}
	if o.DeleteHorizon != 0 {
		attributes |= attributeDeleteHorizon
	}
	return attributes
}

// setAttributes sets a field that the CRC covers, so UpdateCRC must follow.
func (b Batch) setAttributes(attributes int16) {
	binary.BigEndian.PutUint16(b[offsetAttributes:], uint16(attributes))
}

func (b Batch) setMaxTimestamp(ms int64) {
	binary.BigEndian.PutUint64(b[offsetMaxTime:], uint64(ms))
}

// recompress returns the batch compressed with a different codec. payload holds the batch's uncompressed records.
func (b Batch) recompress(codec Codec, level int, payload []byte) Batch {
	expected := min(len(payload)/2, 2*len(b))
	out := append(make([]byte, 0, HeaderSize+expected), b[:HeaderSize]...)
	batch := Batch(compress(codec, level, out, payload))
	binary.BigEndian.PutUint32(batch[offsetLength:], uint32(len(batch)-LengthOverhead))
	batch.setAttributes(b.Attributes()&^attributeCodec | int16(codec))
	batch.UpdateCRC()
	return batch
}

// EmptyBatch returns a batch without records, such as compaction leaves, that takes up an offset.
func EmptyBatch(offset int64) Batch { return emptyBatch(offset, NoSequence) }

// skipSequence marks a SkipBatch.
const skipSequence = -2

// SkipBatch is like EmptyBatch, but says that the offsets before it are lost, with the markers of the open transactions.
func SkipBatch(offset int64) Batch { return emptyBatch(offset, skipSequence) }

func emptyBatch(offset int64, sequence int32) Batch {
	options := DefaultBatchOptions()
	options.BaseOffset, options.Sequence, options.LeaderEpoch = offset, sequence, -1
	builder := NewBuilder(options)
	builder.ExtendTo(offset)
	return builder.Build()
}

// IsGap reports whether the batch has neither records nor a producer.
func (b Batch) IsGap() bool { return b.Count() == 0 && b.Producer().ID < 0 }

// Skips reports whether the batch is a SkipBatch.
func (b Batch) Skips() bool { return b.BaseSequence() == skipSequence && b.IsGap() }
