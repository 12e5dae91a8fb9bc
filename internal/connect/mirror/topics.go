package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/admin"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

// mirrors reports whether a source topic is mirrored.
func (t *task) mirrors(topic string) bool {
	return (t.hasHeartbeats(topic) || t.topics.matches(topic)) && !t.isInternal(topic) && !t.fromTarget(topic) && !t.host.HasState(t.remote(topic))
}

// findPartitions finds new partitions for this task, and stops reading those that no longer exist.
func (c *copier) findPartitions(ctx context.Context) (positions []connect.SourceRecord, err error) {
	found, err := admin.New(c.source, requestTimeout).Topics(ctx)
	if err != nil {
		return nil, err
	}
	ids := map[string]string{}
	for _, t := range found {
		ids[t.Name] = t.ID
	}
	for p, id := range maps.Clone(c.reading) {
		if now, exists := ids[p.Topic]; !exists || replaced(id, now) {
			c.forget(p.Topic)
		}
	}
	added, err := c.newPartitions(ctx, found)
	if err != nil {
		return nil, err
	}
	if c.latest && len(added) > 0 {
		if positions, err = c.skipExisting(ctx, added, ids); err != nil {
			return nil, err
		}
	}
	c.latest = false
	for topic, offsets := range added {
		for partition := range offsets {
			c.reading[admin.TopicPartition{Topic: topic, Partition: partition}] = ids[topic]
		}
	}
	c.consumer.AddConsumePartitions(added)
	return positions, nil
}

// newPartitions returns the partitions that the task has to start reading, with their starting offsets. It creates
// their topics on the target before the task copies records, so that those topics have the same number of partitions
// and the same configs as on the source.
func (c *copier) newPartitions(ctx context.Context, found []admin.Topic) (map[string]map[int32]kgo.Offset, error) {
	target := admin.New(c.target, requestTimeout)
	listed, err := target.Topics(ctx)
	if err != nil {
		return nil, err
	}
	existing := map[string]int{}
	for _, t := range listed {
		existing[t.Name] = len(t.Partitions)
	}
	added := map[string]map[int32]kgo.Offset{}
	refused, first := 0, error(nil)
	for chunk := range slices.Chunk(found, maxDescribed) {
		var missing []string
		for _, t := range chunk {
			if offsets := c.newPartitionsOf(t); len(offsets) > 0 {
				added[t.Name] = offsets
				if existing[c.remote(t.Name)] == 0 {
					missing = append(missing, t.Name)
				}
			}
		}
		configs, err := describeConfigs(ctx, c.source, missing)
		if err != nil {
			return nil, err
		}
		for _, t := range chunk {
			if added[t.Name] == nil {
				continue
			}
			err := c.prepare(ctx, target, t, existing[c.remote(t.Name)], configs[t.Name])
			var code *kerr.Error
			if errors.As(err, &code) && !code.Retriable { // for example, the alias prefix makes the name too long
				delete(added, t.Name)
				refused, first = refused+1, cmp.Or(first, err)
			} else if err != nil {
				return nil, err
			}
		}
	}
	if len(added)+len(c.reading) == 0 && (errors.Is(first, kerr.TopicAuthorizationFailed) || errors.Is(first, kerr.ClusterAuthorizationFailed)) {
		return nil, first // the connector probably lacks this permission for all topics
	}
	if refused > 0 {
		c.host.Logger.Error("the target rejected some topics", "count", refused, "first", first)
	}
	return added, nil
}

// newPartitionsOf returns the partitions of a topic that the task has to start reading, with their starting offsets.
func (c *copier) newPartitionsOf(t admin.Topic) map[int32]kgo.Offset {
	offsets := map[int32]kgo.Offset{}
	for _, one := range t.Partitions {
		p := admin.TopicPartition{Topic: t.Name, Partition: one.Partition}
		if _, reading := c.reading[p]; !reading && !t.Internal && worker.Owns(c.config, t.Name, p.Partition) && c.mirrors(t.Name) {
			offsets[p.Partition] = c.start(p, t.ID)
		}
	}
	return offsets
}

// skipExisting sets each starting offset in the added map to the end of its partition, and returns the positions to
// store. Only the tasks of a new connector call it. A task that finds stored positions knows that the connector is not
// new, and reads all records of new partitions.
func (c *copier) skipExisting(ctx context.Context, added map[string]map[int32]kgo.Offset, ids map[string]string) (positions []connect.SourceRecord, err error) {
	ends, err := admin.New(c.source, requestTimeout).EndOffsets(ctx, slices.Collect(maps.Keys(added))...)
	if err != nil {
		return nil, err
	}
	for topic, offsets := range added {
		for partition := range offsets {
			end, err := ends.Of(topic, partition)
			if err != nil {
				return nil, fmt.Errorf("find the end of partition %d of topic %s: %w", partition, topic, err)
			}
			offsets[partition] = kgo.NewOffset().At(end)
			positions = append(positions, c.position(admin.TopicPartition{Topic: topic, Partition: partition}, ids[topic], end-1, 0))
		}
	}
	return positions, nil
}

// prepare makes sure that source topic t exists on the target and has enough partitions. The partitions argument is the
// topic's current partition count on the target, or 0 if the topic does not exist there. A new topic is created with
// the given configs, which come from the source.
func (c *copier) prepare(ctx context.Context, target *admin.Client, t admin.Topic, partitions int, configs map[string]kadm.Config) error {
	name := c.remote(t.Name)
	if partitions >= len(t.Partitions) {
		return nil
	}
	if partitions > 0 {
		err := target.AddPartitions(ctx, name, len(t.Partitions))
		if errors.Is(err, kerr.InvalidPartitions) { // another task added the partitions first
			return nil
		}
		return err
	}
	topic := admin.NewTopic{Name: name, Partitions: int32(len(t.Partitions)), Replication: int16(c.config.Int("replication.factor")), Configs: map[string]*string{}}
	for key, config := range configs {
		if config.Source != kmsg.ConfigSourceDefaultConfig && config.Value != nil && !c.unwanted.MatchString(key) {
			topic.Configs[key] = config.Value
		}
	}
	_, err := target.CreateTopic(ctx, topic)
	if errors.Is(err, kerr.InvalidConfig) {
		topic.Configs = nil // copyConfigs later copies the configs that the target accepts
		_, err = target.CreateTopic(ctx, topic)
	}
	if errors.Is(err, kerr.TopicAlreadyExists) {
		return nil
	}
	return err
}

// maxDescribed is the maximum number of topics in a DescribeConfigs request.
const maxDescribed = 200

// copyConfigs copies the configs of topics whose first partition belongs to this task.
func (c *copier) copyConfigs(ctx context.Context) ([]connect.SourceRecord, error) {
	var topics []string
	for p := range c.reading {
		if p.Partition == 0 {
			topics = append(topics, p.Topic)
		}
	}
	for chunk := range slices.Chunk(topics, maxDescribed) {
		names := make([]string, len(chunk))
		for i, topic := range chunk {
			names[i] = c.remote(topic)
		}
		want, err := describeConfigs(ctx, c.source, chunk)
		if err != nil {
			return nil, err
		}
		have, err := describeConfigs(ctx, c.target, names)
		if err != nil {
			return nil, err
		}
		for i, topic := range chunk {
			var changes []admin.ConfigChange
			for _, change := range configChanges(want[topic], have[names[i]]) {
				if !c.unwanted.MatchString(change.Key) {
					changes = append(changes, change)
				}
			}
			c.changeConfigs(ctx, names[i], changes)
		}
	}
	return nil, nil
}

func describeConfigs(ctx context.Context, client *kgo.Client, topics []string) (map[string]map[string]kadm.Config, error) {
	described, err := kadm.NewClient(client).DescribeTopicConfigs(ctx, topics...)
	if err != nil {
		return nil, admin.Explain(err, "")
	}
	all := map[string]map[string]kadm.Config{}
	for _, topic := range described {
		if topic.Err != nil && !errors.Is(topic.Err, kerr.UnknownTopicOrPartition) {
			return nil, fmt.Errorf("read the configs of topic %s: %w", topic.Name, admin.Explain(topic.Err, topic.ErrMessage))
		}
		all[topic.Name] = map[string]kadm.Config{}
		for _, config := range topic.Configs {
			all[topic.Name][config.Key] = config
		}
	}
	return all, nil
}

// configChanges returns the changes that make a topic on the target behave like the one on the source. It also copies
// values that are set as broker-level defaults on the source. Configs that the target does not know are left out.
func configChanges(source, target map[string]kadm.Config) (changes []admin.ConfigChange) {
	for _, key := range slices.Sorted(maps.Keys(source)) {
		want := source[key]
		have, known := target[key]
		own := have.Source == kmsg.ConfigSourceDynamicTopicConfig
		switch {
		case !known || want.Sensitive:
		case key == "max.message.bytes" && number(have.Value) >= number(want.Value):
			// Keep the target's larger limit: a record can need more space on the target, for example because it is not
			// compressed there.
		case want.Source == kmsg.ConfigSourceDefaultConfig && own:
			changes = append(changes, admin.ConfigChange{Key: key})
		case want.Source != kmsg.ConfigSourceDefaultConfig && want.Value != nil && (have.Value == nil || *have.Value != *want.Value):
			changes = append(changes, admin.ConfigChange{Key: key, Value: want.Value})
		}
	}
	return changes
}

func number(value *string) int {
	if value == nil {
		return 0
	}
	n, _ := strconv.Atoi(*value)
	return n
}

// changeConfigs changes the configs of a topic. If the target rejects some changes, changeConfigs still applies the
// rest.
func (c *copier) changeConfigs(ctx context.Context, topic string, changes []admin.ConfigChange) {
	target, resource := admin.New(c.target, requestTimeout), admin.TopicResource(topic)
	if target.AlterConfigs(ctx, resource, changes, false) == nil {
		return
	}
	for _, change := range changes {
		if err := target.AlterConfigs(ctx, resource, []admin.ConfigChange{change}, false); err != nil {
			c.host.Logger.Warn("cannot copy a config", "topic", topic, "config", change.Key, "error", err)
		}
	}
}
