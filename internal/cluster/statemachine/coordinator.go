package statemachine

import (
	"log/slog"
	"strconv"
	"sync"
	"time"
	"unicode/utf16"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Coordinator runs a Kafka coordinator, such as the group coordinator: one state machine for each partition of an
// internal topic that this node leads.
//
// It finds the machine for a key, starts and ends machines as partition leaders change, reloads a log after an error,
// runs timers, and completes requests once their records are committed. The machines make the decisions. The methods of
// a Coordinator may be called from any goroutine.
type Coordinator[R any, M Coordinated[R]] interface {
	// PartitionFor returns the partition that a key belongs to. The partition is derived from the key's Java hash code.
	// This must match Kafka, because some tools compute the partition themselves.
	PartitionFor(key string) int32
	// Elect must be called when this node has become the leader of a partition. It starts a machine for the leader epoch,
	// and ends the machine of an older epoch. If a machine is already running in this epoch or a newer one, Elect does
	// nothing. Until the log has been replayed, decisions fail with COORDINATOR_LOAD_IN_PROGRESS.
	Elect(number int32, epoch int32, log Log)
	// Resign must be called when this node no longer leads a partition. It ends the partition's machine. Pending requests
	// fail with NOT_COORDINATOR.
	Resign(number int32)
	// Decide calls decide with the machine that is responsible for a key. If that is not possible, for example because this
	// node does not lead the key's partition, it calls the "failed" callback instead.
	Decide(key string, decide func(M, *Decision[R]), failed func(kafka.ErrorCode))
	// Partition returns the partition for a key, or nil if this node does not lead it.
	Partition(key string) CoordinatorPartition[R, M]
	// PartitionNumber returns the partition with the given number, or nil if this node does not lead it.
	PartitionNumber(number int32) CoordinatorPartition[R, M]
	// Led returns the partitions that this node leads, in order.
	Led() []CoordinatorPartition[R, M]
}

type coordinator[R any, M Coordinated[R]] struct {
	o CoordinatorOptions[R, M]

	mu         sync.RWMutex
	partitions map[int32]*coordinatorPartition[R, M]
}

// Coordinated is a machine that a Coordinator runs.
type Coordinated[R any] interface {
	Machine[R]
	// Lead is called once, when the log has been replayed and before the first decision.
	Lead()
	// Close is called when the machine is no longer used: this node no longer leads the partition, or the log will be
	// reloaded into a new machine after an error. The machine must complete all pending requests.
	Close()
}

// CoordinatorOptions describes a coordinator.
type CoordinatorOptions[R any, M Coordinated[R]] struct {
	Runtime loop.Runtime
	// Topic is the internal topic that holds the logs, and Partitions returns its partition count.
	Topic      string
	Partitions func() int32
	Codec      Codec[R]
	// CommitTimeout is how long a decision waits for its records to be committed before it fails.
	CommitTimeout time.Duration
	Logger        *slog.Logger
	// New returns an empty machine. The machine may use the host from the call to Lead until the call to Close.
	New func(host Host[R]) M
}

// Host provides a machine with a clock, random numbers, timers and its leader epoch.
type Host[R any] interface {
	Now() time.Time
	Uint64() uint64
	// Epoch returns the leader epoch.
	Epoch() int32
	// After starts a timer. Once d has passed, it calls decide with a new Decision, unless an earlier decision has
	// called stop.
	After(d time.Duration, decide func(*Decision[R])) (stop func())
	// Resume calls decide with a new Decision, or calls failed if the machine has been closed. The decision does not
	// time out. Resume may be called from any goroutine: machines use it to continue after a call to another component.
	Resume(decide func(*Decision[R]), failed func(kafka.ErrorCode))
}

// Decision collects what a machine produces while it handles one request or timer: the records to write to the log, and
// the callbacks to run once those records are committed.
type Decision[R any] struct {
	batches [][]R // completed batches
	records []R   // the current batch
	answers []func(error)
}

// Append adds records to the current batch. They are applied to the machine (replayed) only after the function that
// makes the decision has returned.
func (d *Decision[R]) Append(records ...R) { d.records = append(d.records, records...) }

// Len returns the number of records in the current batch.
func (d *Decision[R]) Len() int { return len(d.records) }

// EndBatch completes the current batch. Later records go into a new batch. Large decisions need this, because a log
// limits the batch size. No other decision runs between the batches, but after a crash or an error, the log may contain
// only the first few of the decision's batches.
func (d *Decision[R]) EndBatch() {
	if len(d.records) > 0 {
		d.batches, d.records = append(d.batches, d.records), nil
	}
}

// Answer registers f to be called with nil once everything decided so far is committed, or with an error if the commit
// fails.
func (d *Decision[R]) Answer(f func(error)) { d.answers = append(d.answers, f) }

// NewCoordinator returns a coordinator that does not lead any partition.
func NewCoordinator[R any, M Coordinated[R]](o CoordinatorOptions[R, M]) Coordinator[R, M] {
	return &coordinator[R, M]{o: o, partitions: map[int32]*coordinatorPartition[R, M]{}}
}

func (c *coordinator[R, M]) PartitionFor(key string) int32 {
	hash := int32(0)
	for _, unit := range utf16.Encode([]rune(key)) {
		hash = 31*hash + int32(unit)
	}
	if hash == -1<<31 {
		hash = 0
	}
	return max(hash, -hash) % c.o.Partitions()
}

func (c *coordinator[R, M]) Elect(number int32, epoch int32, log Log) {
	c.mu.Lock()
	old := c.partitions[number]
	if old != nil && old.epoch >= epoch {
		c.mu.Unlock()
		return
	}
	p := newCoordinatorPartition(&c.o, number, epoch, log)
	c.partitions[number] = p
	c.mu.Unlock()
	if old != nil {
		old.leadership.Resign()
	}
	p.leadership.Start()
}

func (c *coordinator[R, M]) Resign(number int32) {
	c.mu.Lock()
	p := c.partitions[number]
	delete(c.partitions, number)
	c.mu.Unlock()
	if p != nil {
		p.leadership.Resign()
	}
}

func (c *coordinator[R, M]) Decide(key string, decide func(M, *Decision[R]), failed func(kafka.ErrorCode)) {
	p := c.Partition(key)
	if p == nil {
		failed(kafka.NotCoordinator)
		return
	}
	p.Decide(decide, failed)
}

func (c *coordinator[R, M]) Partition(key string) CoordinatorPartition[R, M] {
	return c.PartitionNumber(c.PartitionFor(key))
}

func (c *coordinator[R, M]) PartitionNumber(number int32) CoordinatorPartition[R, M] {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if p := c.partitions[number]; p != nil {
		return p
	}
	return nil
}

func (c *coordinator[R, M]) Led() []CoordinatorPartition[R, M] {
	c.mu.RLock()
	defer c.mu.RUnlock()
	led := make([]CoordinatorPartition[R, M], 0, len(c.partitions))
	for number := int32(0); len(led) < len(c.partitions); number++ {
		if p := c.partitions[number]; p != nil {
			led = append(led, p)
		}
	}
	return led
}

// CoordinatorPartition is one partition that this node leads, in one leader epoch.
type CoordinatorPartition[R any, M Coordinated[R]] interface {
	// Machine returns the machine. Its state changes on the shard's loop, so callers may use only those parts that are safe
	// for concurrent use.
	Machine() M
	// Decide calls decide with the partition's machine. If that is not possible, for example because the log is still
	// loading, it calls the "failed" callback instead.
	Decide(decide func(M, *Decision[R]), failed func(kafka.ErrorCode))
	// DecideLoaded runs a decision as soon as the log has been replayed. It does nothing if the leadership ends before
	// that, or if the log is waiting to be reloaded after an error.
	DecideLoaded(decide func(M, *Decision[R]))
}

type coordinatorPartition[R any, M Coordinated[R]] struct {
	epoch      int32
	leadership Leadership[R, M]
}

func newCoordinatorPartition[R any, M Coordinated[R]](o *CoordinatorOptions[R, M], number, epoch int32, log Log) *coordinatorPartition[R, M] {
	var host *coordinatorHost[R, M]
	return &coordinatorPartition[R, M]{epoch, NewLeadership(LeadershipOptions[R, M]{
		Runtime: o.Runtime, Name: o.Topic + "-" + strconv.Itoa(int(number)), Epoch: epoch, Log: log,
		CommitTimeout: o.CommitTimeout, Logger: o.Logger,
		New: func() (M, Codec[R]) {
			host = &coordinatorHost[R, M]{rt: o.Runtime}
			return o.New(host), o.Codec
		},
		Loaded: func(s Shard[R, M], m M) {
			host.shard = s.(*shard[R, M])
			m.Lead()
		},
		Ended: M.Close,
	})}
}

func (p *coordinatorPartition[R, M]) Machine() M { return p.leadership.Machine() }

func (p *coordinatorPartition[R, M]) Decide(decide func(M, *Decision[R]), failed func(kafka.ErrorCode)) {
	s, ok := p.leadership.Shard().(*shard[R, M])
	if !ok {
		failed(kafka.CoordinatorLoadInProgress)
		return
	}
	s.decideBatches(shardDecision(decide, failed))
}

func (p *coordinatorPartition[R, M]) DecideLoaded(decide func(M, *Decision[R])) {
	if s, ok := p.leadership.Shard().(*shard[R, M]); ok {
		s.OnLoaded(func(M) { s.decideBatches(shardDecision(decide, func(kafka.ErrorCode) {})) })
	}
}

// shardDecision converts a decision into the arguments of decideBatches. If the decision runs, the callbacks that it
// registers with Decision.Answer are called. Otherwise, failed is called.
func shardDecision[R any, M Machine[R]](decide func(M, *Decision[R]), failed func(kafka.ErrorCode)) (func(M) [][]R, func(error)) {
	var d *Decision[R]
	return func(m M) [][]R {
			d = new(Decision[R])
			decide(m, d)
			d.EndBatch()
			return d.batches
		}, func(err error) {
			if d == nil {
				failed(CoordinatorError(err))
				return
			}
			for _, answer := range d.answers {
				answer(err)
			}
		}
}

// coordinatorHost is the Host of a machine on a shard.
type coordinatorHost[R any, M Coordinated[R]] struct {
	rt    loop.Runtime
	shard *shard[R, M]
}

func (h *coordinatorHost[R, M]) Now() time.Time { return h.rt.Now() }
func (h *coordinatorHost[R, M]) Uint64() uint64 { return h.rt.Rand().Uint64() }
func (h *coordinatorHost[R, M]) Epoch() int32   { return h.shard.Epoch() }

// After implements Host. The shard may defer the decision after the timer has fired, so stop must remain effective
// until the decision runs.
func (h *coordinatorHost[R, M]) After(d time.Duration, decide func(*Decision[R])) (stop func()) {
	stopped := false
	run, answered := shardDecision(func(_ M, d *Decision[R]) {
		if !stopped {
			decide(d)
		}
	}, func(kafka.ErrorCode) {})
	cancel := h.shard.loop.After(d, func() { h.shard.submit(run, answered, true) })
	return func() {
		stopped = true
		cancel()
	}
}

// Resume implements Host.
func (h *coordinatorHost[R, M]) Resume(decide func(*Decision[R]), failed func(kafka.ErrorCode)) {
	run, answered := shardDecision(func(_ M, d *Decision[R]) { decide(d) }, failed)
	h.shard.loop.Do(func() { h.shard.submit(run, answered, true) })
}

// CoordinatorError returns the error code to send to a client whose request could not be decided, or whose records
// could not be written.
func CoordinatorError(err error) kafka.ErrorCode {
	switch code := kafka.AsErrorCode(err); code {
	case kafka.NotLeaderOrFollower, kafka.KafkaStorageError:
		return kafka.NotCoordinator
	case kafka.MessageTooLarge, kafka.RecordListTooLarge:
		return kafka.UnknownServerError
	case kafka.NotEnoughReplicas, kafka.UnknownTopicOrPartition, kafka.RequestTimedOut:
		return kafka.CoordinatorNotAvailable
	default:
		return code
	}
}
