package grouptest

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Defaults enables all features, and gives all groups the default configs.
type Defaults struct{}

func (Defaults) GroupConfigs(string) config.Group { return config.Group{} }
func (Defaults) Enabled(string) bool              { return true }

// Topics is a set of topics that a test can change.
type Topics struct {
	Partitions   map[string]int32
	Incarnations map[string]byte // how many times a topic has been created or deleted
	Changes      int64           // how many times any topic has changed
}

// NewTopics returns topics with the given partition counts, and __consumer_offsets with one partition.
func NewTopics(partitions map[string]int32) *Topics {
	partitions[kafka.GroupMetadataTopic] = 1
	return &Topics{partitions, map[string]byte{}, 1}
}

func (t *Topics) PartitionCount(topic string) int32 { return t.Partitions[topic] }

// IDOf returns an id that consists of the topic's name and incarnation.
func (t *Topics) IDOf(name string) (id kafka.TopicID) {
	if t.Partitions[name] > 0 {
		copy(id[:], name)
		id[15] = t.Incarnations[name]
	}
	return id
}

func (t *Topics) NameOf(id kafka.TopicID) (string, bool) {
	name := NameIn(id)
	return name, t.IDOf(name) == id && t.Partitions[name] > 0
}

// NameIn returns the name in an id from Topics, even if the topic has been deleted.
func NameIn(id kafka.TopicID) string { return strings.TrimRight(string(id[:15]), "\x00") }

// After visits the topics whose names sort after the given name, in order.
func (t *Topics) After(name string, visit func(string) bool) {
	for _, topic := range slices.Sorted(maps.Keys(t.Partitions)) {
		if topic > name && t.Partitions[topic] > 0 && !visit(topic) {
			return
		}
	}
}

func (t *Topics) Version() int64 { return t.Changes }

// FixedTopics contains two topics: "t", which has 8 partitions, and __consumer_offsets. The int32 value is the number
// of partitions of __consumer_offsets.
type FixedTopics int32

func (f FixedTopics) PartitionCount(topic string) int32 {
	switch topic {
	case "t":
		return 8
	case kafka.GroupMetadataTopic:
		return int32(f)
	}
	return 0
}

func (FixedTopics) NameOf(kafka.TopicID) (string, bool) { return "", false }

func (FixedTopics) IDOf(string) kafka.TopicID { return kafka.TopicID{} }

func (FixedTopics) After(string, func(string) bool) {}

func (FixedTopics) Version() int64 { return 1 }

// ShowPartitions formats partitions of Topics, such as "[t/0 t/1]".
// ShowPartitions returns text such as [t/0 t/1].
func ShowPartitions(all []assign.Partition) string {
	var words []string
	for _, p := range all {
		words = append(words, fmt.Sprintf("%s/%d", NameIn(p.Topic), p.Number))
	}
	return "[" + strings.Join(words, " ") + "]"
}
