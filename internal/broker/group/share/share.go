// Package share implements the membership of share groups (KIP-932).
//
// A share group uses the three epochs of a consumer group (group/consumer). It is simpler, because several members may
// consume a partition at the same time: a member never waits for another one, and moves to its target assignment in one
// heartbeat. The group has no committed offsets. The partition leaders deliver the records (broker/share), and the
// share coordinator stores what has been delivered (package sharestate).
//
// A partition can be assigned only after the share coordinator has initialized its state. state.go does that.
package share

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// shareGroup is a share group. It changes only when its records are replayed.
type shareGroup struct {
	member.Base
	machine *Machine
	id      string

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
	// copyError is why the last attempt to give a restored topic its states has failed.
	copyError kafka.ErrorCode
}

// shareMember is a member of a share group. Request handlers work on a copy.
type shareMember struct {
	id                           string
	rackID, clientID, clientHost string
	topics                       []string // sorted
	epoch, previousEpoch         int32
	assigned, target             []assign.Partition // sorted
	session                      *member.Deadline
	bytes                        int64 // memory charged to the group for this member
}

func newShareGroup(m *Machine, id string) *shareGroup {
	return &shareGroup{Base: member.Base{Table: m.Table}, machine: m, id: strings.Clone(id), epoch: member.FirstEpoch,
		assignmentEpoch: member.FirstEpoch, members: map[string]*shareMember{}}
}

// shareGroup returns a share group. If there is no group with this id and create is set, it returns a new group, which
// the machine does not store until one of its records is replayed.
func (m *Machine) shareGroup(id string, create bool) (*shareGroup, error) {
	switch g := m.Group(id).(type) {
	case *shareGroup:
		return g, nil
	case nil:
		if !create {
			return nil, kafka.Errorf(kafka.GroupIDNotFound, "Group %s not found.", id)
		}
		if !m.HasMemory(member.MaxForGroups, id) {
			return nil, kafka.Errorf(kafka.GroupMaxSizeReached, "The coordinator has no memory for more groups.")
		}
		return newShareGroup(m, id), nil
	}
	return nil, kafka.Errorf(kafka.GroupIDNotFound, "Group %s is not a share group.", id)
}

func (g *shareGroup) Name() string              { return g.id }
func (g *shareGroup) Epoch() int32              { return g.epoch }
func (g *shareGroup) memberIDs() []string       { return slices.Sorted(maps.Keys(g.members)) }
func (g *shareGroup) settings() member.Settings { return g.machine.config.Settings(g.id) }

func (g *shareGroup) Listing() member.Listing {
	if len(g.members) == 0 {
		return member.Listing{ProtocolType: "share", State: "Empty", Kind: "share"}
	}
	return member.Listing{ProtocolType: "share", State: "Stable", Kind: "share"}
}

// A share group has no committed offsets, and never expires.

func (g *shareGroup) CheckCommit(member.Committer) kafka.ErrorCode { return kafka.GroupIDNotFound }
func (g *shareGroup) CheckFetch(*string, int32) kafka.ErrorCode    { return kafka.None }
func (g *shareGroup) CheckOffsetDelete() kafka.ErrorCode           { return kafka.GroupIDNotFound }
func (g *shareGroup) Subscribes(string) bool                       { return false }
func (g *shareGroup) ExpiresFrom(string, int64) (int64, bool)      { return 0, false }
func (g *shareGroup) Unused() bool                                 { return false }

func (g *shareGroup) CheckDelete() kafka.ErrorCode {
	if len(g.members) > 0 {
		return kafka.NonEmptyGroup
	}
	return kafka.None
}

// Tombstones returns the records that delete the group, which must have no members.
func (g *shareGroup) Tombstones() []member.Record {
	return []member.Record{member.Tombstone(keyShareTarget, g.id), member.Tombstone(keySharePartitions, g.id),
		member.Tombstone(keyShareGroup, g.id)}
}

func (g *shareGroup) Loaded() {
	for _, id := range g.memberIDs() {
		g.renewSession(g.members[id])
	}
}

func (g *shareGroup) Close(kafka.ErrorCode) {
	for _, m := range g.members { // any order
		m.session.Clear()
	}
}

func (g *shareGroup) renewSession(m *shareMember) {
	m.session.Set(g.machine.Host, g.settings().SessionTimeout, func(d *decision) {
		if g.members[m.id] == m {
			g.removeMember(d, m)
		}
	})
}

// removeMember removes a member that has left or failed. The next heartbeat reassigns its partitions.
func (g *shareGroup) removeMember(d *decision, m *shareMember) {
	for _, kind := range []int16{keyShareAssignment, keyShareMemberTarget, keyShareMember} {
		d.Append(member.Tombstone(kind, g.id, m.id))
	}
	d.Append(g.epochRecord(g.epoch+1, g.metadataHash))
}

// countMember updates the memory accounting after a member has changed.
func (g *shareGroup) countMember(m *shareMember) {
	size := int64(member.Bytes+len(m.id)+len(m.rackID)+len(m.clientID)+len(m.clientHost)) + member.NamesSize(m.topics)
	size += member.OwnedBytes * int64(len(m.assigned)+len(m.target))
	g.Use(size - m.bytes)
	m.bytes = size
}
