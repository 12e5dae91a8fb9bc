// Package share delivers the records of the partitions that this node leads to the members of share groups (KIP-932).
//
// A member acquires records, which locks them for a while, and then acknowledges each of them: it accepts the record,
// releases it for another delivery, or rejects it. The package guarantees:
//
//   - While this node leads a partition, at most one member of a group holds a record at a time.
//   - An acknowledgement succeeds only after the share coordinator has committed it. A record that was accepted
//     successfully is never delivered to the group again, unless an administrator resets the group's offsets.
//   - Every other record is delivered again, until it is rejected, reaches the delivery limit, or is deleted from the
//     log.
//   - Every request is answered exactly once.
//
// Package api calls a Manager. Package group manages a group's members, and package sharestate manages the group's
// durable state. See DESIGN.md.
package share

import (
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/broker/deadletter"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/broker/sharestate"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Options configures a Manager. Its functions may be called from any goroutine.
type Options struct {
	Runtime  loop.Runtime
	Node     kafka.NodeID
	Logger   *slog.Logger
	Replicas *replica.Manager
	States   *sharestate.Client
	Cluster  route.Cluster
	Letters  *deadletter.Writer
	Image    func() *metadata.Image
	// Settings returns the settings of a group.
	Settings func(image *metadata.Image, group string) Settings
	// Layers returns the configs that apply to a topic. If topic is "", it returns this broker's configs.
	Layers      func(image *metadata.Image, topic string) config.Layers
	MaxSessions int          // group.share.max.share.sessions
	Memory      *memory.Pool // for sessions and share partitions; nil for no limit
}

// Settings are the configs of a group that affect deliveries. See SettingsFrom for the config key of each field.
type Settings struct {
	LockDuration              time.Duration
	DeliveryLimit             int16
	MaxLocks                  int64
	Renew                     bool
	ReadCommitted             bool
	Reset                     config.OffsetReset
	RedeliveryDelay, MaxDelay time.Duration // a negative RedeliveryDelay selects the backoff in backoff.go
	KeyOrdering               bool
	DeadLetters               string // the topic; empty for none
	CopyRecords               bool
	MaxBytes                  int // the maximum size of a response
}

// SettingsFrom returns the settings for a group's configs.
func SettingsFrom(group string, g config.Group) Settings {
	letters := g.Values(config.GroupKey(config.DeadLetterTopic))[0]
	if letters.Source != config.FromGroup {
		letters.Value = kafka.OwnLetterTopic(group)
	}
	reset, _ := config.ParseOffsetReset(g.String("share.auto.offset.reset"))
	return Settings{
		LockDuration:    time.Duration(g.Int("share.record.lock.duration.ms")) * time.Millisecond,
		DeliveryLimit:   int16(g.Int("share.delivery.count.limit")),
		MaxLocks:        g.Int("share.partition.max.record.locks"),
		Renew:           g.Bool("share.renew.acknowledge.enable"),
		ReadCommitted:   strings.EqualFold(g.String("share.isolation.level"), "read_committed"),
		Reset:           reset,
		RedeliveryDelay: time.Duration(g.Int("share.redelivery.delay.ms")) * time.Millisecond,
		MaxDelay:        time.Duration(g.Int("share.redelivery.delay.max.ms")) * time.Millisecond,
		KeyOrdering:     g.Bool("share.key.ordering.enable"),
		DeadLetters:     letters.Value,
		CopyRecords:     g.Bool("errors.deadletterqueue.copy.record.enable"),
		MaxBytes:        int(g.Broker.Int("fetch.max.bytes")),
	}
}

// Manager manages the share sessions and share partitions of one node. Its methods may be called from any goroutine.
type Manager struct {
	Options
	Stats    Stats
	sessions atomic.Int64

	mu       sync.Mutex
	groups   map[string]*group
	accounts map[string]*account // by Request.Client
}

// Stats counts the records of all share groups on this node. A record counts again each time it is delivered.
type Stats struct{ Delivered, Accepted, Released, Rejected, DeadLetters atomic.Int64 }

// acknowledged counts acknowledgements that have been applied.
func (s *Stats) acknowledged(acks []Acknowledgement) {
	var counts [ackRenew + 1]int64
	for _, a := range acks {
		for _, kind := range a.Types {
			counts[kind] += (a.Last - a.First + 1) / int64(len(a.Types)) // one type for all offsets, or one for each
		}
	}
	s.Accepted.Add(counts[ackAccept])
	s.Released.Add(counts[ackRelease])
	s.Rejected.Add(counts[ackReject])
}

// Sessions returns the number of share sessions.
func (m *Manager) Sessions() int64 { return m.sessions.Load() }

// NewManager returns a manager without sessions.
func NewManager(o Options) *Manager {
	return &Manager{Options: o, groups: map[string]*group{}, accounts: map[string]*account{}}
}

// group holds the sessions and share partitions of one share group on this node. Except for queued, its fields are used
// only on the group's event loop.
type group struct {
	m      *Manager
	id     string
	loop   loop.Loop
	queued int // requests that have not reached the loop yet; guarded by m.mu

	sessions   map[string]*session // by member id
	partitions map[PartitionID]*partition

	image  *metadata.Image // the metadata image from which the cached settings were computed
	cached Settings
}

// PartitionID identifies a partition in share requests.
type PartitionID struct {
	Topic  kafka.TopicID
	Number int32
}

// do runs f on the loop of a group.
func (m *Manager) do(id string, f func(*group)) {
	m.mu.Lock()
	g := m.groups[id]
	if g == nil {
		g = &group{m: m, id: strings.Clone(id), loop: m.Runtime.Loop("share group"),
			sessions: map[string]*session{}, partitions: map[PartitionID]*partition{}}
		m.groups[g.id] = g
	}
	g.queued++
	m.mu.Unlock()
	g.loop.Do(func() {
		f(g)
		g.forgetIfUnused(1)
	})
}

// forgetIfUnused removes the group from the manager if it has no state and no queued requests. handled is the number of
// queued requests that the caller has just handled.
func (g *group) forgetIfUnused(handled int) {
	g.m.mu.Lock()
	defer g.m.mu.Unlock()
	if g.queued -= handled; g.queued == 0 && len(g.sessions)+len(g.partitions) == 0 && g.m.groups[g.id] == g {
		delete(g.m.groups, g.id)
	}
}

func (g *group) settings() *Settings {
	if image := g.m.Image(); image != g.image {
		g.image, g.cached = image, g.m.Settings(image, g.id)
	}
	return &g.cached
}

// The memory estimates, in bytes.
const (
	sessionBytes      = 1500 // includes the session's group
	subscriptionBytes = 200
	partitionBytes    = 1500
	offsetBytes       = 64 // for each offset in a window, because each can become a span of its own
)

// Limits on the pool usage, in percent. One client gets only a part of each; see account.hasMemory.
const (
	maxForUnknown  = 50 // above this, sessions refuse partitions that this node does not know
	maxForWindows  = 75 // above this, partitions do not use their full window
	maxForSessions = 95 // above this, the node refuses new sessions and partitions
)
