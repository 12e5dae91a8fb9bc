package consumer

import (
	"bytes"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group/member"
)

// The versions of the key and the value of a classic group's record.
const keyGroup, valueGroup = 2, 3

// groupRecord returns the group's record. assignments contains new assignments by member id; nil keeps the current
// ones.
func (g *classicGroup) groupRecord(assignments map[string][]byte) member.Record {
	value := g.groupValue(g.members, assignments)
	return member.Record{Key: groupKey(g.id), Value: value.AppendTo(nil)}
}

func (g *classicGroup) groupValue(members []*classicMember, assignments map[string][]byte) kmsg.GroupMetadataValue {
	value := kmsg.NewGroupMetadataValue()
	value.Version, value.CurrentStateTimestamp = valueGroup, g.machine.NowMs()
	value.ProtocolType, value.Generation = g.protocolType, g.generation
	value.Protocol, value.Leader = kmsg.StringPtr(g.protocol), kmsg.StringPtr(g.leader)
	for _, m := range members {
		member := kmsg.NewGroupMetadataValueMember()
		member.MemberID, member.InstanceID, member.ClientID, member.ClientHost = m.id, m.instanceID, m.clientID, m.host
		member.RebalanceTimeoutMillis = int32(m.rebalanceTimeout.Milliseconds())
		member.SessionTimeoutMillis = int32(m.sessionTimeout.Milliseconds())
		member.Subscription, member.Assignment = m.metadata(g.protocol), m.assignment
		if assignments != nil {
			member.Assignment = assignments[m.id]
		}
		value.Members = append(value.Members, member)
	}
	return value
}

// departedSession is the session timeout recorded in the log for a member that has left or failed.
const departedSession = time.Millisecond

// departures decides which departures of a generation get a record. Each record holds the whole group, so one for each member
// would cost by the square of its size. After the first, a large group writes one whenever it has shrunk by a fixed share. If
// the coordinator fails in between, the next one waits for the sessions of the others, as Kafka's does.
type departures struct {
	recorded   bool
	unrecorded int
}

const (
	// smallGroup is the size up to which a group records every departure.
	smallGroup = 16
	// departureShare is how many members may remain for each one whose departure a later record adds.
	departureShare = 4
)

// add counts members that have left, and reports whether a record is due.
func (d *departures) add(left, remaining int) bool {
	d.unrecorded += left
	if d.recorded && remaining > smallGroup && d.unrecorded*departureShare < remaining {
		return false
	}
	*d = departures{recorded: true}
	return true
}

// recordDeparture writes to the log that members have left the group. Without this record, the log would not change
// until the resulting rebalance completes. If another node became the coordinator before then, it would find the
// departed members in the log, give them new sessions and wait for them. No member would consume their partitions until
// those sessions expired.
//
// The record still contains the members, but with sessions that expire immediately. This makes the next coordinator
// start the rebalance again, even if it is an older version of Gregor.
func (g *classicGroup) recordDeparture(d *decision, removed []*classicMember) {
	if len(g.members) == 0 && len(g.pendingIDs) == 0 {
		return // the group becomes empty, and the record of the empty group is written immediately
	}
	removed = slices.DeleteFunc(removed, func(m *classicMember) bool { return m.isNew || m.sessionTimeout == departedSession })
	if len(removed) == 0 {
		return // the log does not contain the members, or already records their departure
	}
	if !g.departures.add(len(removed), len(g.members)) {
		return
	}
	remaining := slices.DeleteFunc(slices.Clone(g.members), func(m *classicMember) bool { return m.isNew })
	value := g.groupValue(slices.Concat(remaining, removed), nil)
	for i := range removed {
		value.Members[len(remaining)+i].SessionTimeoutMillis = int32(departedSession.Milliseconds())
	}
	d.Append(member.Record{Key: groupKey(g.id), Value: value.AppendTo(nil)})
}

// emptyRecord returns the record of the next generation, without members.
func (g *classicGroup) emptyRecord() member.Record {
	value := kmsg.NewGroupMetadataValue()
	value.Version, value.CurrentStateTimestamp = valueGroup, g.machine.NowMs()
	value.ProtocolType, value.Generation = g.protocolType, g.generation+1
	return member.Record{Key: groupKey(g.id), Value: value.AppendTo(nil)}
}

// replay applies a group metadata record. While the log is being loaded, the record defines the members. Once the log
// is loaded, the members already exist when their record is replayed, so the record only sets their assignments, and a
// departure record (see recordDeparture) has no effect.
func (g *classicGroup) replay(v *kmsg.GroupMetadataValue) {
	if g.machine.Leading() && len(v.Members) > 0 && (g.state == preparingRebalance || g.generation != v.Generation) {
		return // a departure: the rebalance has already started
	}
	member.SetEpoch(g.Table, &g.generation, v.Generation)
	g.stateSince, g.protocolType = v.CurrentStateTimestamp, v.ProtocolType
	g.protocol, g.leader = "", ""
	if v.Protocol != nil {
		g.protocol = *v.Protocol
	}
	if v.Leader != nil {
		g.leader = *v.Leader
	}
	if !g.machine.Leading() {
		g.Release()
		g.members = nil
		clear(g.byID)
		clear(g.static)
	}
	for i := range v.Members {
		if m := g.byID[v.Members[i].MemberID]; m != nil {
			m.assignment = append([]byte{}, v.Members[i].Assignment...)
			g.countMember(m)
		} else if !g.machine.Leading() {
			g.addMember(g.replayMember(v.Version, &v.Members[i]), v.ProtocolType)
		}
	}
	g.state = stable
	if len(v.Members) == 0 {
		g.state, g.topics = empty, nil
	} else if !g.machine.Leading() && g.byID[g.leader] == nil {
		g.leader = g.members[0].id // a departure record can name a leader that was still waiting to join
	}
	g.readTopics()
}

func (g *classicGroup) replayMember(version int16, v *kmsg.GroupMetadataValueMember) *classicMember {
	m := &classicMember{
		id: v.MemberID, instanceID: v.InstanceID, clientID: v.ClientID, host: v.ClientHost,
		sessionTimeout: member.Milliseconds(v.SessionTimeoutMillis), rebalanceTimeout: member.Milliseconds(v.RebalanceTimeoutMillis),
		protocols:  []protocol{{name: g.protocol, metadata: append([]byte{}, v.Subscription...)}},
		assignment: bytes.Clone(v.Assignment),
	}
	if version < 1 {
		m.rebalanceTimeout = m.sessionTimeout
	}
	return m
}

// Loaded is called once the log has been loaded. It starts a new session for each member. If group.max.size has been
// lowered below the number of members, it also starts a rebalance.
func (g *classicGroup) Loaded() {
	for _, m := range g.members {
		g.renewSession(m, m.sessionTimeout)
	}
	if len(g.members) > g.machine.config.Classic.MaxSize {
		g.prepareRebalance(new(decision)) // no JoinGroup request is waiting, so this only starts a timer
	}
}

func groupKey(group string) []byte {
	key := kmsg.NewGroupMetadataKey()
	key.Version, key.Group = keyGroup, group
	return key.AppendTo(nil)
}

func (m *Machine) replayGroup(id string, value []byte) {
	if value == nil {
		if _, ok := m.Group(id).(*classicGroup); ok {
			m.RemoveGroup(id)
		}
		return
	}
	v := kmsg.NewGroupMetadataValue()
	if v.ReadFrom(value) != nil {
		return
	}
	g, ok := m.Group(id).(*classicGroup)
	if !ok {
		m.DropGroup(id)
		g = newClassicGroup(m, id)
		m.AddGroup(g)
	}
	g.replay(&v)
}
