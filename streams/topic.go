package streams

import (
	"errors"
	"time"

	"github.com/gregorhq/gregor/streams/serde"
)

// A Topic describes a topic: its name, the serdes of its keys and values, and how sources and sinks use it. The same
// Topic can be used in sources, sinks and tests. The With methods return modified copies.
type Topic[K, V any] struct {
	name        string
	keys        serde.Serde[K]
	values      serde.Serde[V]
	eventTime   func(Record[K, V], time.Time) (time.Time, error)
	partitioner func(r Record[K, V], partitions int) []int
	reset       OffsetReset
	wallClock   bool
}

// NewTopic returns the description of a topic (Java's Consumed and Produced combined).
func NewTopic[K, V any](name string, keys serde.Serde[K], values serde.Serde[V]) Topic[K, V] {
	return Topic[K, V]{name: name, keys: keys, values: values}
}

// Name returns the name of the topic.
func (t Topic[K, V]) Name() string { return t.name }

// KeySerde returns the serde of the keys.
func (t Topic[K, V]) KeySerde() serde.Serde[K] { return t.keys }

// ValueSerde returns the serde of the values.
func (t Topic[K, V]) ValueSerde() serde.Serde[V] { return t.values }

// WithTimestampExtractor makes sources take the timestamp of a record from f (Java's TimestampExtractor). partitionTime
// is the highest timestamp seen in the partition so far, or the zero Time before the first record. The record is
// dropped if f returns a time before 1970. An error from f is passed to [ErrorHandlers].OnProcess.
func (t Topic[K, V]) WithTimestampExtractor(f func(r Record[K, V], partitionTime time.Time) (time.Time, error)) Topic[K, V] {
	t.eventTime = f
	return t
}

// WithWallClockTime makes sources use the wall clock as the timestamp of a record (Java's WallclockTimestampExtractor).
func (t Topic[K, V]) WithWallClockTime() Topic[K, V] {
	t.wallClock = true
	return t
}

// WithPartitioner makes sinks ask f for the partitions that a record is written to (Java's StreamPartitioner, KIP-873).
// f may return several partitions, or an empty slice to drop the record. If it returns nil, the key determines the
// partition.
func (t Topic[K, V]) WithPartitioner(f func(r Record[K, V], partitions int) []int) Topic[K, V] {
	t.partitioner = f
	return t
}

// OffsetReset is the position at which a source starts if the application has no committed offset (Java's
// AutoOffsetReset).
type OffsetReset int

// These are the positions at which a source can start.
const (
	Earliest OffsetReset = iota
	Latest
)

// WithOffsetReset sets where sources of this topic start if the application has no committed offset. The default is
// [Earliest].
func (t Topic[K, V]) WithOffsetReset(s OffsetReset) Topic[K, V] {
	t.reset = s
	return t
}

// SkipOnInvalidTimestamp is a timestamp extractor that drops records without a valid timestamp (Java's
// LogAndSkipOnInvalidTimestamp). By default such a record is an error.
func SkipOnInvalidTimestamp[K, V any](r Record[K, V], _ time.Time) (time.Time, error) {
	return r.Timestamp, nil
}

// PartitionTimeOnInvalidTimestamp is a timestamp extractor that gives records without a valid timestamp the highest
// timestamp seen in the partition (Java's UsePartitionTimeOnInvalidTimestamp). If the partition has had no valid
// timestamp yet, such a record is an error.
func PartitionTimeOnInvalidTimestamp[K, V any](r Record[K, V], partitionTime time.Time) (time.Time, error) {
	if r.Timestamp.UnixMilli() >= 0 {
		return r.Timestamp, nil
	}
	if partitionTime.IsZero() {
		return time.Time{}, errors.New("the record has no valid timestamp, nor does any earlier record in its partition")
	}
	return partitionTime, nil
}
