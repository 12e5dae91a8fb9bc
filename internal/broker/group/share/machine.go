package share

import (
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Config contains the broker's settings for share groups.
type Config struct {
	// Enabled reports whether the share.version feature is enabled. It may be called from any goroutine.
	Enabled func() bool
	MaxSize int      // group.share.max.size
	Largest *Largest // shared by all partitions; may be nil
	// Settings returns the settings of a group. They are like those of a consumer group, but their keys start with
	// "share." instead of "consumer.". Settings may be called from any goroutine.
	Settings func(group string) member.Settings
	// HasOffsetReset reports whether a group has set share.auto.offset.reset. It may be called from any goroutine.
	HasOffsetReset func(group string) bool
	States         States
	// Kept returns the name of a topic that exists, is being restored, or is in the trash. It may be nil.
	Kept func(id kafka.TopicID) (name string, ok bool)
}

// States changes the state of share partitions in the share coordinator. Its methods call done once, from any
// goroutine, with an error code for each partition.
type States interface {
	// Initialize makes partitions[i] start at starts[i]. If starts[i] is -1, share.auto.offset.reset determines the
	// start. Initialize has no effect on a partition that was initialized with the same epoch, and fails if the
	// partition has a higher epoch.
	Initialize(partitions []kafka.SharePartition, epoch int32, starts []int64, done func([]kafka.ErrorCode))
	Delete(partitions []kafka.SharePartition, done func([]kafka.ErrorCode))
	// Copy initializes the same partitions of another topic with the states of these.
	Copy(from []kafka.SharePartition, to kafka.TopicID, ends []int64, epoch int32, done func([]kafka.ErrorCode))
}

// Service implements the APIs of share groups on one node.
type Service struct {
	config Config
	decide member.Router[*Machine]
}

// NewService returns a service that reaches the machines through decide.
func NewService(config Config, decide member.Router[*Machine]) *Service {
	return &Service{config, decide}
}

// Machine manages the share groups of one partition of __consumer_offsets.
type Machine struct {
	*member.Table
	config Config
	// changingState holds the groups that are waiting for the share coordinator, by id.
	changingState map[string]*stateChange
}

// NewMachine returns a machine that keeps its groups in the given table.
func NewMachine(table *member.Table, config Config) *Machine {
	return &Machine{Table: table, config: config, changingState: map[string]*stateChange{}}
}

type decision = member.Decision
