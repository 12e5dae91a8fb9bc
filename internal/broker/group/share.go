package group

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// This file and the other share_*.go files implement the membership of share groups (KIP-932).
//
// A share group uses the three epochs of a consumer group (see consumer.go). It is simpler, because several members may
// consume a partition at the same time: a member never waits for another one, and moves to its target assignment in one
// heartbeat. The group has no committed offsets. The partition leaders deliver the records (package share), and the
// share coordinator stores what has been delivered (package sharestate).
//
// A partition can be assigned only after the share coordinator has initialized its state. share_state.go does that.

// shareGroup is a share group. It changes only when its records are replayed.
type shareGroup struct {
	memberMemory
	id string

	epoch           int32
	metadataHash    int64 // hash of the assignable partitions as of the last group epoch bump
	assignmentEpoch int32
	assignedAt      int64 // when the target assignment was computed, in Unix ms
	members         map[string]*shareMember
	partitions      sharePartitions

	// topicsVersion is the last Topics.Version at which metadataHash was known to be up to date and all subscribed
	// partitions were initialized. It is 0 if there is no such version.
	topicsVersion int64
	// waitingSince is when the group began to wait for the share coordinator; zero if it is not waiting.
	waitingSince time.Time
}

// shareMember is a member of a share group. Request handlers work on a copy.
type shareMember struct {
	id                           string
	rackID, clientID, clientHost string
	topics                       []string // sorted
	epoch, previousEpoch         int32
	assigned, target             []assign.Partition // sorted
	session                      *deadline
	bytes                        int64 // memory charged to the group for this member
}

func newShareGroup(m *Machine, id string) *shareGroup {
	return &shareGroup{memberMemory: memberMemory{machine: m}, id: strings.Clone(id), epoch: firstEpoch,
		assignmentEpoch: firstEpoch, members: map[string]*shareMember{}}
}

// shareGroup returns a share group. If there is no group with this id and create is set, it returns a new group, which
// the machine does not store until one of its records is replayed.
func (m *Machine) shareGroup(id string, create bool) (*shareGroup, error) {
	switch g := m.groups[id].(type) {
	case *shareGroup:
		return g, nil
	case nil:
		if !create {
			return nil, kafka.Errorf(kafka.GroupIDNotFound, "Group %s not found.", id)
		}
		if !m.hasMemory(maxForGroups, id) {
			return nil, kafka.Errorf(kafka.GroupMaxSizeReached, "The coordinator has no memory for more groups.")
		}
		return newShareGroup(m, id), nil
	}
	return nil, kafka.Errorf(kafka.GroupIDNotFound, "Group %s is not a share group.", id)
}

func (g *shareGroup) name() string               { return g.id }
func (g *shareGroup) memberIDs() []string        { return slices.Sorted(maps.Keys(g.members)) }
func (g *shareGroup) settings() ConsumerSettings { return g.machine.config.Share.Settings(g.id) }

func (g *shareGroup) listing() listing {
	if len(g.members) == 0 {
		return listing{protocolType: "share", state: "Empty", kind: "share"}
	}
	return listing{protocolType: "share", state: "Stable", kind: "share"}
}

// A share group has no committed offsets, and never expires.

func (g *shareGroup) checkCommit(committer) kafka.ErrorCode     { return kafka.GroupIDNotFound }
func (g *shareGroup) checkFetch(*string, int32) kafka.ErrorCode { return kafka.None }
func (g *shareGroup) checkOffsetDelete() kafka.ErrorCode        { return kafka.GroupIDNotFound }
func (g *shareGroup) subscribes(string) bool                    { return false }
func (g *shareGroup) expiresFrom(string, *offset) (int64, bool) { return 0, false }
func (g *shareGroup) unused() bool                              { return false }

func (g *shareGroup) checkDelete() kafka.ErrorCode {
	if len(g.members) > 0 {
		return kafka.NonEmptyGroup
	}
	return kafka.None
}

// tombstones returns the records that delete the group, which must have no members.
func (g *shareGroup) tombstones() []Record {
	return []Record{consumerTombstone(keyShareTarget, g.id), consumerTombstone(keySharePartitions, g.id),
		consumerTombstone(keyShareGroup, g.id)}
}

func (g *shareGroup) loaded() {
	for _, id := range g.memberIDs() {
		g.renewSession(g.members[id])
	}
}

func (g *shareGroup) close(kafka.ErrorCode) {
	for _, m := range g.members { // any order
		m.session.clear()
	}
}

func (g *shareGroup) renewSession(m *shareMember) {
	m.session.set(g.machine.host, g.settings().SessionTimeout, func(d *decision) {
		if g.members[m.id] == m {
			g.removeMember(d, m)
		}
	})
}

// removeMember removes a member that has left or failed. The next heartbeat reassigns its partitions.
func (g *shareGroup) removeMember(d *decision, m *shareMember) {
	for _, kind := range []int16{keyShareAssignment, keyShareMemberTarget, keyShareMember} {
		d.Append(consumerTombstone(kind, g.id, m.id))
	}
	d.Append(g.epochRecord(g.epoch+1, g.metadataHash))
}

// countMember updates the memory accounting after a member has changed.
func (g *shareGroup) countMember(m *shareMember) {
	size := int64(memberBytes+len(m.id)+len(m.rackID)+len(m.clientID)+len(m.clientHost)) + namesSize(m.topics)
	size += ownedBytes * int64(len(m.assigned)+len(m.target))
	g.use(size - m.bytes)
	m.bytes = size
}

// ShareConfig contains the broker's settings for share groups.
type ShareConfig struct {
	// Enabled reports whether the share.version feature is enabled. It may be called from any goroutine. If it is nil,
	// share groups are disabled.
	Enabled func() bool
	MaxSize int // group.share.max.size
	// Settings returns the settings of a group. They are like those of a consumer group, but their keys start with
	// "share." instead of "consumer.". Settings may be called from any goroutine.
	Settings func(group string) ConsumerSettings
	States   ShareStates
}

// ShareStates changes the state of share partitions in the share coordinator. Its methods call done once, from any
// goroutine, with an error code for each partition.
type ShareStates interface {
	// Initialize makes partitions[i] start at starts[i]. If starts[i] is -1, share.auto.offset.reset determines the
	// start. Initialize has no effect on a partition that was initialized with the same epoch, and fails if the
	// partition has a higher epoch.
	Initialize(partitions []kafka.SharePartition, epoch int32, starts []int64, done func([]kafka.ErrorCode))
	Delete(partitions []kafka.SharePartition, done func([]kafka.ErrorCode))
}
