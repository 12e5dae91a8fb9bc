package consumer

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// The files whose names do not start with "classic" implement the consumer protocol (KIP-848).
//
// In this protocol, the coordinator assigns the partitions. Members only send heartbeats. A heartbeat tells the
// coordinator what the member subscribes to and which partitions it owns, and the response contains the partitions that
// the member should own. There is no point at which all members have to stop.
//
// Three epochs connect the steps:
//
//	group epoch ──────────> assignment epoch ───────────> member epoch
//	             assignor                     heartbeats
//	subscriptions           target assignment             current assignment of one member
//
// The group epoch increases whenever anything that the assignment depends on changes. On the next heartbeat from any
// member, the coordinator computes a new target assignment for this epoch, by default at most once per second. Each
// member then moves toward the target over its next heartbeats: it first revokes the partitions that it should no
// longer own, then advances to the new epoch, and finally receives its new partitions as soon as their previous owners
// have revoked them. A partition therefore never has two owners.
//
// All epochs, subscriptions and assignments are in the log, and change only when their records are replayed. When one
// request or timer makes several changes, a consumerChange holds the intermediate state.

// consumerGroup is a group that uses the consumer protocol. It may also have members that use the classic protocol.
type consumerGroup struct {
	member.Base
	machine *Machine
	id      string

	epoch           int32
	metadataHash    int64      // hash of the subscribed topics as of the last group epoch bump
	tags            *kmsg.Tags // unknown tagged fields from the group epoch record
	assignmentEpoch int32
	assignedAt      int64 // when the target was computed, in Unix ms; 0 allows recomputing it at any time

	members       map[string]*consumerMember
	static        map[string]string // member ids of static members by instance id
	subscriptions []*subscription   // the members' distinct subscriptions
	regexes       map[string]*resolvedRegex
	owners        map[assign.Partition]string // the member that owns the partition or has yet to revoke it

	// topicsVersion is the Topics.Version for which metadataHash is known to be up to date; 0 for none.
	topicsVersion int64
	resolving     bool // whether a regexResolution is in progress
}

func newConsumerGroup(m *Machine, id string) *consumerGroup {
	return &consumerGroup{
		Base: member.Base{Table: m.Table}, machine: m, id: strings.Clone(id), epoch: member.FirstEpoch, assignmentEpoch: member.FirstEpoch,
		members: map[string]*consumerMember{}, static: map[string]string{},
		regexes: map[string]*resolvedRegex{}, owners: map[assign.Partition]string{},
	}
}

func (g *consumerGroup) Name() string { return g.id }
func (g *consumerGroup) Epoch() int32 { return g.epoch }

func (g *consumerGroup) memberIDs() []string { return slices.Sorted(maps.Keys(g.members)) }

// state returns Kafka's name for the state of the group.
func (g *consumerGroup) state() string {
	switch {
	case len(g.members) == 0:
		return "Empty"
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

func (g *consumerGroup) Listing() member.Listing {
	return member.Listing{ProtocolType: consumerProtocol, State: g.state(), Kind: "consumer"}
}

// settings returns the group's configuration.
func (g *consumerGroup) settings() member.Settings { return g.machine.config.Settings(g.id) }

func (g *consumerGroup) CheckDelete() kafka.ErrorCode {
	if len(g.members) > 0 {
		return kafka.NonEmptyGroup
	}
	return kafka.None
}

func (g *consumerGroup) CheckOffsetDelete() kafka.ErrorCode { return kafka.None }

func (g *consumerGroup) Subscribes(topic string) bool {
	return slices.ContainsFunc(g.subscriptions, func(s *subscription) bool { return g.matches(s, topic) })
}

func (g *consumerGroup) ExpiresFrom(topic string, committedMs int64) (int64, bool) {
	return committedMs, !g.Subscribes(topic)
}

func (g *consumerGroup) Unused() bool { return len(g.members) == 0 }

// Tombstones returns the records that delete the group, in the order that Kafka requires when it replays them.
func (g *consumerGroup) Tombstones() []member.Record {
	var all []member.Record
	ids := g.memberIDs()
	for _, kind := range []int16{keyMemberAssignment, keyMemberTarget} {
		for _, id := range ids {
			all = append(all, member.Tombstone(kind, g.id, id))
		}
	}
	all = append(all, member.Tombstone(keyTarget, g.id))
	for _, id := range ids {
		all = append(all, member.Tombstone(keyConsumerMember, g.id, id))
	}
	for _, expression := range slices.Sorted(maps.Keys(g.regexes)) {
		all = append(all, member.Tombstone(keyRegex, g.id, expression))
	}
	return append(all, member.Tombstone(keySubscribedTopics, g.id), member.Tombstone(keyConsumerGroup, g.id))
}

// Loaded is called once the group has been loaded from the log. It starts a new session for each member.
func (g *consumerGroup) Loaded() {
	for _, id := range g.memberIDs() {
		g.startTimers(g.members[id])
	}
}

func (g *consumerGroup) Close(kafka.ErrorCode) {
	for _, m := range g.members { // any order
		m.timers.Stop()
	}
}
