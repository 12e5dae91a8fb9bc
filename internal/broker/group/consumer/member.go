package consumer

import (
	"bytes"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/member"
)

// consumerMember is a member of a consumer group. It is modified only by replaying log records. Request handlers work
// on a copy.
type consumerMember struct {
	id string
	memberMetadata
	memberAssignment
	target []assign.Partition // the target assignment, sorted; nil if the log contains none
	timers *member.Timers
	bytes  int64 // memory charged to the group for this member
}

// standing returns the member's id and epochs. m may be nil.
func (m *consumerMember) standing() member.Standing {
	if m == nil {
		return member.Standing{}
	}
	return member.Standing{ID: m.id, Epoch: m.epoch, PreviousEpoch: m.previousEpoch, Classic: m.classic != nil}
}

// memberMetadata is what a member reports about itself. Strings are empty if the member has not set them. When the
// metadata is updated, pointer fields whose contents have not changed keep the same pointer, so a member's old and new
// metadata can be compared with ==.
type memberMetadata struct {
	instanceID, rackID   string
	clientID, clientHost string
	subscription         *subscription
	rebalanceTimeoutMs   int32
	assignor             string
	classic              *classicMetadata // nil unless the member uses the classic protocol
	tags                 *kmsg.Tags       // tagged fields in the log record that Gregor does not know
}

// classicMetadata is the part of a JoinGroup request that only classic members have.
type classicMetadata struct {
	sessionTimeoutMs int32
	protocols        []protocol
}

func (c *classicMetadata) equal(other *classicMetadata) bool {
	if c == nil || other == nil {
		return c == other
	}
	return c.sessionTimeoutMs == other.sessionTimeoutMs && slices.EqualFunc(c.protocols, other.protocols, func(p, q protocol) bool {
		return p.name == q.name && bytes.Equal(p.metadata, q.metadata)
	})
}

// subscription contains the topics that members subscribe to. Members with equal subscriptions share one value.
type subscription struct {
	names   []string // sorted
	regex   string   // empty for none
	members int      // how many members have this subscription
}

// subscriptionOf returns the group's subscription to these topics. If no member has such a subscription, it returns a
// new one, which the group does not store yet.
func (g *consumerGroup) subscriptionOf(names []string, regex string) *subscription {
	names = member.SortNames(names)
	for _, s := range g.subscriptions {
		if s.regex == regex && slices.Equal(s.names, names) {
			return s
		}
	}
	return &subscription{names: names, regex: regex}
}

// setMetadata replaces the metadata of a member.
func (g *consumerGroup) setMetadata(m *consumerMember, v memberMetadata) {
	g.subscribe(v.subscription)
	g.unsubscribe(m.subscription)
	if m.instanceID != "" && g.static[m.instanceID] == m.id {
		delete(g.static, m.instanceID)
	}
	if v.instanceID != "" {
		g.static[v.instanceID] = m.id
	}
	m.memberMetadata = v
	g.countMember(m)
}

func (g *consumerGroup) subscribe(s *subscription) {
	if s.members == 0 {
		g.subscriptions = append(g.subscriptions, s)
	}
	s.members++
}

func (g *consumerGroup) unsubscribe(s *subscription) {
	if s.members--; s.members == 0 {
		g.subscriptions = slices.DeleteFunc(g.subscriptions, func(other *subscription) bool { return other == s })
	}
}

// setAssignment replaces the current assignment of a member.
func (g *consumerGroup) setAssignment(m *consumerMember, a memberAssignment) {
	for _, p := range slices.Concat(m.assigned, m.revoking) {
		if g.owners[p.Partition] == m.id {
			delete(g.owners, p.Partition)
		}
	}
	for _, p := range slices.Concat(a.assigned, a.revoking) {
		g.owners[p.Partition] = m.id
	}
	m.memberAssignment = a
	g.countMember(m)
}

// countMember updates the memory accounting after a member has changed. Although members share their topic lists, each
// member is charged in full, because a group description repeats the list for each member.
func (g *consumerGroup) countMember(m *consumerMember) {
	size := int64(member.Bytes + len(m.id) + len(m.instanceID) + len(m.rackID) + len(m.clientID) + len(m.clientHost))
	size += member.NamesSize(m.subscription.names) + int64(len(m.subscription.regex))
	size += member.OwnedBytes * int64(len(m.assigned)+len(m.revoking)+len(m.target))
	if m.classic != nil {
		for _, p := range m.classic.protocols {
			size += int64(len(p.name) + len(p.metadata))
		}
	}
	g.Use(size - m.bytes)
	m.bytes = size
}

// addMember returns the member with the given id, and creates it if necessary.
func (g *consumerGroup) addMember(id string) *consumerMember {
	m := g.members[id]
	if m == nil {
		m = newConsumerMember(strings.Clone(id), g.subscriptionOf(nil, ""))
		g.subscribe(m.subscription)
		g.members[id] = m
	}
	return m
}

func newConsumerMember(id string, s *subscription) *consumerMember {
	return &consumerMember{id: id, timers: new(member.Timers), memberMetadata: memberMetadata{subscription: s}}
}

func (g *consumerGroup) removeMember(m *consumerMember) {
	m.timers.Stop()
	g.setAssignment(m, memberAssignment{})
	g.unsubscribe(m.subscription)
	if m.instanceID != "" && g.static[m.instanceID] == m.id {
		delete(g.static, m.instanceID)
	}
	delete(g.members, m.id)
	g.Use(-m.bytes)
}

// startTimers starts a session, and also the rebalance timeout if the member has to give up partitions.
func (g *consumerGroup) startTimers(m *consumerMember) {
	g.renewSession(m)
	g.limitRevocation(m)
}

func (g *consumerGroup) renewSession(m *consumerMember) {
	timeout := g.settings().SessionTimeout
	if m.classic != nil {
		timeout = member.Milliseconds(m.classic.sessionTimeoutMs)
	}
	m.timers.Session.Set(g.machine.Host, timeout, func(d *decision) { g.expire(d, m) })
}

// limitRevocation starts the rebalance timeout if the member has to give up partitions, and stops it otherwise. After
// the timeout, the group removes the member.
func (g *consumerGroup) limitRevocation(m *consumerMember) {
	m.timers.LimitRevocation(g.machine.Host, m.state, m.rebalanceTimeoutMs, func(d *decision) { g.expire(d, m) })
}

// expire removes a member that has missed a deadline.
func (g *consumerGroup) expire(d *decision, m *consumerMember) {
	if g.members[m.id] == m {
		g.removeMembers(d, m)
	}
}
