package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Versions of keys and values. The version of a key determines the type of the record. Records of unknown types are
// ignored.
const (
	keyOffset        = 1      // and 0 in records written by old Kafka versions
	keySaved         = 10_000 // a position in a deleted topic; Kafka has no such record
	valueOffset      = 3
	valueOffsetID    = 4 // with the topic id
	valueOffsetUntil = 1 // with an expiry time, which clients can request in OffsetCommit v2 to v4
)

// codec encodes and decodes batches of records.
type codec struct{}

func (codec) Encode(records []member.Record, now int64) ([]byte, error) {
	options := record.DefaultBatchOptions()
	if first := records[0]; first.Producer != nil {
		options.Producer, options.Transactional, options.Sequence = *first.Producer, true, 0 // as in Kafka
		if first.Marker != nil {
			return record.NewMarkerBatch(options, *first.Marker, now), nil
		}
	}
	batch := buildBatch(options, records, now)
	if len(batch) > member.BatchBytes {
		// A single record holds all members of a classic group, or all topics that match a regular expression. For a
		// large group, the batch fits within max.message.bytes only if it is compressed.
		options.Codec = record.Zstd
		batch = buildBatch(options, records, now)
	}
	return batch, nil
}

func buildBatch(options record.BatchOptions, records []member.Record, now int64) []byte {
	builder := record.NewBuilder(options)
	for _, r := range records {
		builder.Add(now, r.Key, r.Value)
	}
	return builder.Build()
}

// largestBatch limits the size of a decompressed batch.
const largestBatch = 1 << 30

func (codec) Decode(offset int64, batch []byte, visit func(int64, member.Record)) error {
	b, _, err := record.Next(batch)
	if err != nil {
		return err
	}
	var producer *kafka.Producer
	if b.Transactional() {
		p := b.Producer()
		producer = &p
	}
	if b.Control() {
		if m, ok := b.Marker(); ok && producer != nil {
			visit(offset, member.Record{Producer: producer, Marker: &m})
		}
		return nil
	}
	return b.Records(record.Decompression{MaxBytes: largestBatch}, func(r record.Record) error {
		visit(offset+r.Offset-b.BaseOffset(), member.Record{Key: r.Key, Value: r.Value, Producer: producer})
		return nil
	})
}

// offset is an offset that a client has committed, possibly in a transaction that is still open.
type offset struct {
	record int64 // the offset of this commit's record in __consumer_offsets

	offset      int64
	leaderEpoch int32
	metadata    string
	committed   int64         // Unix milliseconds
	expires     int64         // Unix milliseconds; -1 to use offsets.retention.minutes
	topicID     kafka.TopicID // zero if the client identified the topic by name, and the trash had no topic of that name
}

func offsetKey(group string, tp kafka.TopicPartition) []byte {
	key := kmsg.NewOffsetCommitKey()
	key.Version, key.Group, key.Topic, key.Partition = keyOffset, group, tp.Topic, tp.Partition
	return key.AppendTo(nil)
}

func offsetRecord(group string, tp kafka.TopicPartition, o offset) member.Record {
	return member.Record{Key: offsetKey(group, tp), Value: offsetValue(o)}
}

func offsetValue(o offset) []byte {
	value := kmsg.NewOffsetCommitValue()
	switch {
	case o.expires >= 0:
		value.Version = valueOffsetUntil
	case !o.topicID.IsZero():
		value.Version = valueOffsetID
	default:
		value.Version = valueOffset
	}
	value.Offset, value.LeaderEpoch, value.Metadata = o.offset, o.leaderEpoch, o.metadata
	value.CommitTimestamp, value.ExpireTimestamp, value.TopicID = o.committed, o.expires, o.topicID
	if value.Version == valueOffsetUntil && !o.topicID.IsZero() {
		return append(value.AppendTo(nil), o.topicID[:]...) // this version has no field for it, and readers ignore the rest
	}
	return value.AppendTo(nil)
}

func offsetTombstone(group string, tp kafka.TopicPartition) member.Record {
	return member.Record{Key: offsetKey(group, tp)}
}

// readOffset decodes the value of an offset record. It returns nil if the value is invalid.
func readOffset(p []byte) *offset {
	value := kmsg.NewOffsetCommitValue()
	value.LeaderEpoch, value.ExpireTimestamp = -1, -1
	if err := value.ReadFrom(p); err != nil {
		return nil
	}
	o := &offset{
		offset: value.Offset, leaderEpoch: value.LeaderEpoch, metadata: value.Metadata,
		committed: value.CommitTimestamp, expires: -1, topicID: value.TopicID,
	}
	if value.Version == valueOffsetUntil {
		o.expires, o.leaderEpoch = value.ExpireTimestamp, -1
		if rest := p[len(value.AppendTo(nil)):]; len(rest) == len(o.topicID) {
			o.topicID = kafka.TopicID(rest)
		}
	}
	return o
}
