package txn

import (
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/pattern"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Service is the transaction coordinator of one node: the partitions of __transaction_state that it leads, and the
// transaction APIs.
type Service struct {
	// Coordinator runs a machine for each partition that this node leads, and finds the machine for a transactional id.
	statemachine.Coordinator[Record, *Machine]
	config    Config
	cluster   route.Cluster
	producers *ProducerIDs
	now       func() time.Time
	loop      loop.Loop
	pacer     pattern.Pacer
}

// NewService returns a coordinator that does not lead any partition yet.
func NewService(rt loop.Runtime, config Config, cluster route.Cluster, producers *ProducerIDs, logger *slog.Logger) *Service {
	markers := newMarkers(rt, cluster, config.Trash, logger)
	return &Service{config: config, cluster: cluster, producers: producers, now: rt.Now, loop: rt.Loop("transaction requests"), Coordinator: statemachine.NewCoordinator(statemachine.CoordinatorOptions[Record, *Machine]{
		Runtime: rt, Topic: kafka.TransactionStateTopic, Codec: codec{}, CommitTimeout: commitTimeout, Logger: logger,
		Partitions: func() int32 {
			if n := cluster.PartitionCount(kafka.TransactionStateTopic); n > 0 {
				return n
			}
			return config.Partitions
		},
		New: func(h host) *Machine { return newMachine(config, markers, producers, h) },
	})}
}

// TopicsDeleted does nothing, because a deleted partition needs no transaction marker. The method exists because
// package node calls it on every kind of coordinator.
func (s *Service) TopicsDeleted(...string) {}

// decide runs the decide callback on the state machine that owns a transactional id. The callback may write records,
// and returns a function that answers the request. That function runs once all records written so far are committed to
// the log. If they cannot be committed, fail runs instead.
func (s *Service) decide(id string, decide func(*Machine, *decision) (answer func()), fail func(kafka.ErrorCode)) {
	s.Decide(id, func(m *Machine, d *decision) {
		answer := decide(m, d)
		d.Answer(func(err error) {
			if err != nil {
				fail(statemachine.CoordinatorError(err))
				return
			}
			answer()
		})
	}, fail)
}

// InitProducerID gives a transactional producer its id and epoch. The previous producer with the same transactional id
// is fenced, and its transaction is aborted.
// The reply also says whether the request has aborted an open transaction.
func (s *Service) InitProducerID(req *kmsg.InitProducerIDRequest, reply func(resp *kmsg.InitProducerIDResponse, aborted bool)) {
	aborted := false
	answer := func(producer kafka.Producer, code kafka.ErrorCode) {
		resp := kmsg.NewPtrInitProducerIDResponse()
		resp.Version, resp.ErrorCode = req.Version, errorFor(code, req.Version >= 4)
		resp.ProducerID, resp.ProducerEpoch = producer.ID, producer.Epoch
		reply(resp, aborted)
	}
	fail := func(code kafka.ErrorCode) { answer(kafka.NoProducer, code) }
	id, given := *req.TransactionalID, kafka.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}
	switch {
	case id == "" || len(id) > maxIDBytes || (given.ID == -1) != (given.Epoch == -1):
		fail(kafka.InvalidRequest)
		return
	case req.TransactionTimeoutMillis <= 0 || milliseconds(req.TransactionTimeoutMillis) > s.config.MaxTimeout:
		fail(kafka.InvalidTransactionTimeout)
		return
	}
	// The state machine cannot wait for a producer id to be allocated, so every request allocates an id up front, even
	// if the id turns out not to be needed.
	s.producers.Next(func(newID int64, err error) {
		if err != nil {
			fail(kafka.CoordinatorLoadInProgress)
			return
		}
		s.decide(id, func(m *Machine, d *decision) func() {
			open := m.ids[id] != nil && m.ids[id].state == ongoing
			producer, code := m.initProducer(d, id, given, newID, req.TransactionTimeoutMillis)
			return func() {
				aborted = open && code == kafka.ConcurrentTransactions
				answer(producer, code)
			}
		}, fail)
	})
}

// AddOffsetsToTxn adds a partition of __consumer_offsets to a transaction. offsets is the partition that stores the
// offsets of the group in the request. If __consumer_offsets does not exist yet, the client has to retry.
func (s *Service) AddOffsetsToTxn(req *kmsg.AddOffsetsToTxnRequest, offsets kafka.TopicPartition, reply func(*kmsg.AddOffsetsToTxnResponse)) {
	s.addWhenComplete(&addition{
		id: req.TransactionalID, producer: kafka.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch},
		partitions: []kafka.TopicPartition{offsets}, version: version0,
	}, func(codes []kafka.ErrorCode) {
		code := codes[0]
		if code == kafka.UnknownTopicOrPartition {
			code = kafka.CoordinatorNotAvailable
		}
		resp := kmsg.NewPtrAddOffsetsToTxnResponse()
		resp.Version, resp.ErrorCode = req.Version, errorFor(code, req.Version >= 2)
		reply(resp)
	})
}

// EndTxn commits or aborts a transaction. It replies once the record with the outcome is committed in
// __transaction_state. The markers are written afterward. Since v5, the response contains the producer id and epoch for
// the next transaction (KIP-890).
func (s *Service) EndTxn(req *kmsg.EndTxnRequest, reply func(*kmsg.EndTxnResponse)) {
	answer := func(producer kafka.Producer, code kafka.ErrorCode) {
		resp := kmsg.NewPtrEndTxnResponse()
		resp.Version, resp.ErrorCode = req.Version, errorFor(code, req.Version >= 2)
		resp.ProducerID, resp.ProducerEpoch = producer.ID, producer.Epoch
		reply(resp)
	}
	fail := func(code kafka.ErrorCode) { answer(kafka.NoProducer, code) }
	if req.TransactionalID == "" {
		fail(kafka.InvalidRequest)
		return
	}
	version := version1
	if req.Version >= 5 {
		version = version2
	}
	end := func(newID int64) {
		s.decide(req.TransactionalID, func(m *Machine, d *decision) func() {
			producer, code := m.end(d, req.TransactionalID, kafka.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}, req.Commit, version, newID)
			return func() { answer(producer, code) }
		}, fail)
	}
	if version < version2 || !exhausted(req.ProducerEpoch) {
		end(-1)
		return
	}
	s.producers.Next(func(newID int64, err error) {
		if err != nil {
			fail(kafka.CoordinatorLoadInProgress)
			return
		}
		end(newID)
	})
}

// errorFor returns the error code for a response. Older clients do not understand PRODUCER_FENCED.
func errorFor(code kafka.ErrorCode, knowsFenced bool) int16 {
	if code == kafka.ProducerFenced && !knowsFenced {
		code = kafka.InvalidProducerEpoch
	}
	return code.Code()
}

func milliseconds(n int32) time.Duration { return time.Duration(n) * time.Millisecond }
