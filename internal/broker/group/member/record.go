package member

import (
	"bytes"
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Record is a record of __consumer_offsets, as described in docs/internals/formats/groups.md. Value is nil in a tombstone.
// The bytes passed to Replay are valid only until it returns.
type Record struct {
	Key, Value []byte
	// Producer is set if the record belongs to a transaction. All records of a batch must have the same producer.
	Producer *kafka.Producer
	// Marker is set if the record ends the producer's transaction. Key and Value are then unset.
	Marker *record.Marker
}

// KeyKind returns the version of a key, or -1 if the key is too short.
func KeyKind(key []byte) int16 {
	if len(key) < 2 {
		return -1
	}
	return int16(binary.BigEndian.Uint16(key))
}

// BatchBytes limits the size of a batch with several records. It is below the default max.message.bytes, but large
// enough for the records of a member that subscribes to many topics.
const BatchBytes = 900_000

// AppendInBatches appends records to a decision, in batches of at most BatchBytes.
func AppendInBatches(d *Decision, records []Record) {
	size := 0
	for _, r := range records {
		n := len(r.Key) + len(r.Value)
		if size += n; size > BatchBytes {
			d.EndBatch()
			size = n
		}
		d.Append(r)
	}
}

// Key returns the key of a record. kind is the type of the record. names contains the group id and, for some
// types, a member id or a regular expression.
func Key(kind int16, names ...string) []byte {
	key := kbin.AppendInt16(nil, kind)
	for _, name := range names {
		key = kbin.AppendString(key, name)
	}
	return key
}

// Tombstone returns the record that deletes a key. See Key.
func Tombstone(kind int16, names ...string) Record {
	return Record{Key: Key(kind, names...)}
}

// TargetRecord returns the record for the epoch of the target assignment. assignedAt is when the assignment was
// computed, in Unix milliseconds, or 0 if the next assignment does not have to wait for the assignment interval.
func TargetRecord(kind int16, group string, epoch int32, assignedAt int64) Record {
	value := kbin.AppendInt32([]byte{0, 0}, epoch)
	return Record{Key: Key(kind, group), Value: AppendTags(value, OptionalInt64(assignedAt), nil)}
}

// ReadTarget reads the value of a TargetRecord.
func ReadTarget(r *kbin.Reader) (epoch int32, assignedAt int64) {
	epoch = r.Int32()
	at, _ := ReadTags(r)
	return epoch, ReadOptionalInt64(at)
}

// AppendPartitions appends sorted partitions, grouped by topic.
func AppendPartitions(to []byte, partitions []assign.Partition) []byte {
	topics := ByTopic(partitions)
	to = kbin.AppendCompactArrayLen(to, len(topics))
	for _, t := range topics {
		to = AppendTags(AppendTopic(to, t), nil, nil)
	}
	return to
}

// ReadPartitions reads what AppendPartitions appends. The result is sorted, and never nil.
func ReadPartitions(r *kbin.Reader) []assign.Partition {
	partitions := []assign.Partition{}
	for range r.CompactArrayLen() {
		partitions = ReadTopic(r, partitions)
		ReadTags(r)
	}
	return SortPartitions(partitions)
}

// AppendTopic appends the partitions of one topic.
func AppendTopic(to []byte, partitions []assign.Partition) []byte {
	to = kbin.AppendUuid(to, partitions[0].Topic)
	to = kbin.AppendCompactArrayLen(to, len(partitions))
	for _, p := range partitions {
		to = kbin.AppendInt32(to, p.Number)
	}
	return to
}

// ReadTopic reads the partitions of one topic, and appends them to a slice.
func ReadTopic(r *kbin.Reader, to []assign.Partition) []assign.Partition {
	id := kafka.TopicID(r.Uuid())
	for range r.CompactArrayLen() {
		to = append(to, assign.Partition{Topic: id, Number: r.Int32()})
	}
	return to
}

// AppendArray appends a compact array.
func AppendArray[T any](to []byte, all []T, appendOne func([]byte, T) []byte) []byte {
	to = kbin.AppendCompactArrayLen(to, len(all))
	for _, element := range all {
		to = appendOne(to, element)
	}
	return to
}

// ReadArray reads a compact array.
func ReadArray[T any](r *kbin.Reader, readOne func(*kbin.Reader) T) (all []T) {
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		all = append(all, readOne(r))
	}
	return all
}

// ReadStructs reads an array of structs, and skips their tagged fields.
func ReadStructs[T any](r *kbin.Reader, readOne func(*kbin.Reader) T) []T {
	return ReadArray(r, func(r *kbin.Reader) T {
		defer ReadTags(r)
		return readOne(r)
	})
}

// AppendStrings appends a compact array of compact strings.
func AppendStrings(to []byte, all []string) []byte {
	return AppendArray(to, all, kbin.AppendCompactString)
}

// ReadStrings reads what AppendStrings appends.
func ReadStrings(r *kbin.Reader) []string { return ReadArray(r, (*kbin.Reader).CompactString) }

// EndStruct ends a struct that has no tagged fields.
func EndStruct(to []byte) []byte { return append(to, 0) }

// AppendTags appends the tagged fields, which end a struct. field is the content of tag 0, or nil to omit the tag.
func AppendTags(to, field []byte, unknown *kmsg.Tags) []byte {
	if unknown == nil {
		unknown = new(kmsg.Tags)
	}
	if field == nil {
		return unknown.AppendEach(kbin.AppendUvarint(to, uint32(unknown.Len())))
	}
	to = kbin.AppendUvarint(to, uint32(unknown.Len()+1))
	to = append(kbin.AppendUvarint(append(to, 0), uint32(len(field))), field...)
	return unknown.AppendEach(to)
}

// ReadTags reads the tagged fields at the end of a struct. It returns the content of tag 0, and the other tags.
func ReadTags(r *kbin.Reader) (field []byte, unknown *kmsg.Tags) {
	for n := r.Uvarint(); n > 0 && r.Ok(); n-- {
		tag, size := r.Uvarint(), r.Uvarint()
		content := bytes.Clone(r.Span(int(size)))
		switch {
		case tag == 0:
			field = content
		case unknown == nil:
			unknown = new(kmsg.Tags)
			fallthrough
		default:
			unknown.Set(tag, content)
		}
	}
	return field, unknown
}

// OptionalInt64 returns the content of a tagged field, or nil for the default of 0.
func OptionalInt64(n int64) []byte {
	if n == 0 {
		return nil
	}
	return kbin.AppendInt64(nil, n)
}

// ReadOptionalInt64 is the inverse of OptionalInt64.
func ReadOptionalInt64(field []byte) int64 { return (&kbin.Reader{Src: field}).Int64() }
