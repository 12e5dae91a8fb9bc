// Package engine gives package streamstest access to the tasks of package streams, without exporting them to
// applications.
//
// During initialization, package streams sets [NewTask] and package streamstest sets [Unwrap].
//
// A task is a pure state machine: records and clock ticks go in, and records and store updates come out. Package
// streams implements it and runs it on a cluster; [Driver] runs it in tests, without a cluster.
package engine

import (
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// NoTimestamp marks a [Message] without a timestamp. The producer sets the timestamp when it sends the record.
const NoTimestamp = math.MinInt64

// Partition is a partition of a topic in Kafka.
type Partition struct {
	Topic  string
	Number int32
}

// A Message is a record as Kafka stores it. The key and the value are bytes, with nil for null, and the timestamp is in
// milliseconds.
type Message struct {
	Topic     string
	Partition int32 // in output, -1 means that the key determines the partition
	Offset    int64
	Key       []byte
	Value     []byte
	Timestamp int64
	Headers   []kgo.RecordHeader
}

// Output receives the records that a task sends, in the order in which the task sends them.
type Output interface {
	// Send receives a record for a sink topic, a repartition topic or the dead letter topic.
	Send(Message)
	// Log receives a store update as a changelog record. The record goes to the task's own partition.
	Log(Message)
}

// Task runs a topology, or one of its subtopologies, on one partition of each source topic. It never reads the clock,
// so the same input always gives the same output. Only one goroutine may use it at a time. After an
// error it must not be used again.
type Task interface {
	// Process processes one record of a source topic.
	Process(Message) error
	// Tick advances the wall clock and runs the punctuations that are due.
	Tick(now time.Time) error
	// Flush sends the records that were held back until the commit: cached updates and the changelog records of
	// suppression buffers.
	Flush() error
	// Save commits the on-disk stores, together with the corresponding changelog offsets.
	Save(offsets map[string]int64) error
	// Restore applies a changelog record to its store.
	Restore(Message) error
	// Rewrite logs a key of a changelog again, which undoes the rows that others have written for it at the given times.
	Rewrite(changelog string, key []byte, times []int64) error
	// Reads reports whether the task reads a topic.
	Reads(topic string) bool
	// Writes reports whether the task can write to a topic other than a changelog.
	Writes(topic string) bool
	// Sources returns the topics that the topology names as sources. It omits topics that are subscribed to by pattern.
	Sources() []string
	// Dropped returns the number of dropped records: late ones, those without a required key or value, and those that
	// an error handler skipped.
	Dropped() int64
	// Close closes processors and stores.
	Close() error
}

// Options are the settings of a task that are not part of the topology or its configuration.
type Options struct {
	Partition  int32
	Now        time.Time              // the wall clock when the task starts
	Partitions func(topic string) int // for sinks with a partitioner; nil means one partition per topic
}

// NewTask starts a task that runs all subtopologies of a topology. The topology argument must be a *streams.Topology,
// and config a streams.Config. Package streams sets this variable.
var NewTask func(topology, config any, o Options, out Output) (Task, error)

// MoveNextClock lets time pass for one of a task's operators that have waited, and reports whether there was one. No
// records may be on their way through repartition topics. Package streams sets this variable.
var MoveNextClock func(Task) (moved bool, err error)

// Unwrap returns the Driver underlying a *streamstest.Driver. Package streamstest sets it; the tests of package streams
// use it.
var Unwrap func(driver any) *Driver

// AsReleased returns the *streams.Topology that 0.6 builds from the same calls as the given one, and its id for an application.
// Package streams sets it; the tests in apitest use it.
var AsReleased func(topology any, applicationID string) (released any, id string)

// HasRocksDBExpiry reports whether a *streams.Builder has that option. Package streams sets it; the tests in apitest use it.
var HasRocksDBExpiry func(builder any) bool
