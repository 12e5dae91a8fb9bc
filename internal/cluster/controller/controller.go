// Package controller decides all changes to the cluster's metadata: it creates topics, elects leaders, registers and
// fences brokers, and allocates producer ids.
//
// Each node has a Controller. It is active on the leader of the metadata quorum, and answers NOT_CONTROLLER on all
// other nodes. A change is one atomic batch in the metadata log. Every response, including an error, waits until the
// metadata that it is based on is committed.
//
// Package api forwards requests from clients and nodes to the controller, and package node calls Lead and Resign. The
// controller does not apply its decisions directly to the node that it runs on: they reach all nodes, including that
// one, through the metadata log. The Client type sends requests to the active controller.
package controller

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Configs provides the definitions and defaults of configuration keys.
type Configs interface {
	// Check returns an error for the client if the key is unknown or the value is invalid.
	Check(kind metadata.ResourceType, name, key, value string) error
	// IsList reports whether the value is a comma-separated list.
	IsList(kind metadata.ResourceType, key string) bool
	// Default returns the value that a key has if the resource does not set it.
	Default(image *metadata.Image, kind metadata.ResourceType, name, key string) string
	// TopicConfigs returns all effective configs of a topic with the given overrides and number of replicas, as in a
	// CreateTopics v5 response (KIP-525).
	TopicConfigs(image *metadata.Image, set *metadata.Configs, replicas int) []kmsg.CreateTopicsResponseTopicConfig
	// NumPartitions and ReplicationFactor return the defaults for new topics (KIP-464). brokers is the number of
	// brokers that can get replicas.
	NumPartitions(image *metadata.Image) int32
	ReplicationFactor(image *metadata.Image, brokers int) int16
	// MinISR returns the effective min.insync.replicas of a topic with the given overrides.
	MinISR(image *metadata.Image, set *metadata.Configs) metadata.MinISR
	// InternalReplicas returns the replication factor that an internal topic should have if there are enough brokers.
	// It returns 0 for all other topics.
	InternalReplicas(image *metadata.Image, topic string) int
}

// Options configures a Controller.
type Options struct {
	Runtime loop.Runtime
	Node    kafka.NodeID // the node that runs this controller
	Configs Configs
	// SessionTimeout is the time without heartbeats after which a broker is fenced (broker.session.timeout.ms).
	SessionTimeout time.Duration
	// LeaderRebalanceInterval is how often the controller checks whether preferred replicas can become leaders again
	// (leader.imbalance.check.interval.seconds). 0 disables the check (auto.leader.rebalance.enable=false).
	LeaderRebalanceInterval time.Duration
	// Balance is nil for a controller that plans no moves.
	Balance *BalanceOptions
	// HandOver asks leaders to prepare for an election, and calls done after a limited time, from any goroutine. It may be nil.
	HandOver func(ending Handovers, done func())
	// AskLogEnds asks nodes how far their logs have got, and calls done after a limited time, from any goroutine. It may be nil.
	AskLogEnds func(questions LogEndQuestions, done func(LogEndAnswers))
	// MaxPartitions returns the number of partitions that fit in this node's memory. nil or 0 means no limit.
	MaxPartitions func() int
	Tokens        TokenOptions
	// Features are the feature levels that this version of Gregor supports.
	Features []metadata.FeatureRange
	Log      *slog.Logger // nil for slog.Default()

	trash Trash // may be nil
}

// maxRecords limits the partitions and configs that one request may create or change, as in Kafka's controller. A much
// larger decision would delay heartbeats, and the quorum rejects batches of more than 8 MiB.
const maxRecords = 10_000

// Controller is the controller of one node, active or not. Its methods may be called from any goroutine. They run their
// reply callback on the controller's loop, or immediately if the controller is not active.
type Controller struct {
	options Options

	mu         sync.Mutex
	leadership leadership // nil while not active

	balancing atomic.Pointer[balancing]       // nil until the metadata is loaded
	hung      atomic.Pointer[[]wire.HungDisk] // nil for none
}

type leadership = statemachine.Leadership[metadata.Record, *machine]

type shard = statemachine.Shard[metadata.Record, *machine]

// New returns a controller that is not active.
func New(options Options) *Controller {
	if options.Log == nil {
		options.Log = slog.Default()
	}
	return &Controller{options: options}
}

// Lead makes the controller active. It loads the metadata from the quorum's log first.
func (c *Controller) Lead(epoch int32, log statemachine.Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.resign()
	c.leadership = statemachine.NewLeadership(statemachine.LeadershipOptions[metadata.Record, *machine]{
		Runtime: c.options.Runtime, Name: "controller", Epoch: epoch, Log: log, Logger: c.options.Log,
		New: func() (*machine, statemachine.Codec[metadata.Record]) {
			m := newMachine(&c.options)
			return m, m.codec()
		},
		Loaded: func(s shard, m *machine) {
			m.shard = s
			startSessionTimer(s, m)
			startLeaderTimers(s, m)
			repeat(s, migrationInterval, (*machine).migrate)
			if c.options.Balance != nil {
				c.startBalancing(s)
			}
			if d := m.options.Tokens.CheckInterval; d > 0 {
				repeat(s, d, (*machine).removeTokens)
			}
		},
	})
	c.leadership.Start()
}

// Resign makes the controller inactive.
func (c *Controller) Resign() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.resign()
}

func (c *Controller) resign() {
	if c.leadership != nil {
		c.leadership.Resign()
		c.leadership = nil
		c.balancing.Store(nil)
		c.hung.Store(nil)
	}
}

// shard returns the shard with the metadata, or nil while the controller is not active.
func (c *Controller) shard() shard {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leadership == nil {
		return nil
	}
	return c.leadership.Shard()
}

// Active reports whether this is the active controller and has loaded the metadata.
func (c *Controller) Active() bool {
	s := c.shard()
	return s != nil && !s.Loading() && !s.Ended()
}

// decide runs a decision on the controller's loop, and calls the "answered" callback once the decision's records are
// committed. The error is NOT_CONTROLLER if this is not the active controller, or if another controller takes over
// before the records are committed.
func (c *Controller) decide(decide func(m *machine) []metadata.Record, answered func(error)) {
	s := c.shard()
	if s == nil {
		answered(kafka.NotController)
		return
	}
	s.Decide(decide, func(err error) {
		if errors.Is(err, kafka.NotCoordinator) || errors.Is(err, kafka.CoordinatorLoadInProgress) {
			err = kafka.NotController
		}
		answered(err)
	})
}
