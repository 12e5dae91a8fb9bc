package group

import (
	"log/slog"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/pattern"
	"github.com/gregorhq/gregor/internal/broker/group/consumer"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/broker/group/share"
	"github.com/gregorhq/gregor/internal/broker/group/streams"
	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Service is the group coordinator of one node. It manages the partitions of __consumer_offsets that the node leads,
// and implements the group APIs.
type Service struct {
	// Coordinator runs a state machine (a Machine) for each partition that this node leads, and finds the state machine
	// for a group.
	statemachine.Coordinator[member.Record, *Machine]
	config Config
	topics member.Topics

	*consumerService
	*shareService
	*streamsService
}

// Each protocol contributes the methods for its own APIs.
type (
	consumerService = consumer.Service
	shareService    = share.Service
	streamsService  = streams.Service
)

// NewService returns a coordinator that does not lead any partition yet.
func NewService(rt loop.Runtime, config Config, topics member.Topics, logger *slog.Logger) *Service {
	pacer := new(pattern.Pacer)
	s := &Service{config: config, topics: topics, Coordinator: statemachine.NewCoordinator(statemachine.CoordinatorOptions[member.Record, *Machine]{
		Runtime: rt, Topic: kafka.GroupMetadataTopic, Codec: codec{}, CommitTimeout: config.CommitTimeout, Logger: logger,
		Partitions: func() int32 {
			if n := topics.PartitionCount(kafka.GroupMetadataTopic); n > 0 {
				return n
			}
			return config.Partitions
		},
		New: func(h member.Host) *Machine { return newMachine(config, topics, pacer, h) },
	})}
	s.consumerService = consumer.NewService(config.Consumer, routeTo(s, func(m *Machine) *consumer.Machine { return m.consumers }))
	s.shareService = share.NewService(config.Share, routeTo(s, func(m *Machine) *share.Machine { return m.shares }))
	s.streamsService = streams.NewService(config.Streams, routeTo(s, func(m *Machine) *streams.Machine { return m.streams }))
	return s
}

// routeTo returns the router for one protocol's part of each Machine.
func routeTo[M any](s *Service, part func(*Machine) M) member.Router[M] {
	return func(id string, decide func(M, *decision), fail func(kafka.ErrorCode)) {
		s.Decide(id, func(m *Machine, d *decision) { decide(part(m), d) }, fail)
	}
}

// TopicsDeleted deletes the offsets of topics that no longer exist.
func (s *Service) TopicsDeleted(topics ...string) {
	if len(topics) == 0 {
		return
	}
	for _, p := range s.Led() {
		p.DecideLoaded(func(m *Machine, d *decision) { m.topicsDeleted(d, topics) })
	}
}

// Offsets visits the committed offsets of all groups that this node coordinates, in no particular order. The consumer
// lag metrics are computed from them.
func (s *Service) Offsets(visit func(group string, tp kafka.TopicPartition, offset int64)) {
	for _, p := range s.Led() {
		for _, o := range p.Machine().listOffsets() {
			visit(o.group, o.tp, o.offset)
		}
	}
}

// commitError returns the error for a commit that could not be written. If the offsets do not fit into a batch, the
// client has to commit fewer offsets per request.
func commitError(err error) kafka.ErrorCode {
	switch code := kafka.AsErrorCode(err); code {
	case kafka.MessageTooLarge, kafka.RecordListTooLarge:
		return kafka.InvalidCommitOffsetSize
	default:
		return statemachine.CoordinatorError(err)
	}
}

// Epochs calls visit with the epoch of each group that this node coordinates, in no particular order. The epoch of a
// group, or the generation of a classic group, grows with each rebalance. visit must not call the service.
func (s *Service) Epochs(visit func(group string, epoch int32)) {
	for _, p := range s.Led() {
		p.Machine().Epochs(visit)
	}
}
