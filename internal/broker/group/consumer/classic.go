package consumer

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// This file and the other classic_*.go files implement the classic protocol.
//
// In this protocol, the members of a group agree on an assignment of partitions. The coordinator treats the assignment
// as opaque. It waits until all members have joined, chooses one of them as the leader, and passes the leader's
// assignment on to the others. Each such round is called a rebalance, and starts a new generation of the group.
//
//	       first JoinGroup                      all have joined                     assignment
//	Empty ─────────────────> PreparingRebalance ───────────────> CompletingRebalance ──────────> Stable
//	  ^                        │     ^                                 │                           │
//	  └── no member is left ───┘     └── member joins, leaves, fails ──┴───────────────────────────┘
//
// PreparingRebalance: JoinGroup requests wait until all members have sent one. Members learn that they have to rejoin
// when their next heartbeat fails with REBALANCE_IN_PROGRESS. After the rebalance timeout, the coordinator removes the
// members that have not joined, except for static members. If the group was empty, the coordinator first waits for more
// members, even if all known members have joined (see delayFirstGeneration). Then a new generation begins, and the
// coordinator answers all JoinGroup requests.
//
// CompletingRebalance: SyncGroup requests wait for the leader's SyncGroup request, which contains the assignment. The
// coordinator writes the assignment to the log, and answers all SyncGroup requests when the record is committed.
//
// Stable: SyncGroup requests are answered immediately. If a member does not send a heartbeat within its session
// timeout, the coordinator removes it and starts the next rebalance.
//
// A member's session does not expire while one of its requests is waiting. The session restarts when the coordinator
// responds. The exception is a new member: the coordinator removes it if it waits longer than newMemberTimeout for its
// first generation.

// groupState is the state of a classic group.
type groupState int

const (
	// An empty group has no members. It may have offsets and pending member ids.
	empty groupState = iota
	// In preparingRebalance, a group waits for its members' JoinGroup requests.
	preparingRebalance
	// In completingRebalance, a group waits for the leader's assignment.
	completingRebalance
	// A stable group has an assignment.
	stable
)

func (p groupState) String() string {
	return [...]string{"Empty", "PreparingRebalance", "CompletingRebalance", "Stable"}[p]
}

// consumerProtocol is the protocol type of consumers. Their metadata contains the topics that they subscribe to.
const consumerProtocol = "consumer"

// classicGroup is a group that uses the classic protocol, or a simple group, which has offsets but no protocol type and
// no members.
type classicGroup struct {
	member.Base
	machine *Machine
	id      string

	state        groupState
	stateSince   int64 // when the group entered the state, in Unix milliseconds; -1 if unknown
	generation   int32
	protocolType string // empty until the first member joins, and in a simple group
	protocol     string // chosen by the members; empty before the first generation or if there are no members
	leader       string // the leader's member id; empty if there are no members
	// topics is the set of topics that the members subscribe to. It is nil if the members are not consumers, or have
	// invalid metadata.
	topics map[string]bool

	members    []*classicMember          // in the order in which they joined
	byID       map[string]*classicMember // the same members by member id
	static     map[string]string         // member ids of static members by instance id (KIP-345)
	pendingIDs map[string]*pendingID
	departures departures

	// initialDelay is set while a group that was empty waits for more members before its next generation. The delay
	// does not end early, even if all members have joined.
	initialDelay bool
	// joinedDuringDelay is set when a member joins during that delay. The delay is then extended.
	joinedDuringDelay bool
	stopJoinTimer     func()          // stops the timer that ends preparingRebalance; may be nil
	stopSyncTimer     func()          // stops the timer that removes the members in unsynced; may be nil
	unsynced          map[string]bool // members that have not sent SyncGroup in this generation
}

func newClassicGroup(m *Machine, id string) *classicGroup {
	return &classicGroup{
		Base: member.Base{Table: m.Table}, machine: m, id: strings.Clone(id), stateSince: -1,
		byID: map[string]*classicMember{}, static: map[string]string{},
		pendingIDs: map[string]*pendingID{}, unsynced: map[string]bool{},
	}
}

func (g *classicGroup) setState(p groupState) {
	g.state, g.stateSince = p, g.machine.NowMs()
}

func (g *classicGroup) Name() string      { return g.id }
func (g *classicGroup) Epoch() int32      { return g.generation }
func (g *classicGroup) Vacant() bool      { return g.state == empty }
func (g *classicGroup) Provisional() bool { return g.generation == 0 }

func (g *classicGroup) Listing() member.Listing {
	return member.Listing{ProtocolType: g.protocolType, State: g.state.String(), Kind: "classic"}
}

func (g *classicGroup) CheckCommit(c member.Committer) kafka.ErrorCode {
	// Admin clients, and consumers that assign partitions themselves, commit without a generation. This is allowed if
	// the group has no members. In a transaction it is always allowed, because producers without KIP-447 do not send a
	// member id.
	if c.Generation < 0 && (g.state == empty || c.Transactional && c.MemberID == "" && c.InstanceID == nil) {
		return kafka.None
	}
	m, code := g.validate(c.MemberID, c.InstanceID)
	switch {
	case code != kafka.None:
		return code
	case c.Generation != g.generation:
		return kafka.IllegalGeneration
	case c.Transactional:
		return kafka.None // as in Kafka, this does not renew the session, and may happen during a rebalance
	}
	g.renewSession(m, m.sessionTimeout)
	if g.state == completingRebalance {
		return kafka.RebalanceInProgress
	}
	return kafka.None
}

func (g *classicGroup) CheckFetch(*string, int32) kafka.ErrorCode { return kafka.None }

func (g *classicGroup) CheckDelete() kafka.ErrorCode {
	if g.state != empty {
		return kafka.NonEmptyGroup
	}
	return kafka.None
}

func (g *classicGroup) CheckOffsetDelete() kafka.ErrorCode {
	if g.state != empty && g.protocolType != consumerProtocol {
		return kafka.NonEmptyGroup
	}
	return kafka.None
}

func (g *classicGroup) Subscribes(topic string) bool {
	if g.state == empty || g.protocolType != consumerProtocol {
		return false
	}
	return g.topics == nil || g.topics[topic]
}

func (g *classicGroup) ExpiresFrom(topic string, committedMs int64) (int64, bool) {
	switch {
	case g.protocolType == "":
		return committedMs, true
	case g.state == empty && g.stateSince >= 0:
		return g.stateSince, true
	case g.state == empty:
		return committedMs, true
	case g.state == stable && g.topics != nil && !g.topics[topic]:
		return committedMs, true
	}
	return 0, false
}

func (g *classicGroup) Unused() bool { return g.state == empty && len(g.pendingIDs) == 0 }

func (g *classicGroup) Tombstones() []member.Record { return []member.Record{{Key: groupKey(g.id)}} }

func (g *classicGroup) Close(code kafka.ErrorCode) {
	g.stopTimers()
	for _, m := range g.members {
		m.session.Clear()
		m.failRequests(code)
	}
	for id := range g.pendingIDs { // any order
		g.removePendingID(id)
	}
}

func (g *classicGroup) stopTimers() {
	for _, stop := range []*func(){&g.stopJoinTimer, &g.stopSyncTimer} {
		if *stop != nil {
			(*stop)()
			*stop = nil
		}
	}
}

// validate looks up the member that a request identifies. If the request has an instance id, the member id must be that
// instance's current one. A replaced member id is fenced (KIP-345).
func (g *classicGroup) validate(memberID string, instanceID *string) (*classicMember, kafka.ErrorCode) {
	if instanceID != nil {
		current, ok := g.static[*instanceID]
		switch {
		case !ok:
			return nil, kafka.UnknownMemberID
		case current != memberID:
			return nil, kafka.FencedInstanceID
		}
	}
	m := g.byID[memberID]
	if m == nil {
		return nil, kafka.UnknownMemberID
	}
	return m, kafka.None
}

// supports reports whether a member with this protocol type and these protocols can join. If the group has members, the
// protocol type must match the group's, and at least one of the protocols must be supported by all members.
func (g *classicGroup) supports(protocolType string, protocols []kmsg.JoinGroupRequestProtocol) bool {
	if g.state == empty {
		return protocolType != "" && len(protocols) > 0
	}
	return protocolType == g.protocolType && slices.ContainsFunc(protocols, func(p kmsg.JoinGroupRequestProtocol) bool {
		return g.supportedByAll(p.Name)
	})
}

func (g *classicGroup) supportedByAll(protocol string) bool {
	for _, m := range g.members {
		if m.metadata(protocol) == nil {
			return false
		}
	}
	return true
}

// vote chooses the protocol. Each member lists its protocols in order of preference, and votes for the first one that
// all members support. Ties are broken by the preferences of the member that joined first.
func (g *classicGroup) vote() string {
	votes, best := map[string]int{}, ""
	for _, m := range g.members {
		for _, p := range m.protocols {
			if g.supportedByAll(p.name) {
				votes[p.name]++
				break
			}
		}
	}
	for _, m := range g.members {
		for _, p := range m.protocols {
			if votes[p.name] > votes[best] {
				best = p.name
			}
		}
	}
	return best
}

// readTopics sets g.topics from the members' metadata.
func (g *classicGroup) readTopics() {
	g.topics = nil
	if g.protocolType != consumerProtocol || g.protocol == "" {
		return
	}
	topics := map[string]bool{}
	for _, m := range g.members {
		var subscription kmsg.ConsumerMemberMetadata
		if subscription.ReadFrom(m.metadata(g.protocol)) != nil {
			return
		}
		for _, topic := range subscription.Topics {
			topics[topic] = true
		}
	}
	g.topics = topics
}

// rebalanceTimeout returns the longest rebalance timeout of all members.
func (g *classicGroup) rebalanceTimeout() time.Duration {
	longest := time.Duration(0)
	for _, m := range g.members {
		longest = max(longest, m.rebalanceTimeout)
	}
	return longest
}
