// Package group is Kafka's group coordinator. It manages the members of consumer groups and their committed offsets.
// It supports the classic protocol (JoinGroup, SyncGroup, Heartbeat and LeaveGroup) and the consumer protocol of KIP-848
// (ConsumerGroupHeartbeat). It also manages the members of share groups (KIP-932) and streams groups (KIP-1071).
//
// Groups and offsets are stored in __consumer_offsets, in Kafka's own format. A response is held back until the records
// it depends on are committed. The exceptions are Heartbeat responses and JoinGroup responses that only return a new
// member id. Each request is answered exactly once. The coordinator is deterministic: the same requests at the same
// times always produce the same records.
//
// Package api calls a Service, which has one method per API. Package node tells the Service which partitions of
// __consumer_offsets this node leads. Callers check permissions first. The exceptions are OffsetFetch and subscriptions
// by regular expression: for these, the coordinator asks the caller which topics the client may see (see OffsetAccess
// and member.Client.MayDescribe). Callers must not change a request until it is answered. DESIGN.md has an overview.
package group

import (
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/consumer"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/broker/group/share"
	"github.com/gregorhq/gregor/internal/broker/group/streams"
	"github.com/gregorhq/gregor/internal/cluster/clock"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// Config holds the coordinator's settings. The comments name the corresponding broker configs.
type Config struct {
	Partitions             int32         // offsets.topic.num.partitions, used until the topic exists
	OffsetMetadataMaxBytes int           // offset.metadata.max.bytes, counted in UTF-16 code units as in Kafka
	OffsetsRetention       time.Duration // offsets.retention.minutes
	CommitTimeout          time.Duration // offsets.commit.timeout.ms
	OffsetsRetentionCheck  time.Duration // offsets.retention.check.interval.ms
	// RetainFrom returns the earliest time from which the retention of offsets counts. It may be nil.
	RetainFrom func() int64
	// LongestRetention returns the largest offsets.retention.minutes of all nodes. It may be nil.
	LongestRetention func() int64
	// TopicRetention returns how many milliseconds a topic keeps its records, or -1 for ever. Offsets then last as long. It is
	// nil if an operator has set offsets.retention.minutes.
	TopicRetention func(topic string) int64
	// IsSinkGroup reports whether a group is that of a connector, whose offsets never expire. It may be nil.
	IsSinkGroup func(group string) bool
	// HasDeadLetters reports whether share groups may write dead letters to a topic. It may be nil.
	HasDeadLetters func(topic string) bool
	// Namesakes returns the topics of a name. It may be nil, and may be called from any goroutine.
	Namesakes func(topic string) Namesakes
	Clock     *clock.Majority // nil for the node's own clock
	Memory    *memory.Pool    // for groups, members and offsets; nil for no limit
	Consumer  consumer.Config
	Share     share.Config
	Streams   streams.Config
}

// GroupVersion is the feature that enables the consumer protocol (KIP-848) at level 1 and above.
const GroupVersion = "group.version"

// ShareVersion is the feature that enables share groups (KIP-932) at level 1, and their dead letters (KIP-1191) at
// level 2.
const ShareVersion = "share.version"

// StreamsVersion is the feature that enables streams groups (KIP-1071) at level 1.
const StreamsVersion = "streams.version"

// Metadata provides the settings that can change while a node runs. Its methods may be called from any goroutine.
type Metadata interface {
	GroupConfigs(id string) config.Group
	// Enabled reports whether the level of a feature is above 0.
	Enabled(feature string) bool
}

// maxRetentionMinutes is a hundred years. Operators set larger values to keep offsets forever, but those would overflow
// a Duration.
const maxRetentionMinutes = 100 * 365 * 24 * 60

// ConfigFrom returns the settings for a broker's configs. The caller sets Memory and Share.States.
func ConfigFrom(l config.Layers, live Metadata) Config {
	enabled := func(protocol, feature string) func() bool {
		listed := slices.Contains(l.List("group.coordinator.rebalance.protocols"), protocol)
		return func() bool { return listed && live.Enabled(feature) }
	}
	policy := strings.ToLower(l.String("group.consumer.migration.policy"))
	classic := consumer.ClassicConfig{
		MinSessionTimeout:     ms(l.Int("group.min.session.timeout.ms")),
		MaxSessionTimeout:     ms(l.Int("group.max.session.timeout.ms")),
		InitialRebalanceDelay: ms(l.Int("group.initial.rebalance.delay.ms")),
		MaxSize:               int(l.Int("group.max.size")),
	}
	return Config{
		Partitions:             int32(l.Int("offsets.topic.num.partitions")),
		OffsetMetadataMaxBytes: int(l.Int("offset.metadata.max.bytes")),
		OffsetsRetention:       time.Duration(min(l.Int("offsets.retention.minutes"), maxRetentionMinutes)) * time.Minute,
		CommitTimeout:          ms(l.Int("offsets.commit.timeout.ms")),
		OffsetsRetentionCheck:  ms(l.Int("offsets.retention.check.interval.ms")),
		Consumer: consumer.Config{
			Enabled:              enabled("consumer", GroupVersion),
			Assignors:            assignors(l.List("group.consumer.assignors")),
			MaxSize:              int(l.Int("group.consumer.max.size")),
			RegexRefreshInterval: ms(l.Int("group.consumer.regex.refresh.interval.ms")),
			Upgrade:              policy == "upgrade" || policy == "bidirectional",
			Downgrade:            policy == "downgrade" || policy == "bidirectional",
			Settings:             func(id string) member.Settings { return memberSettings(live.GroupConfigs(id), "consumer.") },
			Classic:              classic,
		},
		Share: share.Config{
			Enabled:  func() bool { return live.Enabled(ShareVersion) },
			MaxSize:  int(l.Int("group.share.max.size")),
			Largest:  new(share.Largest),
			Settings: func(id string) member.Settings { return memberSettings(live.GroupConfigs(id), "share.") },
			HasOffsetReset: func(id string) bool {
				return live.GroupConfigs(id).Values(config.GroupKey("share.auto.offset.reset"))[0].Source == config.FromGroup
			},
		},
		Streams: streams.Config{
			Enabled:           enabled("streams", StreamsVersion),
			MaxSize:           int(l.Int("group.streams.max.size")),
			MaxStandbys:       int(l.Int("group.streams.max.standby.replicas")),
			MinSessionTimeout: classic.MinSessionTimeout, MaxSessionTimeout: classic.MaxSessionTimeout,
			Settings: func(id string) streams.Settings { return streamsSettings(live.GroupConfigs(id)) },
		},
	}
}

// memberSettings returns a group's member settings, whose keys start with prefix.
func memberSettings(g config.Group, prefix string) member.Settings {
	return member.Settings{
		SessionTimeout:     ms(g.Int(prefix + "session.timeout.ms")),
		HeartbeatInterval:  ms(g.Int(prefix + "heartbeat.interval.ms")),
		AssignmentInterval: ms(g.Int(prefix + "assignment.interval.ms")),
	}
}

func streamsSettings(g config.Group) streams.Settings {
	return streams.Settings{
		Settings:              memberSettings(g, "streams."),
		InitialRebalanceDelay: ms(g.Int("streams.initial.rebalance.delay.ms")),
		Standbys:              int(g.Int("streams.num.standby.replicas")),
		RackAwareTags:         g.List("streams.rack.aware.assignment.tags"),
		TaskOffsetInterval:    ms(g.Int("streams.task.offset.interval.ms")),
		AcceptableRecoveryLag: g.Int("streams.acceptable.recovery.lag"),
	}
}

// ms converts a config value in milliseconds to a duration of at most a year, which cannot overflow.
func ms(n int64) time.Duration { return time.Duration(min(n, 365*24*3600*1000)) * time.Millisecond }

// assignors returns the names of the configured assignors. It also accepts the names of Kafka's Java classes, such as
// org.apache.kafka.coordinator.group.assignor.UniformAssignor. It ignores assignors that Gregor does not implement. If
// none are left, it returns the defaults.
func assignors(configured []string) []string {
	var names []string
	for _, name := range configured {
		name = name[strings.LastIndexByte(name, '.')+1:]
		name = strings.ToLower(strings.TrimSuffix(name, "Assignor"))
		if assign.Named(name) != nil && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return []string{"uniform", "range"}
	}
	return names
}
