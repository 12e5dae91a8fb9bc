package group

import (
	"container/list"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/pattern"
	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Machine is the state of one partition of __consumer_offsets: its groups and their offsets.
//
// Offsets change only in Replay. A classic group in memory can be ahead of the log: during a rebalance, the coordinator
// changes the group's members and starts the next generation in memory. These changes are written to the log only at
// the end of the rebalance, once the group leader has sent the assignments. Members that leave or fail are recorded
// immediately; see recordDeparture. As in Kafka, a new coordinator starts from the log. It knows nothing about a
// rebalance in progress, such as which members have joined and which requests are waiting.
type Machine struct {
	config Config
	topics Topics
	host   host
	pacer  *pattern.Pacer // shared by all machines of the node
	// leading is false while the log is being loaded. During the load, replayed records define the members of a classic
	// group. Afterwards, they only set the assignments of members that the group already has.
	leading  bool
	replayed int64 // the offset of the last record that was replayed

	used         int64     // memory charged to config.Memory
	pending      list.List // of *pendingID, oldest first
	pendingBytes int
	listed       atomic.Int64 // estimated size of the groups in a ListGroups response; may be read from any goroutine

	transactions map[int64]*transaction // those with offsets in this partition, by producer id
	// unconfirmed holds each producer's latest TxnOffsetCommit request while that request waits for the transaction
	// coordinator to confirm the transaction.
	unconfirmed map[int64]*kmsg.TxnOffsetCommitRequest

	// changingState holds the share groups that are waiting for the share coordinator, by id.
	changingState map[string]*stateChange

	// mu guards the maps below. All methods that change them run on one loop (see statemachine.Shard), and hold mu for
	// writing. Other goroutines hold mu for reading.
	mu      sync.RWMutex
	groups  map[string]group
	offsets map[string]topicOffsets // by group; contains no empty maps
}

// host provides time, randomness and timers.
type host = statemachine.Host[Record]

// decision collects the effects of handling one request or timer: the records to append to the log, and the callbacks
// to run once those records are committed.
type decision = statemachine.Decision[Record]

func newMachine(config Config, topics Topics, pacer *pattern.Pacer, h host) *Machine {
	return &Machine{
		config: config, topics: topics, host: h, pacer: pacer,
		groups: map[string]group{}, offsets: map[string]topicOffsets{}, changingState: map[string]*stateChange{},
		transactions: map[int64]*transaction{}, unconfirmed: map[int64]*kmsg.TxnOffsetCommitRequest{},
	}
}

// Replay applies a record. It ignores unknown and invalid records.
func (m *Machine) Replay(at int64, r Record) {
	m.replayed = at
	if r.Marker != nil {
		m.endTransaction(r.Producer.ID, r.Marker.Commit)
		return
	}
	switch keyKind(r.Key) {
	case 0, keyOffset:
		key := kmsg.NewOffsetCommitKey()
		if key.ReadFrom(r.Key) == nil {
			place := groupPartition{key.Group, kafka.TopicPartition{Topic: key.Topic, Partition: key.Partition}}
			m.replayOffset(at, place, r)
		}
	case keyGroup:
		key := kmsg.NewGroupMetadataKey()
		if key.ReadFrom(r.Key) == nil {
			m.replayGroup(key.Group, r.Value)
		}
	case keyConsumerGroup, keyConsumerMember, keyTarget, keyMemberTarget, keyMemberAssignment, keyRegex:
		m.replayConsumer(r)
	case keyShareMember, keyShareGroup, keyShareTarget, keyShareMemberTarget, keyShareAssignment, keySharePartitions:
		m.replayShare(r)
	case keyStreamsGroup, keyStreamsMember, keyStreamsTarget, keyStreamsMemberTarget, keyStreamsAssignment, keyTopology:
		m.replayStreams(r)
	}
}

func (m *Machine) replayGroup(id string, value []byte) {
	if value == nil {
		if _, ok := m.groups[id].(*classicGroup); ok {
			m.removeGroup(id)
		}
		return
	}
	v := kmsg.NewGroupMetadataValue()
	if v.ReadFrom(value) != nil {
		return
	}
	g, ok := m.groups[id].(*classicGroup)
	if !ok {
		m.dropGroup(id)
		g = newClassicGroup(m, id)
		m.addGroup(g)
	}
	g.replay(&v)
}

// removeGroup applies the tombstone of a group. If the group still has offsets, it becomes a simple group, which has
// offsets but no members.
func (m *Machine) removeGroup(id string) {
	m.dropGroup(id)
	if m.offsets[id] != nil {
		m.addGroup(newClassicGroup(m, id))
	}
}

// Lead starts the timers. Every member loaded from the log gets a new session.
func (m *Machine) Lead() {
	m.leading = true
	for _, id := range m.groupIDs() {
		m.groups[id].loaded()
	}
	m.scheduleExpiry()
}

// Close answers all waiting requests with NOT_COORDINATOR.
func (m *Machine) Close() {
	m.leading = false
	for _, id := range m.groupIDs() {
		m.groups[id].close(kafka.NotCoordinator)
	}
	m.use(-m.used)
}

func (m *Machine) groupIDs() []string { return slices.Sorted(maps.Keys(m.groups)) }

// removeIfUnused removes a group that is unused and has never had a generation, for example because the request that
// created it failed.
func (m *Machine) removeIfUnused(g *classicGroup) {
	if g.generation == 0 && g.unused() && m.offsets[g.id] == nil {
		m.dropGroup(g.id)
	}
}

func (m *Machine) nowMs() int64 { return m.host.Now().UnixMilli() }
