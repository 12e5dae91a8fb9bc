package link

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/inventory"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const schemasTopic = "_schemas"

// filter selects names.
type filter struct{ include, exclude *regexp.Regexp }

// maxFilterBytes limits the expressions of a filter.
const maxFilterBytes = 64 << 10

func newFilter(include, exclude []string) (f filter, err error) {
	compile := func(expressions []string) *regexp.Regexp {
		for _, e := range expressions {
			if _, invalid := regexp.Compile(e); invalid != nil {
				err = fmt.Errorf("invalid filter %q: %w", e, invalid)
			}
		}
		joined := "^(?:" + strings.Join(expressions, "|") + ")$"
		if len(joined) > maxFilterBytes {
			err = fmt.Errorf("the filters exceed %d bytes", maxFilterBytes)
		}
		if len(expressions) == 0 || err != nil {
			return nil
		}
		compiled, invalid := regexp.Compile(joined)
		err = invalid
		return compiled
	}
	f = filter{compile(include), compile(exclude)}
	return f, err
}

func (f filter) has(name string) bool {
	return (f.include == nil || f.include.MatchString(name)) && (f.exclude == nil || !f.exclude.MatchString(name))
}

// selectTopics returns the topics that a link's filters select. It sets those apart that belong to the source's nodes, unless
// the link names them. gregor says whether that includes the topics of connectors, which would run on both clusters.
func selectTopics(spec wire.LinkSpec, l layout, gregor bool) (copied, leftOut []string) {
	f, _ := newFilter(spec.Topics, spec.ExcludeTopics) // it was checked when the link was created
	for _, name := range slices.Sorted(maps.Keys(l.topics)) {
		own := l.topics[name].IsInternal || strings.HasPrefix(name, "__amazon_msk") || gregor && holdsConnectors(name)
		switch {
		case kafka.IsInternal(name) || !f.has(name):
		case own && !slices.Contains(spec.Topics, name):
			leftOut = append(leftOut, name)
		default:
			copied = append(copied, name)
		}
	}
	return copied, leftOut
}

func holdsConnectors(topic string) bool { return kafka.IsServiceTopic(topic) && topic != schemasTopic }

// identify finds out whether the source runs Gregor. Callers ask only once that matters.
func (r *round) identify(t *task) error {
	if r.gregor != nil || r.layout.cluster != r.link.Cluster {
		return nil
	}
	gregor, err := givesStoredBatches(t, r.source)
	if err == nil {
		r.gregor = &gregor
	}
	return err
}

func givesStoredBatches(t *task, s Source) (bool, error) {
	request := &kmsg.ListGroupsRequest{Version: 4}
	wire.SetTag(&request.UnknownTags, wire.StoredTag, true)
	answer, err := call[*kmsg.ListGroupsResponse](t, s.Call, kafka.NoNode, request)
	return err == nil && wire.Tag(&answer.UnknownTags, wire.StoredTag, new(bool)), err
}

func (r *round) selection() (copied, leftOut []string) {
	if r.layout.cluster != r.link.Cluster {
		return nil, nil
	}
	return selectTopics(r.link.LinkSpec, r.layout, r.gregor == nil || *r.gregor)
}

func (r *round) selected() []string {
	copied, _ := r.selection()
	return copied
}

// outdatedTopics returns the new topics and those with new partitions, and in a thorough round all that are being copied.
func (r *round) outdatedTopics() []string {
	names := r.selected()
	if r.link.WithSchemas && r.layout.topics[schemasTopic] != nil && !slices.Contains(names, schemasTopic) {
		names = append(names, schemasTopic)
	}
	return slices.DeleteFunc(names, func(name string) bool {
		topic, linked := r.Image().LinkedTopic(name)
		if !linked || topic.Link != r.name {
			return false
		}
		found, err := r.layout.find(r.link, &topic)
		current := err == nil && r.topic(name).configs != nil && len(found.Partitions) <= int(r.Cluster.PartitionCount(name))
		return err != nil || topic.State != wire.Copying || current && !r.thorough
	})
}

// syncTopics copies topics, with their partitions and configs.
func (r *round) syncTopics(t *task, names []string) error {
	return eachBatch(t, names, func(t *task, some []string) error {
		request := &kmsg.DescribeConfigsRequest{Version: 4}
		for _, name := range some {
			request.Resources = append(request.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name})
		}
		response, err := call[*kmsg.DescribeConfigsResponse](t, r.source.Call, kafka.NoNode, request)
		if err != nil {
			return err
		}
		return each(t, response.Resources, 16, func(t *task, d kmsg.DescribeConfigsResponseResource) error {
			if slices.Contains(some, d.ResourceName) {
				err := r.syncTopic(t, d)
				r.topic(d.ResourceName).unsynced = err
			}
			return nil
		})
	})
}

// localOnly are the configs that describe a cluster's own replicas and storage.
var localOnly = regexp.MustCompile(`^(remote|local|restore|unclean)\.|replicas$|^ack\.durability$`)

// wanted returns the configs of a copy. They include what the source's brokers set, and those of its defaults that clients
// notice, because this cluster's may differ.
func (r *round) wanted(d kmsg.DescribeConfigsResponseResource) metadata.LinkedTopic {
	want, values, defaults := metadata.LinkedTopic{Synced: map[string]string{}, TombstoneMs: -1}, map[string]string{}, r.Configs()
	for _, c := range d.Configs {
		if c.Value == nil || c.Source == kmsg.ConfigSourceDefaultConfig && !inventory.Noticed(c.Name) {
			continue
		}
		key, set := config.TopicKey(c.Name), c.Source == kmsg.ConfigSourceDynamicTopicConfig
		switch values[c.Name] = *c.Value; {
		case key == nil || localOnly.MatchString(c.Name) || key.Check(*c.Value) != nil:
			if set {
				want.LeftOut = append(want.LeftOut, c.Name+"="+*c.Value)
			}
		case set || !inventory.Same(key, *c.Value, defaults.TopicString(c.Name)):
			want.Synced[c.Name] = *c.Value
		}
	}
	if maps.Copy(want.Synced, r.link.Configs); strings.Contains(values["cleanup.policy"], "compact") {
		want.TombstoneMs, _ = strconv.ParseInt(values["delete.retention.ms"], 10, 64)
		delete(want.Synced, config.Tiered)
	}
	slices.Sort(want.LeftOut)
	return want
}

func (r *round) syncTopic(t *task, d kmsg.DescribeConfigsResponseResource) error {
	name, source := d.ResourceName, r.layout.topics[d.ResourceName]
	if err := cmp.Or(refusal(source.ErrorCode, "Describe"), refusal(d.ErrorCode, "DescribeConfigs")); err != nil {
		return err
	}
	want := r.wanted(d)
	r.topic(name).configs = valuesOf(d)
	topic, linked := r.Image().LinkedTopic(name)
	if old := topic.TombstoneMs; linked && old >= 0 && r.now()-topic.CaughtUp > max(old, 3*r.interval.Milliseconds()) && (want.TombstoneMs < 0 || want.TombstoneMs > old) {
		want.TombstoneMs = old // a longer time brings no tombstone back, so it counts only once the copy has caught up
	}
	switch {
	case !linked:
		want.Name, want.Link, want.SourceID, want.State, want.CaughtUp = name, r.name, source.TopicID, wire.Copying, r.now()
		return r.create(t, want, len(source.Partitions))
	case topic.Link != r.name:
		return fmt.Errorf("the link %s has a topic with this name", topic.Link)
	case maps.Equal(want.Synced, topic.Synced) && slices.Equal(want.LeftOut, topic.LeftOut) && want.TombstoneMs == topic.TombstoneMs &&
		len(source.Partitions) <= int(r.Cluster.PartitionCount(name)) || topic.State != wire.Copying && topic.State != wire.Promoting:
		return nil
	}
	return t.change([]metadata.LinkedTopic{topic}, func(e *controller.Editor, now *metadata.LinkedTopic) error {
		changes, own := map[string]*string{}, e.Image().Configs(metadata.TopicResource, name)
		for _, key := range slices.AppendSeq(slices.Collect(maps.Keys(now.Synced)), maps.Keys(want.Synced)) {
			if value, _ := own.Get(key); value != now.Synced[key] {
				continue // it was changed here
			}
			changes[key] = nil
			if value, ok := want.Synced[key]; ok {
				changes[key] = &value
			}
		}
		if now.TombstoneMs < 0 {
			now.CaughtUp = r.now()
		}
		now.Synced, now.LeftOut, now.TombstoneMs = want.Synced, want.LeftOut, want.TombstoneMs
		return cmp.Or(e.Configure(name, changes), e.Grow(e.Image().Topic(name), len(source.Partitions)))
	})
}

func (r *round) create(t *task, topic metadata.LinkedTopic, partitions int) error {
	switch local := r.Image().Topic(topic.Name); {
	case topic.SourceID.IsZero():
		return errNoIDs
	case r.Replicas.HasStrays(topic.Name):
		return errors.New("this cluster has records of an earlier topic with this name: see \"gregor topic adopt\"")
	case local != nil && topic.Name != schemasTopic:
		return errors.New("this cluster has a topic with this name: delete it, or create the link again with --exclude-topics")
	case local != nil && !r.isUnused(t, local):
		return errors.New("this cluster's registry has schemas of its own, whose ids would collide: delete its topic, or create the link again with --exclude-topics")
	case local != nil:
		topic.ID, topic.Synced = local.ID, nil
	case replica.SettingsFrom(config.Layers{Topic: config.Static(topic.Synced).Layer()}).Hides():
		if gives, err := givesStoredBatches(t, r.source); !gives {
			return cmp.Or(err, errors.New("the topic hides records from consumers, and the source is too old to give them to a link: upgrade it"))
		}
	}
	return t.edit(func(e *controller.Editor) (err error) {
		old, taken := e.Image().LinkedTopic(topic.Name)
		if link, _ := e.Image().Link(r.name); taken || link.State != wire.Copying {
			return errOutdated
		}
		if topic.Run = old.Run + 1; topic.ID.IsZero() {
			topic.ID, err = e.CreateTopic(topic.Name, partitions, topic.Synced)
		}
		e.Add(topic.Record())
		return err
	})
}

var errNoIDs = errors.New("the source gives no topic ids: it needs inter.broker.protocol.version=2.8 or later")

func (r *round) isUnused(t *task, local *metadata.Topic) bool {
	p := local.Partitions[0]
	answer, err := call[*kmsg.ListOffsetsResponse](t, r.Cluster.Send, p.Leader, &kmsg.ListOffsetsRequest{Version: 6, ReplicaID: -1,
		Topics: []kmsg.ListOffsetsRequestTopic{{Topic: local.Name,
			Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: replica.LatestTimestamp}}}}})
	return err == nil && answer.Topics[0].Partitions[0].Offset == 0 && len(local.Partitions) == 1 && p.LeaderEpoch < storage.OwnEpoch
}
