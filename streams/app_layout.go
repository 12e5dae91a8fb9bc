package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/internal/deploy"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/internal/order"
	"github.com/gregorhq/gregor/streams/internal/placement"
)

type partition = engine.Partition

// topicLayout describes a topology's topics on the cluster. It determines which task reads which partitions.
type topicLayout struct {
	topology      *Topology
	partitions    map[string]int32    // partition count of each topic
	topics        map[int][]string    // topics that each subtopology reads
	subtopologyOf map[string]int      // subtopology that reads each topic
	sources       []string            // all source topics
	globals       []string            // topics of global tables
	repartition   map[string]bool     // whether a source topic is a repartition topic
	fromEnd       map[string]bool     // whether to start at the end of a source topic if the group has no offset
	matched       map[*node][]string  // topics that each pattern matches
	ids           map[string][16]byte // IDs of all source topics and changelogs
	changelogs    map[string]int32    // partition count of each internal changelog
	storesByInput map[string][]string // the stores that the records of each source topic reach
	plan          *order.Plan
	keys          *placement.Layout
}

// taskOf returns the task that reads a partition.
func (d *topicLayout) taskOf(p partition) (taskID, bool) {
	g, ok := d.subtopologyOf[p.Topic]
	return taskID{Subtopology: g, Partition: p.Number}, ok
}

// partitionsOf returns the partitions that a task reads.
func (d *topicLayout) partitionsOf(id taskID) (all []partition) {
	for _, topic := range d.topics[id.Subtopology] {
		if id.Partition < d.partitions[topic] {
			all = append(all, partition{Topic: topic, Number: id.Partition})
		}
	}
	return all
}

func (d *topicLayout) cursorAt(topic string, offsets map[int32]int64) follow.Cursor {
	return follow.Cursor{Topic: topic, ID: d.ids[topic], Next: maps.Clone(offsets), Fixed: true}
}

// nameOf returns the name of a topic in a commit response. The response identifies the topic by name or, on newer
// brokers, by ID.
func (d *topicLayout) nameOf(t kmsg.OffsetCommitResponseTopic) string {
	if t.Topic != "" {
		return t.Topic // checked first, because older brokers have no IDs, and all IDs in d.ids are then zero
	}
	for topic, id := range d.ids {
		if id == t.TopicID {
			return topic
		}
	}
	return t.Topic
}

// tasks returns all tasks. A subtopology has one task for each partition of the source topic that has the most
// partitions.
func (d *topicLayout) tasks() (all []taskID) {
	for g, topics := range d.topics {
		most := int32(0)
		for _, t := range topics {
			most = max(most, d.partitions[t])
		}
		for p := range most {
			all = append(all, taskID{Subtopology: g, Partition: p})
		}
	}
	slices.SortFunc(all, taskID.Compare)
	return all
}

// complete creates the internal topics that do not exist yet, and looks up the ids.
func (d *topicLayout) complete(ctx context.Context, admin *kadm.Client, existing kadm.TopicDetails, t *Topology, c Config) error {
	if err := d.createInternalTopics(ctx, admin, existing, t, c); err != nil {
		return err
	}
	return d.lookUpIDs(ctx, admin)
}

// planTopics determines the partition count of each topic, given the topics that already exist on the cluster.
func planTopics(t *Topology, c Config, existing kadm.TopicDetails) (*topicLayout, error) {
	d := &topicLayout{partitions: map[string]int32{}, topics: map[int][]string{}, subtopologyOf: map[string]int{}, repartition: map[string]bool{}, fromEnd: map[string]bool{}, matched: map[*node][]string{}}
	d.topology = t
	d.collectTopics(t, c)
	if err := d.matchPatterns(t, existing); err != nil {
		return nil, err
	}
	for _, topic := range slices.Concat(d.sources, d.globals) {
		if detail, ok := existing[topic]; ok && detail.Err == nil {
			d.partitions[topic] = int32(len(detail.Partitions))
		} else if !d.repartition[topic] {
			return nil, brokers.Permanent(missingSource{topic})
		}
	}
	if err := d.resolvePartitions(t, c); err != nil {
		return nil, err
	}
	d.changelogs = map[string]int32{}
	for g, topics := range d.topics { // none for a subtopology whose pattern matches no topic yet
		for changelog := range t.changelogsOf(g, c) {
			for _, topic := range topics {
				d.changelogs[changelog] = max(d.changelogs[changelog], d.partitions[topic])
			}
		}
	}
	d.storesByInput, d.plan = t.storesByInput(d, c), t.planOrder(d, c)
	d.keys = d.describeKeys(c)
	return d, t.checkCopartition(d, c)
}

// lookUpIDs fills d.ids. It retries, because brokers may not know about new topics yet.
func (d *topicLayout) lookUpIDs(ctx context.Context, admin *kadm.Client) error {
	if len(d.sources) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	topics := slices.Concat(d.sources, deploy.Without(slices.Collect(maps.Keys(d.changelogs)), d.sources))
	pauses := backoff.New(50*time.Millisecond, 50*time.Millisecond)
	for {
		d.ids = map[string][16]byte{}
		existing, err := admin.ListTopics(ctx, topics...)
		if err != nil {
			return fmt.Errorf("streams: look up the IDs of topics %v: %w", topics, err)
		}
		for topic, detail := range existing {
			if detail.Err == nil {
				d.ids[topic] = detail.ID
			}
		}
		if len(d.ids) == len(topics) {
			return nil
		}
		if err := pauses.Wait(ctx); err != nil {
			return fmt.Errorf("streams: look up the IDs of topics %v: %w", topics, err)
		}
	}
}

// collectTopics adds the topics that the topology reads by name.
func (d *topicLayout) collectTopics(t *Topology, c Config) {
	for g, group := range t.subtopologies {
		for _, n := range group.nodes {
			if n.kind != sourceNode {
				continue
			}
			for _, name := range n.topics {
				topic := c.topic(name, n.internal)
				if n.global {
					d.globals = append(d.globals, topic)
					continue
				}
				d.subtopologyOf[topic], d.repartition[topic], d.fromEnd[topic] = g, n.internal, n.reset == Latest
				d.topics[g] = append(d.topics[g], topic)
				d.sources = append(d.sources, topic)
			}
		}
	}
}

// matchPatterns adds the topics that match a pattern. It skips Kafka's internal topics and those that the topology
// reads by name.
func (d *topicLayout) matchPatterns(t *Topology, existing kadm.TopicDetails) error {
	named := slices.Concat(d.sources, d.globals)
	matchedBy := map[string]*node{}
	for g, group := range t.subtopologies {
		for _, n := range group.nodes {
			if n.pattern == nil {
				continue
			}
			for _, topic := range existing.Names() {
				if existing[topic].Err != nil || existing[topic].IsInternal || !n.pattern.MatchString(topic) || slices.Contains(named, topic) {
					continue
				}
				describesState := strings.HasSuffix(topic, manifest.TopicName) || strings.HasSuffix(topic, manifest.PositionsSuffix)
				if describesState || manifest.IsJournal(topic) {
					continue
				}
				if other := matchedBy[topic]; other != nil {
					return brokers.Permanent(fmt.Errorf("streams: topic %s matches two patterns: at %s and at %s", topic, other.position, n.position))
				}
				matchedBy[topic] = n
				d.matched[n] = append(d.matched[n], topic)
				d.subtopologyOf[topic], d.fromEnd[topic] = g, n.reset == Latest
				d.topics[g] = append(d.topics[g], topic)
				d.sources = append(d.sources, topic)
			}
		}
	}
	return nil
}

// resolvePartitions determines the partition count of each repartition topic. Unless a count is configured, it uses the
// highest count among the topics that feed the repartition topic. Repartition topics can feed each other, so this takes
// several passes. Afterward, it gives topics that are joined with each other the same count, as Java does.
func (d *topicLayout) resolvePartitions(t *Topology, c Config) error {
	configured := map[string]bool{}
	for _, in := range t.repartitions {
		if topic := c.topic(in.name, true); in.partitions > 0 {
			d.partitions[topic], configured[topic] = int32(in.partitions), true
		}
	}
	for range t.repartitions {
		for _, in := range t.repartitions {
			if topic := c.topic(in.name, true); d.partitions[topic] == 0 {
				d.partitions[topic] = d.maxUpstreamPartitions(t, in.name)
			}
		}
	}
	for _, topics := range d.copartitionedTopics(t, c) {
		d.alignPartitions(topics, configured)
	}
	for _, in := range t.repartitions {
		if topic := c.topic(in.name, true); d.partitions[topic] == 0 {
			return brokers.Permanent(streamhook.Advise(fmt.Errorf("streams: cannot determine the number of partitions of %s", topic), "use WithPartitions"))
		}
	}
	return nil
}

// copartitionedTopics returns the sets of topics that must have the same number of partitions. It merges sets that have
// a topic in common.
func (d *topicLayout) copartitionedTopics(t *Topology, c Config) (sets [][]string) {
	for _, same := range t.copartitions {
		var merged []string
		for _, n := range same.nodes {
			merged = append(merged, d.topicsOf(n, c)...)
		}
		var others [][]string
		for _, set := range sets {
			if slices.ContainsFunc(set, func(topic string) bool { return slices.Contains(merged, topic) }) {
				merged = append(merged, set...)
			} else {
				others = append(others, set)
			}
		}
		sets = append(others, merged)
	}
	return sets
}

// alignPartitions sets the partition count of each repartition topic in a set of joined topics, unless the application
// has configured it. It uses the count of the ordinary source topics in the set. If the set contains only repartition
// topics, it uses the count configured for one of them, or else the highest count in the set (Java's
// CopartitionedTopicsEnforcer).
func (d *topicLayout) alignPartitions(topics []string, configured map[string]bool) {
	var ofSources, ofConfigured, highest int32
	for _, topic := range topics {
		n := d.partitions[topic]
		switch {
		case !d.repartition[topic]:
			ofSources = max(ofSources, n)
		case configured[topic]:
			ofConfigured = max(ofConfigured, n)
		default:
			highest = max(highest, n)
		}
	}
	for _, topic := range topics {
		if d.repartition[topic] && !configured[topic] {
			d.partitions[topic] = cmp.Or(ofSources, ofConfigured, highest)
		}
	}
}

// maxUpstreamPartitions returns the highest partition count among the topics that feed a repartition topic.
func (d *topicLayout) maxUpstreamPartitions(t *Topology, name string) (most int32) {
	for g, group := range t.subtopologies {
		for _, n := range group.nodes {
			if n.kind == sinkNode && n.internal && n.target == "topic: "+name {
				for _, topic := range d.topics[g] {
					most = max(most, d.partitions[topic])
				}
			}
		}
	}
	return most
}

// checkCopartition returns an error if topics that are joined have different numbers of partitions.
func (t *Topology) checkCopartition(d *topicLayout, c Config) error {
	var errs []error
	for _, same := range t.copartitions {
		var first string
		for _, n := range same.nodes {
			for _, topic := range d.topicsOf(n, c) {
				if first == "" {
					first = topic
				}
				if d.partitions[topic] != d.partitions[first] {
					problem := fmt.Errorf("%s: cannot join topics %s and %s: they have %d and %d partitions",
						same.position, first, topic, d.partitions[first], d.partitions[topic])
					errs = append(errs, streamhook.Advise(problem, d.joinRemedy(first, topic, c)))
				}
			}
		}
	}
	if len(errs) > 0 {
		return brokers.Permanent(errors.Join(errs...))
	}
	return nil
}

// topicsOf returns the source topics whose records reach a node.
func (d *topicLayout) topicsOf(n *node, c Config) (topics []string) {
	if n.kind == sourceNode {
		topics = slices.Clone(d.matched[n])
		for _, name := range n.topics {
			topics = append(topics, c.topic(name, n.internal))
		}
		return topics
	}
	for _, p := range n.parents {
		topics = append(topics, d.topicsOf(p, c)...)
	}
	return topics
}

// checkPartitions returns an error if an existing internal topic has the wrong number of partitions.
func (d *topicLayout) checkPartitions(existing kadm.TopicDetails, c Config) error {
	for _, topic := range existing.Names() {
		needed := d.changelogs[topic]
		if d.repartition[topic] {
			needed = d.partitions[topic]
		}
		if has := len(existing[topic].Partitions); needed > 0 && existing[topic].Err == nil && has != int(needed) {
			problem := fmt.Errorf("streams: internal topic %s has %d partitions, but the topology needs %d", topic, has, needed)
			return brokers.Permanent(streamhook.Advise(problem, d.growthRemedy(topic, int32(has), c)))

		}
	}
	return nil
}

// createInternalTopics creates missing internal topics.
func (d *topicLayout) createInternalTopics(ctx context.Context, admin *kadm.Client, existing kadm.TopicDetails, t *Topology, c Config) error {
	exists := func(topic string) bool {
		detail, ok := existing[topic]
		return ok && detail.Err == nil
	}
	for _, in := range t.repartitions {
		topic := c.topic(in.name, true)
		if exists(topic) {
			continue
		}
		if err := c.createTopic(ctx, admin, topic, d.partitions[topic], repartitionConfig()); err != nil {
			return err
		}
	}
	for g := range d.topics {
		for topic, s := range t.changelogsOf(g, c) {
			if exists(topic) {
				continue
			}
			if err := c.createChangelog(ctx, admin, topic, d.changelogs[topic], s); err != nil {
				return err
			}
		}
	}
	return nil
}

// createChangelog falls back on Java's configs if the cluster's policy demands a retention.
func (c Config) createChangelog(ctx context.Context, admin *kadm.Client, topic string, partitions int32, s *storeNode) error {
	own := describeChangelog(s).WithoutRetention()
	err := c.createTopic(ctx, admin, topic, partitions, changelogConfig(s))
	if len(own) == 0 || !errors.Is(err, kerr.PolicyViolation) {
		return err
	}
	if err := c.createTopic(ctx, admin, topic, partitions, javaChangelogConfig(s)); err != nil {
		return err
	}
	c.Logger.Warn(fmt.Sprintf(`%s: exempt the topic from the cluster's policy, and run "%s"`, deploy.RetentionIsOn, deploy.AlterCommand(topic, own)),
		"application", c.ApplicationID, "topic", topic, "error", err)
	return nil
}

// createTopic creates an internal topic, unless another instance has been faster.
func (c Config) createTopic(ctx context.Context, admin *kadm.Client, topic string, partitions int32, config map[string]*string) error {
	for key, value := range c.InternalTopicConfigs {
		config[key] = &value
	}
	_, err := admin.CreateTopic(ctx, partitions, c.ReplicationFactor, config, topic)
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return fmt.Errorf("streams: create topic %s: %w", topic, err)
	}
	return nil
}

// changelogsOf returns a subtopology's stores that have internal changelog topics, keyed by changelog topic name.
func (t *Topology) changelogsOf(subtopology int, c Config) map[string]*storeNode {
	changelogs := map[string]*storeNode{}
	for _, n := range t.subtopologies[subtopology].nodes {
		for _, name := range n.stores {
			if s := t.stores[name]; s.logged && !s.global && s.changelog == "" {
				changelogs[c.ApplicationID+"-"+name+"-changelog"] = s
			}
		}
	}
	return changelogs
}

// repartitionConfig returns the settings that Java uses for repartition topics (RepartitionTopicConfig). Records never
// expire. Instead, the application deletes the records that it has processed, and the small segments let brokers free
// the disk space soon afterward.
func repartitionConfig() map[string]*string {
	return map[string]*string{"cleanup.policy": ptr("delete"), "retention.ms": ptr("-1"), "segment.bytes": ptr("52428800"),
		"message.timestamp.type": ptr("CreateTime")}
}

func changelogConfig(s *storeNode) map[string]*string {
	config := javaChangelogConfig(s)
	for key, value := range describeChangelog(s).WithoutRetention() {
		config[key] = &value
	}
	return config
}

// javaChangelogConfig returns the settings that Java uses for changelogs (WindowedChangelogTopicConfig,
// VersionedChangelogTopicConfig). Brokers keep windows and old versions for a day longer than the store does.
func javaChangelogConfig(s *storeNode) map[string]*string {
	config := map[string]*string{"cleanup.policy": ptr("compact"), "message.timestamp.type": ptr("CreateTime")}
	switch {
	case s.windowed:
		if config["cleanup.policy"] = ptr("compact,delete"); s.uniqueKeys {
			config["cleanup.policy"] = ptr("delete")
		}
		config["retention.ms"] = ptr(strconv.FormatInt(s.retention+deploy.ChangelogSlack, 10))
	case s.versioned:
		config["min.compaction.lag.ms"] = ptr(strconv.FormatInt(s.retention+deploy.ChangelogSlack, 10))
	}
	return config
}

func ptr(s string) *string { return &s }
