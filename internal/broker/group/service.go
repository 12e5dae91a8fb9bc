package group

import (
	"fmt"
	"log/slog"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/pattern"
	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Service is the group coordinator of one node. It manages the partitions of __consumer_offsets that the node leads,
// and implements the group APIs.
type Service struct {
	// Coordinator runs a state machine (a Machine) for each partition that this node leads, and finds the state machine
	// for a group.
	*statemachine.Coordinator[Record, *Machine]
	config Config
	topics Topics
}

// NewService returns a coordinator that does not lead any partition yet.
func NewService(rt loop.Runtime, config Config, topics Topics, logger *slog.Logger) *Service {
	pacer := new(pattern.Pacer)
	return &Service{config: config, topics: topics, Coordinator: statemachine.NewCoordinator(statemachine.CoordinatorOptions[Record, *Machine]{
		Runtime: rt, Topic: kafka.GroupMetadataTopic, Codec: codec{}, CommitTimeout: config.CommitTimeout, Logger: logger,
		Partitions: func() int32 {
			if n := topics.PartitionCount(kafka.GroupMetadataTopic); n > 0 {
				return n
			}
			return config.Partitions
		},
		New: func(h host) *Machine { return newMachine(config, topics, pacer, h) },
	})}
}

// ConsumerEnabled reports whether groups can use the consumer protocol (KIP-848).
func (s *Service) ConsumerEnabled() bool { return s.config.Consumer.Enabled() }

// StreamsEnabled reports whether there can be streams groups (KIP-1071).
func (s *Service) StreamsEnabled() bool { return s.checkStreamsEnabled() == nil }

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

// newUUID returns a random UUID (RFC 9562, version 4), as in Kafka's member ids.
func newUUID(h host) string {
	hi, lo := h.Uint64(), h.Uint64()
	hi = hi&^0xf000 | 0x4000
	lo = lo&^(3<<62) | 2<<62
	return fmt.Sprintf("%08x-%04x-%04x-%04x-%012x", hi>>32, hi>>16&0xffff, hi&0xffff, lo>>48, lo&0xffffffffffff)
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

// decideOrFail runs decide on the state machine that manages a group. If decide returns an error or cannot run,
// decideOrFail calls fail. Otherwise, decide is responsible for sending the response.
func (s *Service) decideOrFail(id string, decide func(*Machine, *decision) error, fail func(error)) {
	if id == "" || checkIDs(id) != kafka.None {
		fail(kafka.Errorf(kafka.InvalidGroupID, "The group id must be valid UTF-8 of 1 to %d bytes.", maxIDBytes))
		return
	}
	s.Decide(id, func(m *Machine, d *decision) {
		if err := decide(m, d); err != nil {
			whenCommitted(d, func() { fail(err) }, fail)
		}
	}, func(code kafka.ErrorCode) { fail(code) })
}

// whenCommitted calls reply once the decision's records are committed, or calls fail if the commit fails.
func whenCommitted(d *decision, reply func(), fail func(error)) {
	d.Answer(func(err error) {
		if err != nil {
			fail(statemachine.CoordinatorError(err))
		} else {
			reply()
		}
	})
}
