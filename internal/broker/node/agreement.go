package node

import (
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/broker/agreement"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/cluster/clock"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// A silent node keeps its say in deletions for patientChecks checks of retention, but for at most maxPatience. It keeps it
// for at least as many broker sessions, so that a restart fits in.
const (
	patientChecks = 3
	maxPatience   = 15 * time.Minute
)

func (n *Node) newAgreement(static config.Layers, nodes route.Nodes) *agreement.Service {
	checks := min(patientChecks*ms(static.Int("log.retention.check.interval.ms")), maxPatience)
	sessions := patientChecks * ms(static.Int("broker.session.timeout.ms"))
	return agreement.New(agreement.Options{Runtime: n.o.Runtime, Logger: n.logger, Node: n.id, Static: n.o.Config, Cluster: nodes,
		Clock: &n.clock, Image: n.Image, Patience: max(checks, sessions), Changed: n.publisher.reconsider})
}

// Clock returns the time of most nodes.
func (n *Node) Clock() *clock.Majority { return &n.clock }

// stamp returns the majority's time for timestamps, in Unix milliseconds.
func (n *Node) stamp() int64 { return n.clock.Stamp(n.o.Runtime.Now()) }

// topicSettings returns the settings that an image and the other nodes allow.
func (n *Node) topicSettings(image *metadata.Image) topicSettings {
	others := sync.OnceValue(func() []config.Layers { return n.Agreement.Others(image) })
	return topicSettings{layers: n.layers, image: image, others: others, check: n.o.CheckRecords}
}

// configsInForce is like layers.of, but with the defaults that hold while the nodes differ.
func (n *Node) configsInForce(image *metadata.Image, topic string) config.Layers {
	l := n.layers.of(image, topic)
	l.Static = n.Agreement.InForce(image)
	return l
}

// describedConfigs returns the configs for requests. Those of the broker are its own, and have the default of
// min.insync.replicas that a new topic would get.
func (n *Node) describedConfigs(image *metadata.Image, topic string) config.Layers {
	if topic == "" {
		return withDefaultMinISR(n.layers.of(image, ""), image, image.BrokerCount())
	}
	l := n.configsInForce(image, topic)
	if p := image.Partition(topic, 0); p != nil {
		l = withDefaultMinISR(l, image, len(p.Replicas)-len(p.Adding))
	}
	return l
}

// tombstoneMs returns the longest delete.retention.ms that a topic has on any node.
func (n *Node) tombstoneMs(topic string) int64 {
	const key = "delete.retention.ms"
	if _, set := n.Image().Config(metadata.TopicResource, topic, key); set {
		return n.layers.of(n.Image(), topic).TopicInt(key)
	}
	return n.Agreement.LongestKnown("log.cleaner." + key)
}
