package node

import (
	"bytes"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/must"
	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/telemetry"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// layers resolves effective configs: dynamic ones in the metadata override static ones, which override the defaults.
type layers struct {
	node   kafka.NodeID
	static config.Static
	bucket bool // the node has one
}

// of returns the effective configs of a topic, or of the broker if topic is empty.
func (l layers) of(image *metadata.Image, topic string) config.Layers {
	all := config.Layers{
		Broker:        image.AppliedConfigs(strconv.Itoa(int(l.node))),
		DefaultBroker: image.AppliedConfigs(""),
		Static:        l.static.Layer(),
	}
	if topic != "" {
		all.Topic = config.Layer(image.Configs(metadata.TopicResource, topic).Get)
	}
	return all
}

// topicSettings provides the replicas with the topic configs from one metadata image.
type topicSettings struct {
	layers layers
	image  *metadata.Image
	others func() []config.Layers                                           // see agreement.Service.Others; may be nil
	check  func(topic string, configs config.Layers) (record.Check, func()) // see Options.CheckRecords
}

func (t topicSettings) TopicSettings(topic string) replica.Settings {
	configs := t.layers.of(t.image, topic)
	settings := replica.SettingsFrom(configs)
	settings.Storage.Tiered = t.layers.bucket && configs.TopicBool(config.Tiered) && !kafka.IsInternal(topic)
	settings.Limits.Keyed = settings.Limits.Keyed && !kafka.IsInternal(topic)
	settings.MinInsync = t.image.MinISR(configs)
	settings.FetchFromFollower = fetchesFromFollowers(t.image, configs)
	if t.others != nil {
		for _, other := range t.others() {
			other.Topic = configs.Topic
			settings.Respect(other)
		}
	}
	mindTrash(&settings, t.image, topic, configs)
	closeIfLinked(&settings, t.image, topic)
	if t.check != nil && !kafka.IsInternal(topic) {
		settings.Limits.Check, settings.Limits.Refused = t.check(topic, configs)
	}
	return settings
}

// longestRetention returns the longest time for which any node keeps a topic's records, in milliseconds, or -1 for ever.
func (n *Node) longestRetention(topic string) (ms int64) {
	options := n.topicSettings(n.Image()).TopicSettings(topic).Storage
	for _, r := range append(options.OtherRetentions, options.Retention()) {
		if r.Ms < 0 {
			return -1
		}
		ms = max(ms, r.Ms)
	}
	return ms
}

// configs tells the controller which config keys exist, which values are valid, and what the defaults are.
type configs struct{ layers layers }

func (c configs) key(kind metadata.ResourceType, key string) *config.Key {
	switch kind {
	case metadata.TopicResource:
		return config.TopicKey(key)
	case metadata.BrokerResource:
		return config.BrokerKey(key)
	case metadata.GroupResource:
		return config.GroupKey(key)
	}
	return nil
}

func (c configs) Check(kind metadata.ResourceType, name, key, value string) error {
	switch kind {
	case metadata.TopicResource:
		return config.CheckTopicChange(key, value)
	case metadata.BrokerResource:
		return config.CheckBrokerChange(key, value, name != "")
	case metadata.GroupResource:
		return config.CheckGroupChange(key, value, c.layers.of(metadata.Empty(), ""))
	case metadata.ClientMetricsResource:
		return telemetry.CheckConfig(key, value)
	case metadata.RoleResource:
		p, err := auth.ParsePrincipal(key)
		isUserOrGroup := p.Type == auth.Anonymous.Type || p.Type == auth.GroupType && p.Name != "" && p != auth.WildcardGroup
		if key != metadata.RoleExists && (err != nil || !isUserOrGroup || len(key) > maxMember) {
			return fmt.Errorf("invalid role member %q: use User:NAME, or Group:NAME without a wildcard", key)
		}
		return nil
	}
	return config.UnknownKey(key, nil)
}

// maxMember is the maximum length, in bytes, of a role member's principal.
const maxMember = 1100

func (c configs) IsList(kind metadata.ResourceType, key string) bool {
	k := c.key(kind, key)
	return k != nil && k.Type == config.List
}

func (c configs) Default(image *metadata.Image, kind metadata.ResourceType, name, key string) string {
	k := c.key(kind, key)
	if k == nil {
		return ""
	}
	return c.layers.of(image, "").Get(k, kind == metadata.TopicResource)
}

func (c configs) TopicConfigs(image *metadata.Image, set *metadata.Configs, replicas int) []kmsg.CreateTopicsResponseTopicConfig {
	l := withDefaultMinISR(c.layers.of(image, ""), image, replicas)
	l.Topic = config.Layer(set.Get)
	keys := config.TopicKeys()
	all := make([]kmsg.CreateTopicsResponseTopicConfig, 0, len(keys))
	for _, k := range keys {
		v := l.Values(k, true)[0]
		if k.Unlisted && v.Source == config.FromDefault {
			continue
		}
		one := kmsg.NewCreateTopicsResponseTopicConfig()
		one.Name, one.Source, one.IsSensitive = k.Name, int8(v.Source), k.Sensitive()
		if !v.Null && !k.Sensitive() {
			one.Value = kmsg.StringPtr(v.Value)
		}
		all = append(all, one)
	}
	return all
}

func (c configs) NumPartitions(image *metadata.Image) int32 {
	return int32(c.layers.of(image, "").Int("num.partitions"))
}

// maxDefaultReplicas is the default replication factor in a cluster with enough nodes.
const maxDefaultReplicas = 3

// ReplicationFactor returns the replication factor for topics whose creation request does not specify it:
// default.replication.factor if it is set, and otherwise the number of nodes, up to 3 (docs/reference/differences.md). Gregor
// does not use Kafka's default of 1, because a single disk failure would then lose a topic's data.
func (c configs) ReplicationFactor(image *metadata.Image, brokers int) int16 {
	l, key := c.layers.of(image, ""), config.BrokerKey("default.replication.factor")
	if l.Values(key, false)[0].Source != config.FromDefault {
		return int16(l.Int(key.Name))
	}
	return int16(max(1, min(brokers, maxDefaultReplicas)))
}

func (c configs) MinISR(image *metadata.Image, set *metadata.Configs) metadata.MinISR {
	l := c.layers.of(image, "")
	l.Topic = set.Get
	return image.MinISR(l)
}

// withDefaultMinISR returns configs that show the default of min.insync.replicas for a number of replicas.
func withDefaultMinISR(l config.Layers, image *metadata.Image, replicas int) config.Layers {
	if image.HasMinISRByReplicas() {
		l.DefaultMinInSync = metadata.ByReplicas.For(replicas)
	}
	return l
}

func (c configs) InternalReplicas(image *metadata.Image, topic string) int {
	t := config.InternalTopicNamed(topic)
	if t == nil {
		return 0
	}
	return int(c.layers.of(image, "").Int(t.ReplicationFactor))
}

// leaderRebalanceInterval returns how often preferred leaders are elected; 0 for never.
func leaderRebalanceInterval(l config.Layers) time.Duration {
	if !l.Bool("auto.leader.rebalance.enable") {
		return 0
	}
	return time.Duration(l.Int("leader.imbalance.check.interval.seconds")) * time.Second
}

// groupTopics provides topics, features and group configs to the group coordinator.
type groupTopics struct{ publisher *publisher }

func (g groupTopics) PartitionCount(topic string) int32 {
	if t := g.publisher.visible.Load().Topic(topic); t != nil {
		return int32(len(t.Partitions))
	}
	return 0
}

func (g groupTopics) NameOf(id kafka.TopicID) (string, bool) {
	if t := g.publisher.visible.Load().TopicByID(id); t != nil {
		return t.Name, true
	}
	return "", false
}

func (g groupTopics) IDOf(name string) kafka.TopicID {
	if t := g.publisher.visible.Load().Topic(name); t != nil {
		return t.ID
	}
	return kafka.TopicID{}
}

func (g groupTopics) After(name string, visit func(string) bool) {
	g.publisher.visible.Load().TopicsFrom(name, func(t *metadata.Topic) bool { return t.Name == name || visit(t.Name) })
}

func (g groupTopics) Version() int64 { return g.publisher.topicsVersion.Load() }

// bootstrap returns the first metadata batches of a new cluster: its id, its feature levels, and its defaults.
func (n *Node) bootstrap(clusterID string) (batches [][]byte) {
	delta := metadata.Empty().Delta()
	delta.Replay(0, &metadata.ClusterID{ID: clusterID})
	for _, f := range api.SupportedFeatures() {
		if f.Name != metadata.NoELRFeature {
			delta.Replay(0, &metadata.FeatureLevel{Name: f.Name, Level: f.Max})
		}
	}
	delta.Replay(0, n.firstTrashSettings().Record())
	delta.Replay(0, fetchFromFollowersByDefault())
	delta.Replay(0, metadata.MinISRByReplicasRecord(true))
	return snapshotOf(delta.Image(), n.o.Runtime.Now())
}

// fetchFromFollowersByDefault is the record with which a new cluster sends consumers to their own racks. A cluster that an
// earlier version has created lacks it, and keeps its consumers with the leaders.
func fetchFromFollowersByDefault() metadata.Record {
	return &metadata.ConfigRecord{Resource: metadata.Resource{Type: metadata.FirstDefaultsResource}, Key: config.FetchFromFollower,
		Value: new("true")}
}

func fetchesFromFollowers(image *metadata.Image, configs config.Layers) bool {
	_, byDefault := image.Config(metadata.FirstDefaultsResource, "", config.FetchFromFollower)
	return configs.FetchesFromFollowers(byDefault)
}

func snapshotOf(image *metadata.Image, now time.Time) (batches [][]byte) {
	must.NoError(image.Snapshot(now.UnixMilli(), func(batch []byte) error {
		batches = append(batches, bytes.Clone(batch))
		return nil
	}), "encode the metadata")
	return batches
}

func (g groupTopics) Enabled(feature string) bool { return g.publisher.Image().Feature(feature) > 0 }

func (g groupTopics) GroupConfigs(id string) config.Group {
	return g.publisher.node.groupConfigs(g.publisher.Image(), id)
}

// groupConfigs returns the configs of a group. The broker's settings apply unless the group has its own.
func (n *Node) groupConfigs(image *metadata.Image, id string) config.Group {
	return config.Group{Own: image.Configs(metadata.GroupResource, id).Get, Broker: n.layers.of(image, "")}
}
