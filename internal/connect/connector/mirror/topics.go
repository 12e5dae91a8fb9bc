package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// mirrors reports whether a source topic is mirrored.
func (t *task) mirrors(topic string) bool {
	return (t.hasHeartbeats(topic) || t.topics.matches(topic)) && !t.isInternal(topic) && !t.fromTarget(topic) && !t.host.HasState(t.remote(topic))
}

// findPartitions finds new partitions for this task, and stops reading those that no longer exist.
func (c *copier) findPartitions(ctx context.Context) ([]connect.SourceRecord, error) {
	found, err := admin.New(c.source, requestTimeout).Topics(ctx)
	if err != nil {
		return nil, err
	}
	ids := map[string]string{}
	for _, t := range found {
		ids[t.Name] = t.ID
	}
	copies, err := c.copies(ctx)
	if err != nil {
		return nil, err
	}
	for p := range maps.Clone(c.reading) {
		now, exists := ids[p.Topic]
		if c.reading[p] && (!exists || admin.IDsDiffer(c.reached[p].topicID, now) || c.reached[p].copyID != c.copyID(copies, p.Topic)) {
			c.forget(p.Topic)
		}
	}
	added, err := c.newPartitions(ctx, found, copies)
	if err == nil && len(added) > 0 {
		copies, err = c.copies(ctx) // with those that newPartitions has created
	}
	if err != nil {
		return nil, err
	}
	logs := slices.Concat(slices.Collect(maps.Values(added))...)
	for _, l := range logs {
		l.copyID = c.copyID(copies, l.Topic)
	}
	if logs, err = c.skipShared(ctx, logs, copies); err != nil {
		return nil, err
	}
	return c.begin(ctx, logs)
}

// copies returns the target's topics by name.
func (c *copier) copies(ctx context.Context) (map[string]admin.Topic, error) {
	listed, err := admin.New(c.target, requestTimeout).Topics(ctx)
	topics := map[string]admin.Topic{}
	for _, t := range listed {
		topics[t.Name] = t
	}
	return topics, err
}

// copyID returns the id of a topic's copy. It returns "" if there is none, or if transformations may choose another topic.
func (c *copier) copyID(copies map[string]admin.Topic, topic string) string {
	if c.config["transforms"] != "" {
		return ""
	}
	return copies[c.remote(topic)].ID
}

// begin starts to read partitions, and returns the positions to store. It stores a position even before it has read a
// record, so that a later task notices if the source deletes records in the meantime.
func (c *copier) begin(ctx context.Context, logs []*sourceLog) (positions []connect.SourceRecord, err error) {
	if err := c.examine(ctx, logs); err != nil {
		c.finding.early = examineDelay
		return nil, err
	}
	if err := c.learnRetentions(ctx, logs); err != nil {
		c.finding.early = examineDelay
		return nil, err
	}
	if err := c.passGaps(ctx, logs); err != nil {
		c.finding.early = examineDelay
		return nil, err
	}
	starts := map[*sourceLog]*position{}
	for _, l := range logs {
		if l.err != nil && c.latest {
			return nil, l.err
		} else if l.err != nil {
			c.finding.early = 5 * examineDelay
			c.host.Logger.Warn("cannot begin to copy a partition", "error", l.err)
			continue
		}
		if l.copyID == "" && l.at != nil && l.at.copyID != "" && c.config["transforms"] == "" {
			c.finding.early = examineDelay // a broker has yet to learn of the new copy
			continue
		}
		from, loss := l.resume()
		if loss != "" {
			if err := c.lose(loss); err != nil {
				return nil, err
			}
		}
		if c.latest {
			from = l.end
		}
		if starts[l] = l.at; l.at == nil || loss != "" || from != l.at.next || l.at.topicID != l.topicID {
			starts[l] = &position{topicID: l.topicID, next: from, epoch: -1}
		}
		unmarked := starts[l].whole.ms == 0
		if unmarked { // the copy is new, or an earlier release has stored the position
			starts[l].whole = mark{from, time.Now().UnixMilli()}
		}
		starts[l].watch = watch{backlog: l.end, goal: mark{l.end, time.Now().UnixMilli()}, previous: -1, storedMs: starts[l].whole.ms}
		if unmarked {
			starts[l].watch.backlog = 0
		}
		if starts[l] != l.at || l.at.copyID != l.copyID || l.unstored {
			starts[l].copyID = l.copyID
			positions = append(positions, c.store(l.TopicPartition, starts[l]))
		}
	}
	offsets := map[string]map[int32]kgo.Offset{}
	for l, at := range starts {
		if offsets[l.Topic] == nil {
			offsets[l.Topic] = map[int32]kgo.Offset{}
		}
		c.reading[l.TopicPartition], c.reached[l.TopicPartition], offsets[l.Topic][l.Partition] = true, at, kgo.NewOffset().At(at.next)
	}
	c.latest = false
	if len(starts) > 0 {
		c.marking.due = time.Time{}
	}
	c.consumer.AddConsumePartitions(offsets)
	c.warnOfGaps()
	return positions, nil
}

// newPartitions returns the partitions that the task has to start reading, by topic. It creates
// their topics on the target before the task copies records, so that those topics have the same number of partitions
// and the same configs as on the source.
func (c *copier) newPartitions(ctx context.Context, found []admin.Topic, copies map[string]admin.Topic) (map[string][]*sourceLog, error) {
	target := admin.New(c.target, requestTimeout)
	added := map[string][]*sourceLog{}
	refused, first := 0, error(nil)
	for chunk := range slices.Chunk(found, maxDescribed) {
		var missing []string
		for _, t := range chunk {
			if logs := c.newPartitionsOf(t); len(logs) > 0 {
				added[t.Name] = logs
				if len(copies[c.remote(t.Name)].Partitions) == 0 {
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
			err := c.prepare(ctx, target, t, len(copies[c.remote(t.Name)].Partitions), configs[t.Name])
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

// newPartitionsOf returns the partitions of a topic that the task has to start reading. If a task has read one of them
// before, the connector is not new, and so it reads all records of new partitions.
func (c *copier) newPartitionsOf(t admin.Topic) (logs []*sourceLog) {
	for _, p := range t.Partitions {
		if !c.reading[admin.TopicPartition{Topic: t.Name, Partition: p.Partition}] && !t.Internal && host.Owns(c.config, t.Name, p.Partition) && c.mirrors(t.Name) {
			l := c.logOf(t, p)
			l.at = cmp.Or(c.reached[l.TopicPartition], l.at)
			logs, c.latest = append(logs, l), c.latest && l.at == nil
		}
	}
	return logs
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
			c.setRetention(topic, slices.Collect(maps.Values(want[topic])))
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
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return nil, admin.Explain(err, "the mirror needs the permission DescribeConfigs on each of its topics, such as "+topics[0])
	}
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
