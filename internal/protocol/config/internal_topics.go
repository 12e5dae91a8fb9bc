package config

import (
	"slices"
	"strconv"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// InternalTopic is a topic that holds the state of a Kafka coordinator. The active controller creates the topic when a
// client first looks up the coordinator.
type InternalTopic struct {
	Name        string
	Coordinator int8 // the coordinator type in FindCoordinator requests
	// These fields hold the names of the broker configs that determine the topic's settings. MinISR is empty if the
	// topic has no such config.
	Partitions, ReplicationFactor, SegmentBytes, MinISR string
	// Compression is the topic's compression.type.
	Compression string
	// Pruned is set if the coordinator deletes obsolete records itself. Otherwise, the topic is compacted.
	Pruned bool
}

// Coordinator types in FindCoordinator requests.
const (
	GroupCoordinator       = 0
	TransactionCoordinator = 1
	ShareCoordinator       = 2
)

var internalTopics = []*InternalTopic{
	{
		Name: kafka.GroupMetadataTopic, Coordinator: GroupCoordinator, Compression: "producer",
		Partitions: "offsets.topic.num.partitions", ReplicationFactor: "offsets.topic.replication.factor",
		SegmentBytes: "offsets.topic.segment.bytes",
	},
	{
		Name: kafka.TransactionStateTopic, Coordinator: TransactionCoordinator, Compression: "uncompressed",
		Partitions: "transaction.state.log.num.partitions", ReplicationFactor: "transaction.state.log.replication.factor",
		SegmentBytes: "transaction.state.log.segment.bytes", MinISR: "transaction.state.log.min.isr",
	},
	{
		Name: kafka.ShareGroupStateTopic, Coordinator: ShareCoordinator, Compression: "producer", Pruned: true,
		Partitions:        "share.coordinator.state.topic.num.partitions",
		ReplicationFactor: "share.coordinator.state.topic.replication.factor",
		SegmentBytes:      "share.coordinator.state.topic.segment.bytes",
		MinISR:            "share.coordinator.state.topic.min.isr",
	},
}

// minSegmentBytes is the smallest valid segment.bytes of a topic.
const minSegmentBytes = 1 << 20

// Configs returns the topic-level configs as key-value pairs.
func (t *InternalTopic) Configs(l Layers) [][2]string {
	configs := [][2]string{
		{"cleanup.policy", "compact"},
		{"compression.type", t.Compression},
		{"segment.bytes", strconv.FormatInt(max(l.Int(t.SegmentBytes), minSegmentBytes), 10)},
	}
	if t.Pruned {
		configs[0][1] = "delete"
		configs = append(configs, [2]string{"retention.ms", "-1"}, [2]string{"retention.bytes", "-1"})
	}
	if t.MinISR != "" {
		configs = append(configs,
			[2]string{"min.insync.replicas", strconv.FormatInt(l.Int(t.MinISR), 10)},
			[2]string{"unclean.leader.election.enable", "false"})
	}
	return configs
}

// InternalTopicNamed returns the internal topic with the given name, or nil if there is none.
func InternalTopicNamed(name string) *InternalTopic {
	return internalTopic(func(t *InternalTopic) bool { return t.Name == name })
}

// CoordinatorTopic returns the topic for a coordinator type, or nil if there is no such coordinator.
func CoordinatorTopic(coordinator int8) *InternalTopic {
	return internalTopic(func(t *InternalTopic) bool { return t.Coordinator == coordinator })
}

func internalTopic(matches func(*InternalTopic) bool) *InternalTopic {
	if i := slices.IndexFunc(internalTopics, matches); i >= 0 {
		return internalTopics[i]
	}
	return nil
}
