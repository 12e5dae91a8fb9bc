package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Topic is a topic and its partitions, sorted by number.
type Topic struct {
	Name       string
	ID         string
	Internal   bool // the brokers keep their own state in the topic, as they do in __consumer_offsets
	Partitions []Partition

	removing map[int32][]int32 // by partition, the replicas that its move removes; see NoteMoves
}

// Replication returns the largest replica count among the topic's partitions. After NoteMoves, a partition that is moving
// counts as it is going to be.
func (t Topic) Replication() int {
	n := 0
	for _, p := range t.Partitions {
		n = max(n, len(without(p.Replicas, t.removing[p.Partition])))
	}
	return n
}

// FreshTopics is like Topics for at least one name, but does not use the Kafka client's cache, which may still hold a
// deleted topic with the same name.
func (c *Client) FreshTopics(ctx context.Context, names ...string) ([]Topic, error) {
	request := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	if _, err := request.RequestWith(ctx, c.kafka); err != nil { // the response replaces what is cached
		return nil, err
	}
	return c.Topics(ctx, names...)
}

// Topics returns the named topics in the given order, or all topics sorted by name, internal ones included. It fails
// with a NotFoundError if any named topic does not exist.
func (c *Client) Topics(ctx context.Context, names ...string) ([]Topic, error) {
	details, err := c.admin.ListTopicsWithInternal(ctx, names...)
	if err != nil {
		return nil, err
	}
	topics := []Topic{}
	if len(names) == 0 {
		for _, d := range details.Sorted() {
			topics = append(topics, topicOf(d))
		}
		return topics, nil
	}
	for _, name := range names {
		d, ok := details[name]
		if !ok || isUnlisted(d.Err) {
			return nil, c.topicNotFound(ctx, name)
		}
		if invalid := kafka.CheckTopicName(name); invalid != nil {
			return nil, invalid
		}
		if d.Err != nil {
			return nil, fmt.Errorf("topic %q: %w", name, Explain(d.Err, ""))
		}
		topics = append(topics, topicOf(d))
	}
	return topics, nil
}

// isUnlisted reports whether a topic's error in a Metadata response means that the topic is not there. A whole topic has no leader
// while it is being created, or restored from the trash.
func isUnlisted(err error) bool {
	return errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.LeaderNotAvailable)
}

func (c *Client) topicNotFound(ctx context.Context, name string) error {
	e := &NotFoundError{Kind: "topic", Name: name}
	if topics, err := c.admin.ListTopicsWithInternal(ctx); err == nil {
		e.Known = topics.Names()
	}
	return e
}

func topicOf(d kadm.TopicDetail) Topic {
	t := Topic{Name: d.Topic, ID: kafka.TopicID(d.ID).String(), Internal: d.IsInternal, Partitions: []Partition{}}
	for _, p := range d.Partitions.Sorted() {
		one := Partition{Topic: p.Topic, Partition: p.Partition, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch,
			Replicas: append([]int32{}, p.Replicas...), ISR: append([]int32{}, p.ISR...), Offline: append([]int32{}, p.OfflineReplicas...)}
		if p.Err != nil {
			one.Error = Explain(p.Err, "").Error()
		}
		t.Partitions = append(t.Partitions, one)
	}
	return t
}

// NewTopic describes a topic to create.
type NewTopic struct {
	Name        string
	Partitions  int32 // -1 for the broker's default
	Replication int16 // -1 for the broker's default
	Configs     map[string]*string
	// Assignment contains the replicas of each partition. If it is set, Partitions and Replication must be -1. If it is
	// nil, the cluster chooses the replicas.
	Assignment map[int32][]int32
	DryRun     bool // only check whether the topic could be created

	// RestoredFrom tells the audit log where the records come from. It may be nil.
	RestoredFrom *wire.RestoreSource

	adopts *StrayTopic // the strays that become the topic's logs, or nil
}

// CreatedTopic is the outcome of creating a topic.
type CreatedTopic struct {
	Topic       string `json:"topic"`
	Created     bool   `json:"created"` // false if it already existed or could not be created
	Partitions  int32  `json:"partitions"`
	Replication int16  `json:"replication"`
	ID          string `json:"id"`
	Error       string `json:"error,omitempty"`
	// Configs includes the inherited ones. It is empty if the user may not describe them.
	Configs map[string]*string `json:"-"`
}

// CreateTopic creates a topic. If the topic exists, the error wraps kerr.TopicAlreadyExists.
func (c *Client) CreateTopic(ctx context.Context, t NewTopic) (CreatedTopic, error) {
	answer, err := c.createTopic(ctx, t)
	switch {
	case err == nil:
		configs := map[string]*string{}
		for _, c := range answer.Configs {
			configs[c.Name] = c.Value
		}
		created := CreatedTopic{Topic: t.Name, Created: !t.DryRun, Partitions: answer.NumPartitions, Replication: answer.ReplicationFactor,
			ID: kafka.TopicID(answer.TopicID).String(), Configs: configs}
		if created.Partitions < 0 {
			created.Partitions, created.Replication = c.sizeOf(ctx, t)
		}
		return created, nil
	case errors.Is(err, kerr.TopicAlreadyExists):
		return CreatedTopic{Topic: t.Name}, withCode(err, "topic %q already exists", t.Name)
	case errors.Is(err, kerr.InvalidReplicationFactor):
		if brokers, e := c.admin.ListBrokers(ctx); e == nil && int(t.Replication) > len(brokers) {
			return CreatedTopic{Topic: t.Name}, withCode(err, "create topic %q: %d replicas need %d brokers, but the cluster has %d", t.Name, t.Replication, t.Replication, len(brokers))
		}
	}
	return CreatedTopic{Topic: t.Name}, fmt.Errorf("create topic %q: %w", t.Name, err)
}

// sizeOf is for a topic that a user without DescribeConfigs has created, to whom the controller does not tell its size. What the
// user has not chosen and may not describe is -1.
func (c *Client) sizeOf(ctx context.Context, t NewTopic) (partitions int32, replicas int16) {
	if !t.DryRun {
		if topics, err := c.FreshTopics(ctx, t.Name); err == nil && len(topics[0].Partitions) > 0 {
			return int32(len(topics[0].Partitions)), int16(len(topics[0].Partitions[0].Replicas))
		}
	}
	return t.Partitions, t.Replication
}

func (c *Client) createTopic(ctx context.Context, t NewTopic) (answer kmsg.CreateTopicsResponseTopic, err error) {
	request, topic := kmsg.NewPtrCreateTopicsRequest(), kmsg.NewCreateTopicsRequestTopic()
	request.TimeoutMillis, request.ValidateOnly = int32(c.timeout.Milliseconds()), t.DryRun
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = t.Name, t.Partitions, t.Replication
	for key, value := range t.Configs { // any order
		config := kmsg.NewCreateTopicsRequestTopicConfig()
		config.Name, config.Value = key, value
		topic.Configs = append(topic.Configs, config)
	}
	for _, partition := range slices.Sorted(maps.Keys(t.Assignment)) {
		replicas := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
		replicas.Partition, replicas.Replicas = partition, t.Assignment[partition]
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, replicas)
	}
	if t.RestoredFrom != nil {
		wire.SetTag(&topic.UnknownTags, wire.RestoredFromTag, t.RestoredFrom)
	}
	if t.adopts != nil {
		wire.SetTag(&topic.UnknownTags, wire.AdoptTag, t.adopts.ID)
		wire.SetTag(&topic.UnknownTags, wire.AdoptEpochTag, t.adopts.epoch)
	}
	request.Topics = append(request.Topics, topic)
	response, err := request.RequestWith(ctx, c.kafka)
	if err != nil {
		return answer, err
	}
	if len(response.Topics) != 1 {
		return answer, errors.New("the broker's response does not contain the topic")
	}
	answer = response.Topics[0]
	return answer, codeError(answer.ErrorCode, answer.ErrorMessage)
}

// AddPartitions increases a topic's partition count to the given total.
func (c *Client) AddPartitions(ctx context.Context, topic string, total int) error {
	answers, err := c.admin.UpdatePartitions(ctx, total, topic)
	if err == nil {
		err = Explain(answers[topic].Err, answers[topic].ErrMessage)
	}
	if err != nil {
		return fmt.Errorf("increase topic %q to %d partitions: %w", topic, total, err)
	}
	return nil
}

// DeleteTopic deletes a topic and all its records.
func (c *Client) DeleteTopic(ctx context.Context, topic string) error {
	answer, err := c.admin.DeleteTopic(ctx, topic)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return c.topicNotFound(ctx, topic)
	}
	if err != nil {
		return fmt.Errorf("delete topic %q: %w", topic, Explain(err, answer.ErrMessage))
	}
	return nil
}

// Sizes returns how many bytes each partition of a topic uses on disk, including all replicas. It does not count
// replicas on brokers that do not respond, and then also returns an error.
func (c *Client) Sizes(ctx context.Context, topic Topic) (map[int32]int64, error) {
	set := kadm.TopicsSet{}
	for _, p := range topic.Partitions {
		set.Add(topic.Name, p.Partition)
	}
	sizes := map[int32]int64{}
	described, err := c.admin.DescribeAllLogDirs(ctx, set)
	described.Each(func(dir kadm.DescribedLogDir) {
		dir.Topics.Each(func(p kadm.DescribedLogDirPartition) {
			if !p.IsFuture {
				sizes[p.Partition] += p.Size
			}
		})
	})
	for _, p := range topic.Partitions {
		for _, id := range p.Replicas {
			if len(described[id]) == 0 && !errors.Is(err, kerr.ClusterAuthorizationFailed) {
				return sizes, fmt.Errorf("node %d has not reported its replicas", id)
			}
		}
	}
	return sizes, err
}

// RecordRules are a topic's requirements for its records.
type RecordRules struct {
	MaxBytes    int   // maximum batch size; 0 if the cluster does not report it
	KeyRequired bool  // the topic is compacted
	Timed       bool  // the topic has timed delivery
	Indexed     bool  // the topic has a key index
	Diverts     bool  // the topic makes dead letters of records that fail its validation
	Unknown     error // why the rules could not be read; nil if they were
}

// RecordRules returns a topic's requirements for its records.
func (c *Client) RecordRules(ctx context.Context, topic string) RecordRules {
	entries, err := c.Configs(ctx, TopicResource(topic))
	rules := RecordRules{Unknown: err}
	for _, e := range entries {
		if e.Value == nil {
			continue
		}
		switch e.Key {
		case "max.message.bytes":
			rules.MaxBytes, _ = strconv.Atoi(*e.Value)
		case "key.index.enable":
			rules.Indexed = isTrue(e.Value)
		case "timed.delivery.enable":
			rules.Timed = strings.EqualFold(*e.Value, "true")
		case "schema.validation.on.error":
			rules.Diverts = strings.EqualFold(*e.Value, "dead-letter")
		case "cleanup.policy":
			rules.KeyRequired = strings.Contains(*e.Value, "compact")
		}
	}
	return rules
}
