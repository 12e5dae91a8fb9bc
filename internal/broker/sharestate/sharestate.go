// Package sharestate is Kafka's share coordinator (KIP-932). It stores how far each share group has consumed each
// partition: the start offset, below which all records are done (acknowledged or archived), and the delivery state of
// the records above it.
//
// The state is stored in __share_group_state, in Kafka's own format. An operation succeeds only after its records are
// committed. Writes are idempotent and may arrive in any order, because the state only moves forward. Two epochs fence
// stale writers: the leader epoch of the data partition, and the state epoch, which increases when an administrator
// resets the group's offsets.
//
// Service is the coordinator of one node. Client finds the right node and retries. Partition leaders (package share)
// and group coordinators (package group) use the Client.
package sharestate

import (
	"time"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Config holds the coordinator's settings. The comments name the corresponding broker configs.
type Config struct {
	Partitions         int32         // share.coordinator.state.topic.num.partitions, used until the topic exists
	WriteTimeout       time.Duration // share.coordinator.write.timeout.ms
	UpdatesPerSnapshot int           // share.coordinator.snapshot.update.records.per.snapshot
	PruneInterval      time.Duration // share.coordinator.state.topic.prune.interval.ms
	ColdInterval       time.Duration // share.coordinator.cold.partition.snapshot.interval.ms
	Memory             *memory.Pool  // nil for no limit
	// Prune deletes the records before an offset from a partition of __share_group_state. It must not block.
	Prune func(partition int32, offset int64)
	// Trashed reports whether the trash keeps a deleted topic. Its states can then still be read. It may be nil.
	Trashed func(kafka.TopicID) bool
}

// Topics provides topic metadata. Its methods may be called from any goroutine.
type Topics interface {
	// PartitionCount returns 0 if the topic does not exist.
	PartitionCount(topic string) int32
	// NameOf returns the name of a topic.
	NameOf(id kafka.TopicID) (name string, ok bool)
}

// exists reports whether the data partition of a share partition exists.
func exists(topics Topics, p kafka.SharePartition) bool {
	name, ok := topics.NameOf(p.Topic)
	return ok && p.Partition < topics.PartitionCount(name)
}

// keeps reports whether the state of a share partition is still needed. A topic enters the trash when it ceases to exist, so
// the order of the two checks matters.
func (s *Service) keeps(p kafka.SharePartition) bool {
	return exists(s.topics, p) || s.config.Trashed != nil && s.config.Trashed(p.Topic)
}

// State is the durable state of a share partition, or a change to it.
type State struct {
	StateEpoch  int32
	LeaderEpoch int32
	// Start is the offset of the first record that is not done. It is -1 until the partition's leader has applied
	// share.auto.offset.reset.
	Start int64
	// Complete is the number of records at or above Start that are done, or -1 if that is unknown.
	Complete int32
	// Batches describes the records at or above Start that have been delivered. Receivers must not change it.
	Batches []Batch
}

// Operation is one of the coordinator's APIs, applied to one share partition.
type Operation int8

const (
	// Initialize replaces the state with one that has the given StateEpoch and Start.
	Initialize Operation = iota
	// Read returns the state, and fences leaders whose epoch is lower than the given LeaderEpoch.
	Read
	// Write merges a change into the state.
	Write
	// Delete deletes the state.
	Delete
	// Summarize returns the state without its batches. Start is -1 if there is no state.
	Summarize
)

// Result is the outcome of an operation. State is set by Read and Summarize.
type Result struct {
	State
	Code kafka.ErrorCode
}
