package sharestate

import (
	"log/slog"
	"slices"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Service is the share coordinator of one node. It manages the partitions of __share_group_state that the node leads.
type Service struct {
	statemachine.Coordinator[Record, *Machine]
	config Config
	topics Topics
}

// NewService returns a coordinator that does not lead any partition yet.
func NewService(rt loop.Runtime, config Config, topics Topics, logger *slog.Logger) *Service {
	s := &Service{config: config, topics: topics}
	s.Coordinator = statemachine.NewCoordinator(statemachine.CoordinatorOptions[Record, *Machine]{
		Runtime: rt, Topic: kafka.ShareGroupStateTopic, Codec: codec{}, CommitTimeout: config.WriteTimeout,
		Logger: logger,
		Partitions: func() int32 {
			if n := topics.PartitionCount(kafka.ShareGroupStateTopic); n > 0 {
				return n
			}
			return config.Partitions
		},
		New: func(h statemachine.Host[Record]) *Machine {
			return &Machine{service: s, host: h, states: map[kafka.SharePartition]*stored{}}
		},
	})
	return s
}

// Do applies an operation to a share partition that this node coordinates. It calls done once, from any goroutine,
// possibly before Do returns.
func (s *Service) Do(op Operation, p kafka.SharePartition, arg State, done func(Result)) {
	fail := func(code kafka.ErrorCode) { done(Result{Code: code}) }
	if !valid(op, p, arg) {
		fail(kafka.InvalidRequest)
		return
	}
	s.Decide(p.String(), func(m *Machine, d *decision) {
		result := m.apply(d, op, p, arg)
		d.Answer(func(err error) {
			if err != nil {
				result = Result{Code: statemachine.CoordinatorError(err)}
			}
			done(result)
		})
	}, fail)
}

// maxGroupBytes is the length of the longest group id that the group coordinator accepts.
const maxGroupBytes = 1 << 10

func valid(op Operation, p kafka.SharePartition, arg State) bool {
	switch {
	case p.Group == "" || len(p.Group) > maxGroupBytes || p.Partition < 0:
		return false
	case arg.Start < -1 || arg.Start >= MaxOffset || arg.LeaderEpoch < -1 || arg.StateEpoch < -1:
		return false
	case op == Initialize:
		return arg.StateEpoch >= 0
	}
	return len(arg.Batches) <= maxBatches && !slices.ContainsFunc(arg.Batches, Batch.invalid)
}

// TopicsDeleted deletes the states of topics that no longer exist.
func (s *Service) TopicsDeleted(topics ...string) {
	if len(topics) == 0 {
		return
	}
	for _, p := range s.Led() {
		p.DecideLoaded((*Machine).topicsDeleted)
	}
}
