package node

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// consumerGroupConfig returns the settings for groups that use the consumer protocol (KIP-848).
func (n *Node) consumerGroupConfig(l config.Layers) group.ConsumerConfig {
	policy := strings.ToLower(l.String("group.consumer.migration.policy"))
	protocols := l.List("group.coordinator.rebalance.protocols")
	return group.ConsumerConfig{
		Enabled: func() bool {
			return slices.Contains(protocols, "consumer") && n.publisher.Image().Feature(api.GroupVersion) > 0
		},
		Assignors:            assignors(l.List("group.consumer.assignors")),
		MaxSize:              int(l.Int("group.consumer.max.size")),
		RegexRefreshInterval: ms(l.Int("group.consumer.regex.refresh.interval.ms")),
		Upgrade:              policy == "upgrade" || policy == "bidirectional",
		Downgrade:            policy == "downgrade" || policy == "bidirectional",
		Settings:             n.memberSettings("consumer."),
	}
}

// streamsGroupConfig returns the settings for streams groups (KIP-1071).
func (n *Node) streamsGroupConfig(l config.Layers) group.StreamsConfig {
	enabled := slices.Contains(l.List("group.coordinator.rebalance.protocols"), "streams")
	member := n.memberSettings("streams.")
	return group.StreamsConfig{
		Enabled:     func() bool { return enabled && n.publisher.Image().Feature(api.StreamsVersion) > 0 },
		MaxSize:     int(l.Int("group.streams.max.size")),
		MaxStandbys: int(l.Int("group.streams.max.standby.replicas")),
		Settings: func(id string) group.StreamsSettings {
			g := n.groupConfigs(n.publisher.Image(), id)
			return group.StreamsSettings{
				ConsumerSettings:      member(id),
				InitialRebalanceDelay: ms(g.Int("streams.initial.rebalance.delay.ms")),
				Standbys:              int(g.Int("streams.num.standby.replicas")),
				RackAwareTags:         g.List("streams.rack.aware.assignment.tags"),
				TaskOffsetInterval:    ms(g.Int("streams.task.offset.interval.ms")),
				AcceptableRecoveryLag: g.Int("streams.acceptable.recovery.lag"),
			}
		},
	}
}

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

// groupConfigs returns the configs of a group. The broker's settings apply unless the group has its own.
func (n *Node) groupConfigs(image *metadata.Image, id string) config.Group {
	return config.Group{Own: image.Configs(metadata.GroupResource, id).Get, Broker: n.layers.of(image, "")}
}

// memberSettings returns a function that looks up a group's member settings, whose keys start with prefix.
func (n *Node) memberSettings(prefix string) func(id string) group.ConsumerSettings {
	return func(id string) group.ConsumerSettings {
		g := n.groupConfigs(n.publisher.Image(), id)
		return group.ConsumerSettings{
			SessionTimeout:     ms(g.Int(prefix + "session.timeout.ms")),
			HeartbeatInterval:  ms(g.Int(prefix + "heartbeat.interval.ms")),
			AssignmentInterval: ms(g.Int(prefix + "assignment.interval.ms")),
		}
	}
}
