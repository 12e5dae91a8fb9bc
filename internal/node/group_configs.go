package node

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/api"
	"github.com/gregorhq/gregor/internal/assign"
	"github.com/gregorhq/gregor/internal/config"
	"github.com/gregorhq/gregor/internal/group"
	"github.com/gregorhq/gregor/internal/metadata"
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
		Settings:             n.consumerGroupSettings,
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

// consumerGroupSettings returns the settings of a group. The broker's settings apply unless the group has its own.
func (n *Node) consumerGroupSettings(id string) group.ConsumerSettings {
	image := n.publisher.Image()
	own, broker := image.Configs(metadata.GroupResource, id), n.layers.of(image, "")
	setting := func(name string) time.Duration {
		value := broker.Int("group.consumer." + name)
		if text, ok := own.Get("consumer." + name); ok {
			if configured, err := strconv.ParseInt(text, 10, 32); err == nil {
				// Clamp the value, because the broker's minimum and maximum may have changed since it was set.
				value = min(max(configured, broker.Int("group.consumer.min."+name)), broker.Int("group.consumer.max."+name))
			}
		}
		return ms(value)
	}
	return group.ConsumerSettings{
		SessionTimeout:     setting("session.timeout.ms"),
		HeartbeatInterval:  setting("heartbeat.interval.ms"),
		AssignmentInterval: setting("assignment.interval.ms"),
	}
}
