package group

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// This file and the other consumer_*.go files implement the consumer protocol (KIP-848).
//
// In this protocol, the coordinator assigns the partitions. Members only send heartbeats. A heartbeat tells the
// coordinator what the member subscribes to and which partitions it owns, and the response contains the partitions that
// the member should own. There is no point at which all members have to stop.
//
// Three epochs connect the steps:
//
//	group epoch ──────────> assignment epoch ───────────> member epoch
//	             assignor                     heartbeats
//	subscriptions           target assignment             current assignment of one member
//
// The group epoch increases whenever anything that the assignment depends on changes. On the next heartbeat from any
// member, the coordinator computes a new target assignment for this epoch, by default at most once per second. Each
// member then moves toward the target over its next heartbeats: it first revokes the partitions that it should no
// longer own, then advances to the new epoch, and finally receives its new partitions as soon as their previous owners
// have revoked them. A partition therefore never has two owners.
//
// All epochs, subscriptions and assignments are in the log, and change only when their records are replayed. When one
// request or timer makes several changes, a consumerChange holds the intermediate state.

// consumerGroup is a group that uses the consumer protocol. It may also have members that use the classic protocol.
type consumerGroup struct {
	memberMemory
	id string

	epoch           int32
	metadataHash    int64      // hash of the subscribed topics as of the last group epoch bump
	tags            *kmsg.Tags // unknown tagged fields from the group epoch record
	assignmentEpoch int32
	assignedAt      int64 // when the target was computed, in Unix ms; 0 allows recomputing it at any time

	members       map[string]*consumerMember
	static        map[string]string // member ids of static members by instance id
	subscriptions []*subscription   // the members' distinct subscriptions
	regexes       map[string]*resolvedRegex
	owners        map[assign.Partition]string // the member that owns the partition or has yet to revoke it

	// topicsVersion is the Topics.Version for which metadataHash is known to be up to date; 0 for none.
	topicsVersion int64
	resolving     bool // whether a regexResolution is in progress
}

// firstEpoch is the epoch of a group before its first change, as in Kafka.
const firstEpoch = 1

func newConsumerGroup(m *Machine, id string) *consumerGroup {
	return &consumerGroup{
		memberMemory: memberMemory{machine: m}, id: strings.Clone(id), epoch: firstEpoch, assignmentEpoch: firstEpoch,
		members: map[string]*consumerMember{}, static: map[string]string{},
		regexes: map[string]*resolvedRegex{}, owners: map[assign.Partition]string{},
	}
}

func (g *consumerGroup) name() string { return g.id }

func (g *consumerGroup) memberIDs() []string { return slices.Sorted(maps.Keys(g.members)) }

// state returns Kafka's name for the state of the group.
func (g *consumerGroup) state() string {
	switch {
	case len(g.members) == 0:
		return "Empty"
	case g.epoch > g.assignmentEpoch:
		return "Assigning"
	}
	for _, m := range g.members { // any order
		if m.state != memberStable || m.epoch != g.assignmentEpoch {
			return "Reconciling"
		}
	}
	return "Stable"
}

func (g *consumerGroup) listing() listing {
	return listing{protocolType: consumerProtocol, state: g.state(), kind: "consumer"}
}

// settings returns the group's configuration.
func (g *consumerGroup) settings() ConsumerSettings { return g.machine.config.Consumer.Settings(g.id) }

func (g *consumerGroup) checkDelete() kafka.ErrorCode {
	if len(g.members) > 0 {
		return kafka.NonEmptyGroup
	}
	return kafka.None
}

func (g *consumerGroup) checkOffsetDelete() kafka.ErrorCode { return kafka.None }

func (g *consumerGroup) subscribes(topic string) bool {
	return slices.ContainsFunc(g.subscriptions, func(s *subscription) bool { return g.matches(s, topic) })
}

func (g *consumerGroup) expiresFrom(topic string, o *offset) (int64, bool) {
	return o.committed, !g.subscribes(topic)
}

func (g *consumerGroup) unused() bool { return len(g.members) == 0 }

// tombstones returns the records that delete the group, in the order that Kafka requires when it replays them.
func (g *consumerGroup) tombstones() []Record {
	var all []Record
	ids := g.memberIDs()
	for _, kind := range []int16{keyMemberAssignment, keyMemberTarget} {
		for _, id := range ids {
			all = append(all, consumerTombstone(kind, g.id, id))
		}
	}
	all = append(all, consumerTombstone(keyTarget, g.id))
	for _, id := range ids {
		all = append(all, consumerTombstone(keyConsumerMember, g.id, id))
	}
	for _, expression := range slices.Sorted(maps.Keys(g.regexes)) {
		all = append(all, consumerTombstone(keyRegex, g.id, expression))
	}
	return append(all, consumerTombstone(keySubscribedTopics, g.id), consumerTombstone(keyConsumerGroup, g.id))
}

// loaded is called once the group has been loaded from the log. It starts a new session for each member.
func (g *consumerGroup) loaded() {
	for _, id := range g.memberIDs() {
		g.startTimers(g.members[id])
	}
}

func (g *consumerGroup) close(kafka.ErrorCode) {
	for _, m := range g.members { // any order
		m.timers.stop()
	}
}

// ConsumerConfig contains the broker's settings for consumer groups.
type ConsumerConfig struct {
	// Enabled reports whether members can use the consumer protocol (group.coordinator.rebalance.protocols, and the
	// group.version feature). It may be called from any goroutine.
	Enabled              func() bool
	Assignors            []string      // group.consumer.assignors; the first one is the default
	MaxSize              int           // group.consumer.max.size
	RegexRefreshInterval time.Duration // group.consumer.regex.refresh.interval.ms
	// Upgrade allows a group that has members to be converted from the classic to the consumer protocol, and Downgrade
	// allows the reverse (group.consumer.migration.policy). If both are false, members that use the classic protocol
	// cannot join consumer protocol groups.
	Upgrade, Downgrade bool
	// Settings returns the settings of a group. It may be called from any goroutine.
	Settings func(group string) ConsumerSettings
}

// ConsumerSettings are the settings that can differ between groups.
type ConsumerSettings struct {
	SessionTimeout     time.Duration // consumer.session.timeout.ms
	HeartbeatInterval  time.Duration // consumer.heartbeat.interval.ms
	AssignmentInterval time.Duration // consumer.assignment.interval.ms
}

func defaultConsumerConfig() ConsumerConfig {
	settings := ConsumerSettings{SessionTimeout: 45 * time.Second, HeartbeatInterval: 5 * time.Second, AssignmentInterval: time.Second}
	return ConsumerConfig{
		Enabled:   func() bool { return true },
		Assignors: []string{"uniform", "range"}, MaxSize: 1<<31 - 1, RegexRefreshInterval: 10 * time.Minute, Upgrade: true, Downgrade: true,
		Settings: func(string) ConsumerSettings { return settings },
	}
}
