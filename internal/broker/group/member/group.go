// Package member contains what the group protocols have in common: the interface of a group, the table that holds a
// partition's groups and accounts for their memory, the rules and timers of members, and the encoding of records.
package member

import (
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Group is a group of any protocol.
type Group interface {
	// Name returns the id of the group.
	Name() string
	// Epoch returns the group epoch, or the generation of a classic group. It must be changed with SetEpoch.
	Epoch() int32
	// Vacant reports whether a group of another protocol may take over the id and the offsets. Only a classic group
	// without members is vacant.
	Vacant() bool
	// Provisional reports whether the group is in the table although it has never had a generation.
	Provisional() bool
	// Listing returns what ListGroups shows.
	Listing() Listing
	// CheckCommit reports whether a client can commit offsets. In a classic group, a valid commit outside of a
	// transaction also renews the member's session.
	CheckCommit(c Committer) kafka.ErrorCode
	// CheckFetch reports whether a client can fetch offsets. A member of a consumer group sends its id and epoch.
	CheckFetch(memberID *string, epoch int32) kafka.ErrorCode
	// CheckDelete reports whether the group can be deleted now.
	CheckDelete() kafka.ErrorCode
	// CheckOffsetDelete reports whether the group's offsets can be deleted now. Even if so, the offsets of a topic
	// cannot be deleted while Subscribes returns true for that topic.
	CheckOffsetDelete() kafka.ErrorCode
	Subscribes(topic string) bool
	// ExpiresFrom returns the start of an offset's retention period (KIP-211), or false if the offset cannot expire
	// now.
	ExpiresFrom(topic string, committedMs int64) (ms int64, ok bool)
	// Unused reports whether the group can be removed once it has no offsets.
	Unused() bool
	// Tombstones returns the records that delete the group.
	Tombstones() []Record
	// Loaded starts a session for each member. It is called when the log has been replayed, and when a consumer group
	// has become a classic group.
	Loaded()
	// Close stops the group's timers and answers all waiting requests with code.
	Close(code kafka.ErrorCode)
	// Used returns the memory charged for the group's members. It may be called from any goroutine.
	Used() int64
	// Release returns the memory charged for the group's members to the pool.
	Release()
}

// Deleter is a Group whose deletion takes more than its tombstones.
type Deleter interface {
	// Delete deletes the group, and calls done once the result is committed.
	Delete(d *Decision, done func(kafka.ErrorCode))
}

// Base is embedded in each Group. It tracks the memory used by the group's members, subscriptions and regular
// expressions.
type Base struct {
	Table *Table
	bytes atomic.Int64 // may be read from any goroutine
}

// Use charges n bytes to the group, or releases them if n is negative.
func (b *Base) Use(n int64) {
	b.bytes.Add(n)
	b.Table.Use(n)
}

func (b *Base) Release()          { b.Use(-b.Used()) }
func (b *Base) Used() int64       { return b.bytes.Load() }
func (b *Base) Vacant() bool      { return false }
func (b *Base) Provisional() bool { return false }

// Listing is the description of a group in ListGroups.
type Listing struct{ ProtocolType, State, Kind string }

// Client identifies the sender of a request. ID and Host appear in group descriptions.
type Client struct {
	ID   string
	Host string // in Kafka's format, such as "/10.0.0.1"
	// MayDescribe reports whether the client may see a topic. The client's regular expressions match only such topics.
	// MayDescribe is set only for the consumer protocol.
	MayDescribe func(topic string) bool
	// Taken is called before the response, when a JoinGroup request leaves the coordinator's queue. The coordinator then
	// charges what it keeps to its own pool, and drops the request. Taken may be nil.
	Taken func()
}

// Host provides time, randomness and timers.
type Host = statemachine.Host[Record]

// Decision collects the effects of handling one request or timer: the records to append to the log, and the callbacks
// to run once those records are committed.
type Decision = statemachine.Decision[Record]
