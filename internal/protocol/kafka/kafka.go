// Package kafka defines types that all packages share: topics and their ids,
// partitions, nodes, producers and error codes.
//
// All types are plain values that can be compared, copied and used as map keys. The package imports no other Gregor
// package and knows nothing about the wire format.
package kafka

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
)

// Level is the release of Apache Kafka that Gregor is compatible with.
const Level = "4.4"

// NodeID is the id of a cluster member, Kafka's broker id.
type NodeID int32

// NoNode means that there is no node. The protocol uses the same value.
const NoNode NodeID = -1

// DebuggingReplica is the replica id with which ListOffsets looks beyond the high watermark.
const DebuggingReplica = -2

// TopicID identifies a topic (KIP-516). If a topic is deleted and recreated, it gets a new id.
type TopicID [16]byte

// IsZero reports whether the id is missing, as in old request versions, which identify topics by name.
func (id TopicID) IsZero() bool { return id == TopicID{} }

// String returns the id as Kafka's tools print it: 22 characters of unpadded URL-safe base64.
func (id TopicID) String() string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// ParseTopicID parses the output of String.
func ParseTopicID(s string) (TopicID, error) {
	raw, err := base64.RawURLEncoding.DecodeString(s)
	if err != nil || len(raw) != 16 {
		return TopicID{}, fmt.Errorf("invalid topic id %q: must be 22 characters of URL-safe base64", s)
	}
	return TopicID(raw), nil
}

// TopicPartition identifies a partition of a topic.
type TopicPartition struct {
	Topic     string
	Partition int32
}

func (tp TopicPartition) String() string { return tp.Topic + "-" + strconv.Itoa(int(tp.Partition)) }

// Compare orders partitions by topic name, then by number.
func (tp TopicPartition) Compare(other TopicPartition) int {
	if c := cmp.Compare(tp.Topic, other.Topic); c != 0 {
		return c
	}
	return cmp.Compare(tp.Partition, other.Partition)
}

// Producer identifies an idempotent producer (KIP-98): the id that the cluster assigned, and its epoch.
type Producer struct {
	ID    int64
	Epoch int16
}

// NoProducer is the Producer of batches that were not written by an idempotent producer.
var NoProducer = Producer{ID: -1, Epoch: -1}

// Internal topics.
const (
	GroupMetadataTopic    = "__consumer_offsets"
	TransactionStateTopic = "__transaction_state"
	ShareGroupStateTopic  = "__share_group_state"
)

// ClusterMetadataTopic is the name of the metadata log in the protocol. It is not a topic.
const ClusterMetadataTopic = "__cluster_metadata"

// MaxTopicName is the maximum length of a topic name.
const MaxTopicName = 249

// CheckTopicName returns an error if name is not a valid topic name. The messages resemble those of Apache Kafka,
// because tools look for them.
func CheckTopicName(name string) error {
	switch {
	case name == "":
		return errors.New("topic name is invalid: the empty string is not allowed")
	case name == "." || name == "..":
		return fmt.Errorf("topic name is invalid: '%s' is not allowed", name)
	case len(name) > MaxTopicName:
		return fmt.Errorf("topic name is invalid: the length of '%s' is longer than the max allowed length %d", name, MaxTopicName)
	}
	for _, c := range name {
		if !(c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '.' || c == '_' || c == '-') {
			return fmt.Errorf("topic name is invalid: '%s' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'", name)
		}
	}
	return nil
}

// IsInternal reports whether a topic is internal. Only clients with the client id __admin_client may produce to
// internal topics.
func IsInternal(topic string) bool {
	return topic == GroupMetadataTopic || topic == TransactionStateTopic || topic == ShareGroupStateTopic
}

// Members of a streams group can choose settings with these client tags. In Kafka, which ignores the tags, only the
// group's configs determine these settings.
const (
	// StreamsTagsFeature is the feature name that a broker advertises to show that it honors these tags. The feature
	// has no levels.
	StreamsTagsFeature = "streams.client.tags"
	// TopologyTag is the id of the member's topology. Only Go members have it.
	TopologyTag = "gregor.topology"
	// StoresTag is the number of the member's stores. A member that has it can add stores while others run.
	StoresTag = "gregor.stores"
	// SessionTimeoutTag is the member's session timeout in milliseconds.
	SessionTimeoutTag = "gregor.session.timeout.ms"
	// StandbysTag is the minimum number of standbys for each stateful task.
	StandbysTag = "gregor.num.standby.replicas"
	// WarmupsTag announces, with any value, that the member takes warm-up tasks. It reports an end offset for each copy, which
	// equals the copy's offset (0 if it reports none) when the task may move.
	WarmupsTag = "gregor.warmups"
)

// Each heartbeat response to a member with WarmupsTag has one of the first two statuses.
const (
	TasksPendingStatus  int8 = 100 // more tasks may be on their way to the member
	TasksCompleteStatus int8 = 101 // the member has all that it gets until the group changes
	TasksLeavingStatus  int8 = 102 // another member warms up one of its tasks
)

// The topics of the schema registry, and of the connectors that nodes run.
const (
	SchemasTopic          = "_schemas"
	SnapshotsTopic        = "_gregor-snapshots"
	ConnectorConfigsTopic = "_connect-configs"
	ConnectorOffsetsTopic = "_connect-offsets"
	ConnectorStatusTopic  = "_connect-status"
)

// IsServiceTopic reports whether a topic holds the state of the schema registry or of the connectors. These topics are
// compacted.
func IsServiceTopic(name string) bool {
	return name == SchemasTopic || name == ConnectorConfigsTopic || name == ConnectorOffsetsTopic || name == ConnectorStatusTopic
}
