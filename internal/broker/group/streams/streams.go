// Package streams implements streams groups (KIP-1071).
//
// A streams group uses the same three epochs, static membership and timers as a consumer group (package consumer), but
// it assigns tasks instead of partitions. The first member sends the application's topology: its subtopologies, and the
// topics that each of them reads and writes. The coordinator derives the tasks from the topology, and requests the
// creation of the internal topics. A task is active on one member, and other members may keep standby copies of its
// state.
//
// The members of a process share a state directory. A member therefore does not get a task while another member of the
// same process still holds that task, whether as an active task or as a standby.
package streams

import (
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// streamsGroup is a streams group.
type streamsGroup struct {
	member.Base
	machine *Machine
	id      string

	// These fields change only when records are replayed.
	streamsEpoch
	assignmentEpoch int32
	assignedAt      int64     // when the target was computed, in Unix ms; 0 allows recomputing it at any time
	topology        *topology // nil until its record is replayed
	members         map[string]*streamsMember
	static          map[string]string        // member ids of static members by instance id
	holders         map[assign.Task][]holder // the members that have the task or have yet to revoke it

	// The remaining fields are volatile.
	layout       *layout // see layoutOf
	initialDelay member.Deadline
	shutdownBy   string // the member that has asked all members to shut down; empty for none
	creation     topicCreation
	// endpointEpoch increases when the tasks of a member with an endpoint change. endpoints caches the result of
	// describeEndpoints until then.
	endpointEpoch int32
	endpoints     []endpointPartitions
	endpointBytes atomic.Int64 // the size of endpoints; may be read from any goroutine
}

// streamsEpoch is the group epoch, together with the inputs from which the assignment for that epoch is computed.
type streamsEpoch struct {
	epoch          int32
	metadataHash   int64
	validatedEpoch int32      // the epoch of the topology if all its topics are ready, and -1 otherwise
	configs        string     // the encoded settings that affect the assignment
	tags           *kmsg.Tags // tagged fields in the log record that Gregor does not know
}

func newStreamsGroup(m *Machine, id string) *streamsGroup {
	return &streamsGroup{
		Base: member.Base{Table: m.Table}, machine: m, id: strings.Clone(id),
		streamsEpoch: streamsEpoch{epoch: member.FirstEpoch, validatedEpoch: -1}, assignmentEpoch: member.FirstEpoch,
		members: map[string]*streamsMember{}, static: map[string]string{}, holders: map[assign.Task][]holder{},
	}
}

// streamsGroup returns an existing streams group.
func (m *Machine) streamsGroup(id string) (*streamsGroup, error) {
	switch g := m.Group(id).(type) {
	case *streamsGroup:
		return g, nil
	case nil:
		return nil, kafka.Errorf(kafka.GroupIDNotFound, "Streams group %s not found.", id)
	}
	return nil, kafka.Errorf(kafka.GroupIDNotFound, "Group %s is not a streams group.", id)
}

func (g *streamsGroup) Name() string        { return g.id }
func (g *streamsGroup) Epoch() int32        { return g.epoch }
func (g *streamsGroup) memberIDs() []string { return slices.Sorted(maps.Keys(g.members)) }
func (g *streamsGroup) settings() Settings  { return g.machine.config.Settings(g.id) }
func (g *streamsGroup) Unused() bool        { return len(g.members) == 0 }

// state returns Kafka's name for the state of the group.
func (g *streamsGroup) state() string {
	switch {
	case len(g.members) == 0:
		return "Empty"
	case g.topology == nil || g.validatedEpoch != g.topology.Epoch:
		return "NotReady"
	case g.epoch > g.assignmentEpoch:
		return "Assigning"
	}
	for _, m := range g.members { // any order
		if m.state != member.Stable || m.epoch != g.assignmentEpoch {
			return "Reconciling"
		}
	}
	return "Stable"
}

func (g *streamsGroup) Listing() member.Listing {
	return member.Listing{ProtocolType: "streams", State: g.state(), Kind: "streams"}
}

func (g *streamsGroup) CheckDelete() kafka.ErrorCode {
	if len(g.members) > 0 {
		return kafka.NonEmptyGroup
	}
	return kafka.None
}

func (g *streamsGroup) CheckOffsetDelete() kafka.ErrorCode { return kafka.None }

func (g *streamsGroup) Subscribes(topic string) bool {
	return len(g.members) > 0 && g.topology != nil && g.topology.readers[topic] != nil
}

func (g *streamsGroup) ExpiresFrom(topic string, committedMs int64) (int64, bool) {
	return committedMs, !g.Subscribes(topic)
}

// CheckCommit applies the rules of consumer groups. A member owns the input partitions of its active tasks.
func (g *streamsGroup) CheckCommit(c member.Committer) kafka.ErrorCode {
	m := g.members[c.MemberID]
	return c.Check(len(g.members) == 0, m.standing(), func(t *kmsg.OffsetCommitRequestTopic, partition int32) bool {
		name, _ := member.TopicName(g.machine.Topics, c.Request.Version >= 10, t.Topic, t.TopicID)
		if g.topology == nil || g.topology.readers[name] == nil {
			return false
		}
		// If several subtopologies read the topic, their offsets collide anyway.
		task := heldTask{Task: assign.Task{Subtopology: g.topology.readers[name].SubtopologyID, Partition: partition}}
		return m.assigned.hadSince(task, c.Generation) || m.revoking.hadSince(task, c.Generation)
	})
}

func (g *streamsGroup) CheckFetch(memberID *string, epoch int32) kafka.ErrorCode {
	return g.members[member.Optional(memberID)].standing().CheckFetch(memberID, epoch)
}

// Tombstones returns the records that delete a group without members.
func (g *streamsGroup) Tombstones() []member.Record {
	return []member.Record{member.Tombstone(keyStreamsTarget, g.id), member.Tombstone(keyTopology, g.id),
		member.Tombstone(keyStreamsGroup, g.id)}
}

func (g *streamsGroup) Loaded() {
	if g.endpointEpoch > 0 { // the new epoch must not happen to match one that the previous coordinator sent
		g.endpointEpoch = int32(g.machine.Host.Uint64() >> 34)
	}
	for _, id := range g.memberIDs() {
		g.renewSession(g.members[id])
		g.limitRevocation(g.members[id])
	}
}

func (g *streamsGroup) Close(kafka.ErrorCode) {
	g.initialDelay.Clear()
	for _, m := range g.members { // any order
		m.timers.Stop()
	}
}
