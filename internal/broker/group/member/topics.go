package member

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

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

// TopicName returns the name of a topic in a request. Newer request versions identify topics by id.
func TopicName(topics Topics, byID bool, name string, id kafka.TopicID) (string, kafka.ErrorCode) {
	if !byID {
		return name, kafka.None
	}
	if name, ok := topics.NameOf(id); ok {
		return name, kafka.None
	}
	return "", kafka.UnknownTopicID
}

// CheckExists returns an error if a partition does not exist.
func CheckExists(topics Topics, topic string, partition int32) kafka.ErrorCode {
	if partition < 0 || partition >= topics.PartitionCount(topic) {
		return kafka.UnknownTopicOrPartition
	}
	return kafka.None
}

// ExistingTopics returns the named topics that exist, sorted by id.
func (t *Table) ExistingTopics(names []string) []assign.Topic {
	topics := []assign.Topic{}
	for _, name := range names {
		// The topic may be deleted between the two calls.
		n, id := t.Topics.PartitionCount(name), t.Topics.IDOf(name)
		if n > 0 && !id.IsZero() {
			topics = append(topics, assign.Topic{ID: id, Partitions: n})
		}
	}
	slices.SortFunc(topics, func(a, b assign.Topic) int { return slices.Compare(a.ID[:], b.ID[:]) })
	return topics
}

// TopicHash returns a topic's term in a metadata hash. The terms are added up, so they need a strong hash function:
// with FNV, small changes to the partition counts of two topics often cancel out.
func TopicHash(id kafka.TopicID, partitions int32) int64 {
	sum := sha256.Sum256(binary.BigEndian.AppendUint32(id[:], uint32(partitions)))
	return int64(binary.BigEndian.Uint64(sum[:]))
}

// SortNames returns a copy of the names, in order and without duplicates.
func SortNames(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

// SortPartitions sorts partitions in place, and returns them.
func SortPartitions(all []assign.Partition) []assign.Partition {
	slices.SortFunc(all, assign.Partition.Compare)
	return all
}

// ByTopic divides sorted partitions into one slice per topic.
func ByTopic(all []assign.Partition) (topics [][]assign.Partition) {
	for start, i := 0, 1; i <= len(all); i++ {
		if i == len(all) || all[i].Topic != all[start].Topic {
			topics = append(topics, all[start:i])
			start = i
		}
	}
	return topics
}
