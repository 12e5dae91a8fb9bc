package streams

import (
	"time"

	"github.com/gregorhq/gregor/internal/broker/group/member"
)

// Config contains the broker's settings for streams groups.
type Config struct {
	// Enabled reports whether members can use streams groups (group.coordinator.rebalance.protocols, and the
	// streams.version feature). It may be called from any goroutine.
	Enabled     func() bool
	MaxSize     int // group.streams.max.size
	MaxStandbys int // group.streams.max.standby.replicas
	// MinSessionTimeout and MaxSessionTimeout limit the timeouts that members choose, as in classic groups.
	MinSessionTimeout, MaxSessionTimeout time.Duration
	// Settings returns the settings of a group. It may be called from any goroutine.
	Settings func(group string) Settings
}

// Settings are the settings that can differ between streams groups.
type Settings struct {
	member.Settings                     // with the prefix "streams." instead of "consumer."
	InitialRebalanceDelay time.Duration // streams.initial.rebalance.delay.ms
	Standbys              int           // streams.num.standby.replicas
	RackAwareTags         []string      // streams.rack.aware.assignment.tags
	TaskOffsetInterval    time.Duration // streams.task.offset.interval.ms
	AcceptableRecoveryLag int64         // streams.acceptable.recovery.lag
}

// Service implements the APIs of streams groups on one node.
type Service struct {
	config Config
	decide member.Router[*Machine]
}

// NewService returns a service that reaches the machines through decide.
func NewService(config Config, decide member.Router[*Machine]) *Service {
	return &Service{config, decide}
}

// Machine manages the streams groups of one partition of __consumer_offsets.
type Machine struct {
	*member.Table
	config Config
}

// NewMachine returns a machine that keeps its groups in the given table.
func NewMachine(table *member.Table, config Config) *Machine {
	return &Machine{Table: table, config: config}
}

type decision = member.Decision
