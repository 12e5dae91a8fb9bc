// Package consumer implements classic groups (see classic.go) and consumer groups (KIP-848, see consumer.go). They
// share a package because a group with members can be converted from one to the other (see migrate.go).
package consumer

import (
	"container/list"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/pattern"
	"github.com/gregorhq/gregor/internal/broker/group/member"
)

// Config contains the broker's settings for consumer groups.
type Config struct {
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
	Settings func(group string) member.Settings
	Classic  ClassicConfig
}

// ClassicConfig contains the broker's settings for classic groups.
type ClassicConfig struct {
	MinSessionTimeout     time.Duration // group.min.session.timeout.ms
	MaxSessionTimeout     time.Duration // group.max.session.timeout.ms
	InitialRebalanceDelay time.Duration // group.initial.rebalance.delay.ms
	MaxSize               int           // group.max.size
}

// Service implements the APIs of classic groups and consumer groups on one node.
type Service struct {
	config Config
	decide member.Router[*Machine]
}

// NewService returns a service that reaches the machines through decide.
func NewService(config Config, decide member.Router[*Machine]) *Service {
	return &Service{config, decide}
}

// Machine manages the classic groups and consumer groups of one partition of __consumer_offsets.
//
// A classic group in memory can be ahead of the log: during a rebalance, the coordinator changes the group's members
// and starts the next generation in memory. These changes are written to the log only at the end of the rebalance, once
// the group leader has sent the assignments. Members that leave or fail are recorded too; see recordDeparture.
// As in Kafka, a new coordinator starts from the log. It knows nothing about a rebalance in progress, such as which
// members have joined and which requests are waiting.
type Machine struct {
	*member.Table
	config       Config
	pacer        *pattern.Pacer // shared by all machines of the node
	pending      list.List      // of *pendingID, oldest first
	pendingBytes int
}

// NewMachine returns a machine that keeps its groups in the given table.
func NewMachine(table *member.Table, config Config, pacer *pattern.Pacer) *Machine {
	return &Machine{Table: table, config: config, pacer: pacer}
}

type decision = member.Decision

// Replay applies a record if it belongs to a classic group or a consumer group.
func (m *Machine) Replay(r member.Record) {
	switch member.KeyKind(r.Key) {
	case keyGroup:
		key := kmsg.NewGroupMetadataKey()
		if key.ReadFrom(r.Key) == nil {
			m.replayGroup(key.Group, r.Value)
		}
	case keyConsumerGroup, keyConsumerMember, keyTarget, keyMemberTarget, keyMemberAssignment, keyRegex:
		m.replayConsumer(r)
	}
}

// AddSimple adds a simple group, which has offsets but no members.
func (m *Machine) AddSimple(id string) { m.AddGroup(newClassicGroup(m, id)) }
