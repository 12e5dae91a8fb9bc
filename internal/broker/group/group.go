// Package group is Kafka's group coordinator. It manages the members of consumer groups and their committed offsets.
// It supports the classic protocol (JoinGroup, SyncGroup, Heartbeat and LeaveGroup) and the consumer protocol of KIP-848
// (ConsumerGroupHeartbeat). It also manages the members of share groups (KIP-932) and streams groups (KIP-1071).
//
// Groups and offsets are stored in __consumer_offsets, in Kafka's own format. A response is held back until the records
// it depends on are committed. The exceptions are Heartbeat responses and JoinGroup responses that only return a new
// member id. Each request is answered exactly once. The coordinator is deterministic: the same requests at the same
// times always produce the same records.
//
// Package api calls a Service, which has one method per API. Package node tells the Service which partitions of
// __consumer_offsets this node leads. Callers check permissions first. The exceptions are OffsetFetch and subscriptions
// by regular expression: for these, the coordinator asks the caller which topics the client may see (see OffsetAccess
// and Client.MayDescribe). Callers must not change a request until it is answered. DESIGN.md has an overview.
package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Config holds the coordinator's settings. The comments name the corresponding broker configs.
type Config struct {
	Partitions             int32         // offsets.topic.num.partitions, used until the topic exists
	MinSessionTimeout      time.Duration // group.min.session.timeout.ms
	MaxSessionTimeout      time.Duration // group.max.session.timeout.ms
	InitialRebalanceDelay  time.Duration // group.initial.rebalance.delay.ms
	MaxSize                int           // group.max.size
	OffsetMetadataMaxBytes int           // offset.metadata.max.bytes, counted in UTF-16 code units as in Kafka
	OffsetsRetention       time.Duration // offsets.retention.minutes
	CommitTimeout          time.Duration // offsets.commit.timeout.ms
	OffsetsRetentionCheck  time.Duration // offsets.retention.check.interval.ms
	Memory                 *memory.Pool  // for groups, members and offsets; nil for no limit
	Consumer               ConsumerConfig
	Share                  ShareConfig
	Streams                StreamsConfig
}

// DefaultConfig returns Kafka's defaults.
func DefaultConfig() Config {
	return Config{
		Partitions:             50,
		MinSessionTimeout:      6 * time.Second,
		MaxSessionTimeout:      30 * time.Minute,
		InitialRebalanceDelay:  3 * time.Second,
		MaxSize:                1<<31 - 1,
		OffsetMetadataMaxBytes: 4096,
		OffsetsRetention:       7 * 24 * time.Hour,
		CommitTimeout:          5 * time.Second,
		OffsetsRetentionCheck:  10 * time.Minute,
		Consumer:               defaultConsumerConfig(),
	}
}

// newMemberTimeout is how long a new member can wait for its first generation. After that, the coordinator assumes that
// the client has failed, and removes the member. The timeout is longer than most session timeouts, because a rebalance
// can outlast a session timeout.
const newMemberTimeout = 5 * time.Minute

// Client identifies the sender of a request. ID and Host appear in group descriptions.
type Client struct {
	ID   string
	Host string // in Kafka's format, such as "/10.0.0.1"
	// MayDescribe reports whether the client may see a topic. The client's regular expressions match only such topics.
	// MayDescribe is set only for the consumer protocol.
	MayDescribe func(topic string) bool
	// Creator creates the internal topics of a streams group. It is set only for StreamsGroupHeartbeat.
	Creator TopicCreator
}

// Topics provides the topic metadata that the coordinator needs. Its methods may be called from any goroutine.
type Topics interface {
	// PartitionCount returns 0 if the topic does not exist.
	PartitionCount(topic string) int32
	// NameOf returns the name of a topic.
	NameOf(id kafka.TopicID) (name string, ok bool)
	// IDOf returns the zero id if the topic does not exist.
	IDOf(name string) kafka.TopicID
	// After visits the topics whose names sort after the given name, in order, until visit returns false.
	After(name string, visit func(name string) bool)
	// Version returns a number that increases whenever a topic or partition is created or deleted. It is at least 1.
	Version() int64
}

// group is a group of any protocol.
type group interface {
	// name returns the id of the group.
	name() string
	// listing returns what ListGroups shows.
	listing() listing
	// checkCommit reports whether a client can commit offsets. In a classic group, a valid commit outside of a
	// transaction also renews the member's session.
	checkCommit(c committer) kafka.ErrorCode
	// checkFetch reports whether a client can fetch offsets. A member of a consumer group sends its id and epoch.
	checkFetch(memberID *string, epoch int32) kafka.ErrorCode
	// checkDelete reports whether the group can be deleted now.
	checkDelete() kafka.ErrorCode
	// checkOffsetDelete reports whether the group's offsets can be deleted now. Even if so, the offsets of a topic
	// cannot be deleted while subscribes returns true for that topic.
	checkOffsetDelete() kafka.ErrorCode
	subscribes(topic string) bool
	// expiresFrom returns the start of an offset's retention period (KIP-211), or false if the offset cannot expire
	// now.
	expiresFrom(topic string, o *offset) (ms int64, ok bool)
	// unused reports whether the group can be removed once it has no offsets.
	unused() bool
	// tombstones returns the records that delete the group.
	tombstones() []Record
	// loaded starts a session for each member. It is called when the log has been replayed, and when a consumer group
	// has become a classic group.
	loaded()
	// close stops the group's timers and answers all waiting requests with code.
	close(code kafka.ErrorCode)
	// used returns the memory charged for the group's members. It may be called from any goroutine.
	used() int64
	// release returns the memory charged for the group's members to the pool.
	release()
}

// listing is the description of a group in ListGroups.
type listing struct{ protocolType, state, kind string }

// committer identifies the client that commits offsets.
type committer struct {
	memberID      string
	instanceID    *string
	generation    int32
	transactional bool // the client has sent TxnOffsetCommit
	request       *kmsg.OffsetCommitRequest
}
