package metadata

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Delta applies records to a base image. The result is a new image and a list of what has changed.
//
// An image is immutable, so each change needs a copy. Copying everything for each record would make changes to a large
// cluster expensive. Instead, the trees of the new image share their nodes with the base (copy-on-write), and a topic
// or partition is copied the first time that the delta changes it. Later records of the same delta change that copy in
// place.
//
// Subscribers use a delta to find out what they have to do. Instead of comparing the two images in full, they compare
// only the parts that the delta reports as changed.
//
// A delta is not safe for concurrent use until Image is called. After that it is read-only, and any goroutine may use
// it.
type Delta struct {
	base, next *Image
	finished   bool

	// Topics and partitions that this delta has copied or created. It may modify them in place.
	ownTopics     map[kafka.TopicID]*Topic
	ownPartitions map[*Partition]bool

	// What has changed since base.
	topics     map[kafka.TopicID]bool
	partitions map[PartitionID]bool
	configs    map[Resource]bool
	brokers    map[kafka.NodeID]bool
	users      bool
}

// PartitionID identifies a partition. Because it contains the topic id, it never refers to a partition of a later
// topic with the same name.
type PartitionID struct {
	Topic     kafka.TopicID
	Partition int32
}

// Compare orders partitions by topic id, then by number.
func (p PartitionID) Compare(other PartitionID) int {
	if c := bytes.Compare(p.Topic[:], other.Topic[:]); c != 0 {
		return c
	}
	return cmp.Compare(p.Partition, other.Partition)
}

// PartitionUpdate is a partition that a delta has changed.
type PartitionUpdate struct {
	Topic    *Topic     // in the new image
	Old, New *Partition // Old is nil for a new partition
}

// Base returns the image before the changes.
func (d *Delta) Base() *Image { return d.base }

// Image returns the image after the changes. No more records can be replayed after this call.
func (d *Delta) Image() *Image {
	d.finished = true
	d.ownTopics, d.ownPartitions = nil, nil
	return d.next
}

// TopicsCreated returns the new topics, sorted by name. A topic that was deleted and recreated is in both TopicsDeleted
// and TopicsCreated.
func (d *Delta) TopicsCreated() []*Topic { return d.topicsOnlyIn(d.next, d.base) }

// TopicsDeleted returns the deleted topics as they were in the base image, sorted by name.
func (d *Delta) TopicsDeleted() []*Topic { return d.topicsOnlyIn(d.base, d.next) }

func (d *Delta) topicsOnlyIn(in, notIn *Image) []*Topic {
	var topics []*Topic
	for id := range d.topics { // any order
		if t := in.TopicByID(id); t != nil && notIn.TopicByID(id) == nil {
			topics = append(topics, t)
		}
	}
	slices.SortFunc(topics, func(a, b *Topic) int { return cmp.Compare(a.Name, b.Name) })
	return topics
}

// PartitionsChanged returns new and changed partitions, sorted by topic name and number. It does not include
// partitions of deleted topics.
func (d *Delta) PartitionsChanged() []PartitionUpdate {
	var updates []PartitionUpdate
	for id := range d.partitions { // any order
		t := d.next.TopicByID(id.Topic)
		p := t.Partition(id.Partition)
		if p == nil {
			continue
		}
		updates = append(updates, PartitionUpdate{t, d.base.TopicByID(id.Topic).Partition(id.Partition), p})
	}
	slices.SortFunc(updates, func(a, b PartitionUpdate) int {
		return cmp.Or(cmp.Compare(a.Topic.Name, b.Topic.Name), cmp.Compare(a.New.Number, b.New.Number))
	})
	return updates
}

// ConfigsChanged returns the resources whose configs have changed.
func (d *Delta) ConfigsChanged() []Resource {
	return sorted(d.configs, Resource.Compare)
}

// BrokersChanged returns the brokers that were registered, changed or removed.
func (d *Delta) BrokersChanged() []kafka.NodeID { return sorted(d.brokers, cmp.Compare[kafka.NodeID]) }

// UsersChanged reports whether a user or a delegation token may have been deleted, or a user may have a new password.
func (d *Delta) UsersChanged() bool { return d.users }

func sorted[K comparable](set map[K]bool, compare func(a, b K) int) []K {
	keys := make([]K, 0, len(set))
	for k := range set { // any order
		keys = append(keys, k)
	}
	slices.SortFunc(keys, compare)
	return keys
}
