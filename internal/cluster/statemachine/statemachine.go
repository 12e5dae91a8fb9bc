// Package statemachine runs replicated state machines: the controller on the metadata log, and Kafka's coordinators
// on the partitions of their internal topics.
//
// A machine handles a request by making a decision: a function that reads the state and returns the records that
// describe the change. The state itself changes when those records are replayed. A Shard appends the records to the
// machine's log, replays them, and sends the response once the log has committed them. As a result, a response never
// depends on state that can still be lost. Responses are linearizable: even a decision without records waits until
// everything before it is committed. DESIGN.md has the details.
//
// The machine in package group is an exception: its decisions also change groups directly, ahead of the log. A new
// coordinator does not see changes that were never written to the log.
//
// Replay receives each record of the log once, in order. Decisions, replays and timers of one shard never run
// concurrently. Each decision gets exactly one response, which is an error if the shard has ended.
//
// A Coordinator belongs to one internal topic. It runs a shard for each of that topic's partitions that this node
// leads.
//
// Shard, Leadership and Coordinator are interfaces with one implementation each, because Go compiles the methods of a
// generic struct again in every package that can reach it.
package statemachine

// Machine is state that can be rebuilt by replaying records. Replay cannot fail, whatever the record contains. offset
// is the offset of the record, or of its batch if the log assigns offsets only to batches.
type Machine[R any] interface {
	Replay(offset int64, record R)
}

// Log is the log of a shard: a partition (package replica) or the metadata log (package raft).
type Log interface {
	// Append atomically appends a batch in the given leader epoch, and returns the offset that follows the batch. The
	// error is kafka.NotLeaderOrFollower if the epoch has ended.
	Append(epoch int32, batch []byte) (next int64, err error)
	// Read calls visit for each batch from an offset to the end of the log. The bytes are only valid during the call.
	Read(from int64, visit func(offset int64, batch []byte) error) error
	// OnCommitted calls f with the offset after the last committed record, once immediately and again whenever that
	// offset increases. f may be called from any goroutine, but never under a lock that Append needs. OnCommitted(nil)
	// unsubscribes.
	OnCommitted(f func(offset int64))
}

// Codec converts between a machine's records and the batches in its log.
type Codec[R any] interface {
	// Encode returns a batch that contains the records. The "now" argument is in Unix milliseconds.
	Encode(records []R, now int64) ([]byte, error)
	// Decode calls visit for each record in the batch that starts at offset. An error means that the log is unreadable,
	// and ends the shard. Unknown records are not an error.
	Decode(offset int64, batch []byte, visit func(offset int64, record R)) error
}

// BatchNumbered is implemented by the codec of a log in which each batch has one offset, like the metadata log. In
// other logs, each record has its own offset.
type BatchNumbered interface{ BatchNumbered() }
