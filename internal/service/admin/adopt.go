package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// StrayTopic is the logs of one topic that nodes have kept although the metadata does not know them.
type StrayTopic struct {
	Topic      string  `json:"topic"`
	ID         string  `json:"id"`
	Partitions int     `json:"partitions"` // of which there are logs
	Offsets    int64   `json:"offsets"`    // in the newest log of each partition
	Size       int64   `json:"size"`       // of these logs, in bytes
	Nodes      []int32 `json:"nodes"`

	// Replaced is set for the old logs of damaged replicas, which the nodes delete once the new ones are in sync.
	Replaced bool `json:"replaced,omitempty"`

	holders map[int32][]int32 // by partition: the nodes that have a log, the one with the newest records first
	epoch   int32             // for the partitions that adopt the logs
}

// StrayTopics returns the logs that nodes have set aside, sorted by topic name. It also returns the nodes that do not
// answer, and may have more.
func (c *Client) StrayTopics(ctx context.Context) (topics []StrayTopic, down []int32, err error) {
	type replica struct {
		wire.StrayLog
		node int32
	}
	var all []replica
	brokers, err := c.Nodes.probed(ctx)
	for _, b := range brokers {
		if !b.Examined() {
			down = append(down, b.ID)
		}
		for _, s := range b.Health.Strays {
			all = append(all, replica{s, b.ID})
		}
	}
	slices.SortStableFunc(all, func(a, b replica) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.TopicID, b.TopicID), cmp.Compare(a.Partition, b.Partition),
			cmp.Compare(b.LastEpoch, a.LastEpoch), cmp.Compare(b.End, a.End)) // a longer log may end with uncommitted records
	})
	topics = []StrayTopic{}
	for i, r := range all {
		if i == 0 || r.TopicID != all[i-1].TopicID {
			topics = append(topics, StrayTopic{Topic: r.Topic, ID: r.TopicID, Replaced: r.Replaced, holders: map[int32][]int32{}})
		}
		t := &topics[len(topics)-1]
		t.epoch = max(t.epoch, r.LeaderEpoch+wire.AdoptEpochStep)
		if t.holders[r.Partition] == nil {
			t.Partitions, t.Offsets, t.Size = t.Partitions+1, t.Offsets+r.End-r.Start, t.Size+r.Size
		}
		if !slices.Contains(t.holders[r.Partition], r.node) {
			t.holders[r.Partition] = append(t.holders[r.Partition], r.node)
		}
		if i, known := slices.BinarySearch(t.Nodes, r.node); !known {
			t.Nodes = slices.Insert(t.Nodes, i, r.node)
		}
	}
	return topics, down, err
}

// maxAdoptedAtOnce is how many partitions one request creates. The controller limits the size of a change.
const maxAdoptedAtOnce = 5000

// Adopt makes strays the logs of a topic with the given name. If the metadata knows the topic but not all of its
// partitions, Adopt adds these, and reports that it has created no topic.
//
// The topic's configs are lost, and the default retention could delete its records at once. So the new topic keeps
// its records for ever, unless configs says otherwise.
func (c *Client) Adopt(ctx context.Context, t StrayTopic, name string, configs map[string]*string) (created bool, err error) {
	topics, err := c.Topics(ctx)
	if err != nil {
		return false, err
	}
	count, replicas := slices.Max(slices.Collect(maps.Keys(t.holders)))+1, 0
	for _, nodes := range t.holders { // any order
		replicas = max(replicas, len(nodes))
	}
	if i := slices.IndexFunc(topics, func(known Topic) bool { return known.ID == t.ID }); i >= 0 {
		known := topics[i]
		return false, c.adoptPartitions(ctx, t, known.Name, int32(len(known.Partitions)), count, len(known.Partitions[0].Replicas))
	}
	topic := NewTopic{Name: name, Partitions: -1, Replication: -1, Assignment: map[int32][]int32{}, adopts: &t,
		Configs: map[string]*string{"retention.ms": new("-1"), "retention.bytes": new("-1"), "cleanup.policy": new("delete")}}
	if kafka.IsServiceTopic(name) {
		topic.Configs = map[string]*string{"cleanup.policy": new("compact")}
	}
	maps.Copy(topic.Configs, configs)
	first := min(count, maxAdoptedAtOnce)
	for p := range first {
		topic.Assignment[p] = t.replicas(p, replicas, t.Nodes)
	}
	result, err := c.CreateTopic(ctx, topic)
	if err == nil && result.ID != t.ID {
		err = fmt.Errorf("the controller cannot adopt logs, and has created an empty topic %q: upgrade all nodes, and delete that topic", name)
	}
	if err != nil {
		return false, err
	}
	return true, c.adoptPartitions(ctx, t, name, first, count, replicas)
}

// adoptPartitions increases a topic's number of partitions.
func (c *Client) adoptPartitions(ctx context.Context, t StrayTopic, name string, from, to int32, replicas int) error {
	cluster, err := c.Nodes.brokers(ctx)
	var nodes []int32
	for _, b := range cluster.Brokers {
		nodes = append(nodes, b.ID)
	}
	for ; from < to && err == nil; from += maxAdoptedAtOnce {
		request, topic := kmsg.NewPtrCreatePartitionsRequest(), kmsg.NewCreatePartitionsRequestTopic()
		topic.Topic, topic.Count = name, min(from+maxAdoptedAtOnce, to)
		for p := from; p < topic.Count; p++ {
			topic.Assignment = append(topic.Assignment, kmsg.CreatePartitionsRequestTopicAssignment{Replicas: t.replicas(p, replicas, nodes)})
		}
		wire.SetTag(&topic.UnknownTags, wire.AdoptEpochTag, t.epoch)
		request.TimeoutMillis, request.Topics = int32(c.timeout.Milliseconds()), append(request.Topics, topic)
		var response *kmsg.CreatePartitionsResponse
		if response, err = request.RequestWith(ctx, c.kafka); err == nil && len(response.Topics) == 1 {
			err = codeError(response.Topics[0].ErrorCode, response.Topics[0].ErrorMessage)
		}
	}
	if err != nil {
		return fmt.Errorf("add partitions to topic %q: %w", name, err)
	}
	return nil
}

// replicas returns n nodes for a partition: those that have its logs, and then others.
func (t *StrayTopic) replicas(partition int32, n int, others []int32) []int32 {
	nodes := slices.Clone(t.holders[partition])
	for i := range others {
		if id := others[(i+int(partition))%len(others)]; !slices.Contains(nodes, id) {
			nodes = append(nodes, id)
		}
	}
	return nodes[:min(n, len(nodes))]
}

// DiscardStrays deletes a topic's strays.
func (c *Client) DiscardStrays(ctx context.Context, t StrayTopic) error {
	var failures []error
	for _, node := range t.Nodes {
		if _, err := c.repair(ctx, node, wire.Repair{DiscardStrays: t.ID}); err != nil {
			failures = append(failures, fmt.Errorf("discard the logs of %s on node %d: %w", t.Topic, node, err))
		}
	}
	return errors.Join(failures...)
}
