// Package replica manages the replicas of partitions on this node. It appends produced batches to the partitions that
// this node leads, replicates the other partitions from their leaders, advances high watermarks, and serves fetch
// requests. A record is committed, and becomes readable, when every in-sync replica has it on disk (or in memory, with
// ack.durability=memory).
//
// The package guarantees:
//
//   - No record is readable before it is committed.
//   - A produce request with acks=all succeeds only after its records are committed.
//   - Batches from one connection are appended in request order.
//   - Every waiting request is answered exactly once.
//   - No callback runs while a partition's lock is held.
//
// Package replica receives requests from package api, and metadata from package node. It proposes ISRs to the
// controller, which accepts or rejects them and elects the leaders. See DESIGN.md.
package replica

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/broker/cleaner"
	"github.com/gregorhq/gregor/internal/broker/delay"
	"github.com/gregorhq/gregor/internal/broker/eraser"
	"github.com/gregorhq/gregor/internal/broker/indexer"
	"github.com/gregorhq/gregor/internal/broker/isr"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/clock"
	"github.com/gregorhq/gregor/internal/cluster/liveness"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Settings holds the topic settings that affect replicas.
type Settings struct {
	Storage storage.Options
	Limits  record.Limits
	// Memory is ack.durability=memory: a replica counts as having a record as soon as the record is in its log, even if
	// it is not on disk yet.
	Memory bool
	// MinInsync is min.insync.replicas.
	MinInsync metadata.MinISR
	Throttle  Throttle
	// Fetchers is num.replica.fetchers, or 0 if the number follows the machine.
	Fetchers int
	// MoveRate is replica.alter.log.dirs.io.max.bytes.per.second.
	MoveRate int64
	// Tiering applies if Storage.Tiered is set, which needs Options.Remote.
	Tiering Tiering
	// Closed is the answer to producers while only Import may write, or nil. Retention and the release of delayed records
	// wait until the topic opens.
	Closed *kafka.Error
	// Hidden is set while the topic is restored from the trash. It is closed then, and does not exist for clients.
	Hidden bool
	// Succeeds is set if the trash has an earlier topic with the name. See mayHaveOvertaken.
	Succeeds bool
	// TrashMs is how long the trash keeps the topic's records. It is 0 if the trash is off.
	TrashMs int64
	// Link is the topic's state if a link has closed it, or empty.
	Link wire.LinkState
	// CompactionWaits is set while another node would not compact the topic. See Respect.
	CompactionWaits bool
	// FetchFromFollower makes the leader send consumers to the replicas in their own racks.
	FetchFromFollower bool
}

// Configs provides each topic's settings.
type Configs interface {
	TopicSettings(topic string) Settings
}

// Options configures a Manager.
type Options struct {
	Runtime     loop.Runtime
	Node        kafka.NodeID
	Directories *storage.Directories
	Logger      *slog.Logger
	// IsOwn tells this process's registration from others with the same boot sequence number. It may be nil.
	IsOwn func(*metadata.Broker) bool
	// Pool is the memory for connections and their fetch sessions; nil for no limit.
	Pool *memory.Pool
	// Responses is the memory of the responses that clients have not read yet; nil for no limit.
	Responses *memory.Pool
	// Openers is how many logs are opened at the same time (num.recovery.threads.per.data.dir). Values below minOpeners
	// are raised to minOpeners.
	Openers int
	// TimedMemory is timed.delivery.memory.bytes.
	TimedMemory int64
	KeyMemory   int64 // key.index.memory.bytes
	Scrubbing   Scrubbing
	// Remote is nil if the node has no bucket.
	Remote *Remote

	// The fields below are for clusters.

	// Clock has the time of most nodes; nil for the node's own.
	Clock *clock.Majority
	// Network sends requests to other nodes, at the addresses that Address returns.
	Network peer.Network
	Address func(*metadata.Broker) (peer.Address, bool)
	// AlterPartition proposes ISRs to the active controller. After an error, the proposals may or may not have been
	// accepted.
	AlterPartition func(*kmsg.AlterPartitionRequest, func(*kmsg.AlterPartitionResponse, error))
	// AssignDirectories reports damaged replicas to the active controller (AssignReplicasToDirs).
	AssignDirectories func(*kmsg.AssignReplicasToDirsRequest, func(*kmsg.AssignReplicasToDirsResponse, error))
	// Liveness is the failure detector. The manager's fetch traffic tells it which brokers are alive.
	Liveness *liveness.Detector
	// ConfirmMetadata reports whether this node has applied everything that the active controller had applied at the
	// time of the call.
	ConfirmMetadata func(answer func(upToDate bool))
	// AwaitDecisions is the method of controller.Client. Only HandOver needs it.
	AwaitDecisions func(patience time.Duration, answer func(known bool))
	// ConfirmTransaction asks the transaction coordinator whether a producer has an open transaction that includes a
	// partition. If add is set, the coordinator adds the partition to the transaction. ConfirmTransaction calls done
	// with the error for the producer. If the field is nil, no transaction needs to be confirmed.
	ConfirmTransaction func(transactionalID string, producer kafka.Producer, partition kafka.TopicPartition, add bool, done func(kafka.ErrorCode))
	// MaxLag is how long a follower may lag behind and stay in the ISR (replica.lag.time.max.ms). MaxHold is how long
	// a record may wait for a single follower (replica.slow.evict.ms).
	MaxLag, MaxHold time.Duration
	Fetching        Fetching
	// Quota sets the burst and the longest delay of replication throttles. The zero value is Kafka's default.
	Quota QuotaWindow
}

// Fetching limits the fetch requests of followers.
type Fetching struct {
	Wait              time.Duration // replica.fetch.wait.max.ms
	MaxBytes          int32         // replica.fetch.response.max.bytes
	MaxPartitionBytes int32         // replica.fetch.max.bytes

	// Cores and Memory determine the default number of fetchers. Memory is nil for no limit.
	Cores  int
	Memory *memory.Budget
}

// Stats counts requests and replication. See also Traffic.
type Stats struct {
	ConditionalAppends, Conflicts, KeyReads atomic.Int64
	ToConsumers, ToFollowers                RackBytes

	// Duplicates counts the batches that were dropped as retries. The others count the results for the sample that was compared.
	Duplicates, TrueRetries, FalseRetries, UnprovenRetries atomic.Int64

	BytesToFollowers atomic.Int64
	BytesReplicated  atomic.Int64 // from leaders to this node
	ProduceRequests  atomic.Int64
	FetchRequests    atomic.Int64
	FailedProduce    atomic.Int64
	FailedFetch      atomic.Int64
	BytesScrubbed    atomic.Int64
	LastScrub        atomic.Int64 // when the scrubber last finished a pass, in Unix seconds; 0 for never
	Replaced         atomic.Int64 // damaged replicas that were replaced with a new copy
	Repaired         atomic.Int64 // damaged replicas whose loss an operator has accepted
	HandoverTimeouts atomic.Int64 // partitions whose followers did not catch up before a planned election, or that missed its outcome
}

// Manager manages the replicas of this node.
type Manager struct {
	// OnImport is told when a link or a restore writes to a topic. It may be set before the first call of Apply.
	OnImport func(kafka.TopicID)

	Stats          Stats
	deletedTraffic Totals // the total traffic of deleted topics; guarded by mu

	rt          loop.Runtime
	clock       *clock.Majority
	node        kafka.NodeID
	isOwn       func(*metadata.Broker) bool
	directories *storage.Directories
	logger      *slog.Logger
	delayed     loop.Loop
	sessions    *fetchSessions
	responses   *memory.Pool // nil for no limit
	retries     retrySampler
	openers     []loop.Loop
	// creator creates the logs of new replicas, one group at a time. Each log needs several syncs, so creating all at
	// once would stall all other disk writes.
	creator       loop.Loop
	deadlines     [deadlineLists]deadlines
	connections   atomic.Uint32 // counts the calls of NewConnection
	indexer       *indexer.Indexer
	eraser        *eraser.Eraser
	cleaner       *cleaner.Cleaner
	timed         *delay.Service
	remote        *Remote                   // may be nil
	paused        atomic.Pointer[time.Time] // since when; see Pause
	heldBack      heldBack
	producerSweep producerSweep
	hang          atomic.Pointer[Hang] // nil unless a disk hangs
	// timedReads runs the reads of waiting fetch requests that have to filter records. Manager.visible holds the
	// copying mutex while it filters a large range of records.
	timedReads loop.Loop
	copying    sync.Mutex

	network           peer.Network
	addressOf         func(*metadata.Broker) (peer.Address, bool)
	alterPartition    func(*kmsg.AlterPartitionRequest, func(*kmsg.AlterPartitionResponse, error))
	assignDirectories func(*kmsg.AssignReplicasToDirsRequest, func(*kmsg.AssignReplicasToDirsResponse, error))
	lag               isr.Limits
	followerNews      followerNews
	fetching          Fetching
	throttles         throttles
	movesSent         moveBudget
	movesReceived     moveBudget
	proposals         *proposals
	logStarts         *logStarts
	trashing          trashing
	mover             *mover
	scrubber          *scrubber
	repairs           loop.Loop          // runs what operators ask for, which can take long
	liveness          *liveness.Detector // may be nil
	confirmMetadata   func(func(upToDate bool))
	awaitDecisions    func(time.Duration, func(known bool))
	// confirmTransaction may be nil.
	confirmTransaction func(string, kafka.Producer, kafka.TopicPartition, bool, func(kafka.ErrorCode))

	// image is the metadata that is being applied or was applied most recently.
	image atomic.Pointer[metadata.Image]
	// registered is set when the metadata contains this process's registration. Until then, the metadata still
	// describes this node's previous process, which may have lost records that it had not synced. If this process acted
	// as leader in that process's leader epochs, it could write different records at the same offsets in the same
	// epoch.
	registered atomic.Bool

	stopped       atomic.Bool // like closed, for readers that must not wait
	raising       atomic.Bool // raiseEpochs is scheduled
	warnedOfFiles atomic.Bool
	strayProducer atomic.Int64 // the highest producer id in the logs that this process has set aside

	// servedAsFollowerAt is when a follower replica last answered a consumer that states a rack.
	servedAsFollowerAt moment

	linking sync.Mutex
	links   map[lane]*link
	ranks   ranks

	backlogLanes     atomic.Int32 // how many lanes for backlogs have partitions
	otherNodes       atomic.Int32
	loggedFetchers   atomic.Int32 // the default that was logged last
	warnedOfFetchers atomic.Bool

	// reopening is held while a log is reopened, replaced or moved. It guards closed, and must be acquired before any
	// other lock.
	reopening sync.Mutex
	closed    bool

	mu     sync.RWMutex
	byName map[string]*Topic
	byID   map[kafka.TopicID]*Topic
	sorted atomic.Pointer[[]*Topic] // the result of topics; a change of byName resets it
}

// Topic is a topic that may have replicas on this node.
type Topic struct {
	Name       string
	ID         kafka.TopicID
	Traffic    Traffic
	partitions atomic.Pointer[[]*Partition] // by number; an entry is nil if this node has no replica of that partition
	settings   *Settings                    // shared by all partitions; used by Apply only, nil until there is a replica
}

// Partition returns a partition, or nil if this node has no replica of it.
func (t *Topic) Partition(number int32) *Partition {
	if t == nil {
		return nil
	}
	list := *t.partitions.Load()
	if number < 0 || int(number) >= len(list) {
		return nil
	}
	return list[number]
}

// Count returns the number of partitions that the topic has in the cluster.
func (t *Topic) Count() int { return len(*t.partitions.Load()) }

// minOpeners is the minimum number of logs that are opened at the same time. Opening a log mostly waits for the disk,
// so it is faster to open several at a time.
const minOpeners = 16

// New returns a manager without replicas.
func New(o Options) *Manager {
	m := &Manager{rt: o.Runtime, node: o.Node, directories: o.Directories, logger: o.Logger, remote: o.Remote, isOwn: o.IsOwn,
		delayed: o.Runtime.Loop("delayed"), byName: map[string]*Topic{}, byID: map[kafka.TopicID]*Topic{},
		network: o.Network, addressOf: o.Address, alterPartition: o.AlterPartition, assignDirectories: o.AssignDirectories, lag: isr.Limits{Max: o.MaxLag, Slow: o.MaxHold},
		fetching: o.Fetching, links: map[lane]*link{},
		throttles: throttles{node: o.Node, clock: o.Runtime, sent: newLimiter(o.Quota), received: newLimiter(o.Quota)}}
	m.liveness, m.confirmMetadata, m.confirmTransaction = o.Liveness, o.ConfirmMetadata, o.ConfirmTransaction
	m.awaitDecisions = o.AwaitDecisions
	m.clock = o.Clock
	m.followerNews.waits = map[kafka.NodeID]FollowerWaits{}
	m.image.Store(metadata.Empty())
	m.logStarts = &logStarts{manager: m, loop: o.Runtime.Loop("log starts"), moved: map[*Partition]bool{}}
	m.trashing.manager = m
	m.mover = &mover{manager: m, loop: o.Runtime.Loop("move")}
	m.scrubber = &scrubber{Scrubbing: o.Scrubbing, manager: m, loop: o.Runtime.Loop("scrub")}
	m.repairs = o.Runtime.Loop("repair")
	m.retries.loop = o.Runtime.Loop("retries")
	m.proposals = &proposals{manager: m, loop: o.Runtime.Loop("proposals")}
	if m.logger == nil {
		m.logger = slog.New(slog.DiscardHandler)
	}
	m.creator = o.Runtime.Loop("create")
	for range max(o.Openers, minOpeners) {
		m.openers = append(m.openers, o.Runtime.Loop("open"))
	}
	m.timed = delay.NewService(deliveryRuntime{m.rt, m.clock}, o.TimedMemory, m.logger)
	m.timedReads = o.Runtime.Loop("timed reads")
	for i := range m.deadlines {
		m.deadlines[i].init(m.rt, m.delayed)
	}
	m.sessions = newFetchSessions(o.Runtime, defaultSessions, o.Pool)
	m.responses = o.Responses
	m.sessions.followerPeriod = m.sweepPeriod()
	m.indexer = indexer.New(indexer.Options{Runtime: m.rt, Logger: m.logger, Budget: o.KeyMemory,
		Registered: m.registered.Load, Stopped: m.stopped.Load})
	m.eraser = m.newEraser()
	m.cleaner = cleaner.New(cleaner.Options{Runtime: m.rt, Node: m.node, Logger: m.logger, Confirmed: m.confirmedTime, Stopped: m.stopped.Load})
	return m
}

// Topic returns a topic by name, or nil. It does not copy the name.
func (m *Manager) Topic(name []byte) *Topic {
	m.mu.RLock()
	t := m.byName[string(name)]
	m.mu.RUnlock()
	return t
}

// TopicNamed returns a topic by name, or nil.
func (m *Manager) TopicNamed(name string) *Topic {
	m.mu.RLock()
	t := m.byName[name]
	m.mu.RUnlock()
	return t
}

// TopicByID returns a topic by id, or nil.
func (m *Manager) TopicByID(id kafka.TopicID) *Topic {
	m.mu.RLock()
	t := m.byID[id]
	m.mu.RUnlock()
	return t
}

// topics returns all topics, sorted by name. The caller must not change the list.
func (m *Manager) topics() []*Topic {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.sorted.Load() == nil {
		all := slices.SortedFunc(maps.Values(m.byName), func(a, b *Topic) int { return cmp.Compare(a.Name, b.Name) })
		m.sorted.Store(&all)
	}
	return slices.Clip(*m.sorted.Load())
}

// Partitions visits all replicas on this node.
func (m *Manager) Partitions(visit func(*Partition)) {
	for _, t := range m.topics() {
		for _, p := range *t.partitions.Load() {
			if p != nil {
				visit(p)
			}
		}
	}
}

// BrokerEpoch returns the epoch of a broker's registration, or -1.
func (m *Manager) BrokerEpoch(id kafka.NodeID) int64 {
	if b := m.image.Load().Broker(id); b != nil {
		return b.Epoch
	}
	return -1
}

// ownEpoch returns the epoch of this node's registration.
func (m *Manager) ownEpoch() int64 { return m.BrokerEpoch(m.node) }

// Eligible reports whether a broker may join an ISR: it is active, and its registration has the given epoch (KIP-903).
func (m *Manager) Eligible(id kafka.NodeID, brokerEpoch int64) bool {
	b := m.image.Load().Broker(id)
	return b.Active() && b.Epoch == brokerEpoch
}

// address returns the address of a broker.
func (m *Manager) address(id kafka.NodeID) (peer.Address, bool) {
	b := m.image.Load().Broker(id)
	if b == nil {
		return peer.Address{}, false
	}
	return m.addressOf(b)
}

// Directories returns the log directories.
func (m *Manager) Directories() *storage.Directories { return m.directories }

// Directory returns the first log directory.
func (m *Manager) Directory() *storage.Directory { return m.directories.First() }

func (m *Manager) now() int64 { return m.rt.Now().UnixMilli() }

// after runs f on the loop for delayed work once d has passed.
func (m *Manager) after(d time.Duration, f func()) (stop func()) { return m.delayed.After(d, f) }
