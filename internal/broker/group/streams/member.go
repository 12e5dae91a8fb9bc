package streams

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// streamsMember is a member of a streams group. Request handlers work on a copy.
type streamsMember struct {
	id string
	streamsMetadata
	taskAssignment
	target taskSet // nil if the log contains no target assignment for the member
	// offsets and endOffsets are the member's latest report about the state on its disk. They are kept only in memory.
	offsets, endOffsets []assign.TaskOffset
	offsetsIgnored      bool // there was no memory for that report
	timers              *member.Timers
	bytes               int64 // memory charged to the group for this member
}

// streamsMetadata is what a member reports about itself. Strings are empty if the member has not set them.
type streamsMetadata struct {
	instanceID, rackID   string
	clientID, clientHost string
	rebalanceTimeoutMs   int32
	topologyEpoch        int32
	processID            string
	endpoint             endpoint
	clientTags           string // encoded as in the record, sorted by key
}

// endpoint is the address at which a member answers interactive queries.
type endpoint struct {
	set  bool
	host string
	port uint16
}

// holder is a member that has a task.
type holder struct {
	member *streamsMember
	role   taskRole
}

func newStreamsMember(id string) *streamsMember {
	return &streamsMember{id: strings.Clone(id), timers: new(member.Timers),
		streamsMetadata: streamsMetadata{rebalanceTimeoutMs: -1, topologyEpoch: -1, clientTags: encodePairs(nil)}}
}

// standing returns the member's id and epochs. m may be nil.
func (m *streamsMember) standing() member.Standing {
	if m == nil {
		return member.Standing{}
	}
	return member.Standing{ID: m.id, Epoch: m.epoch, PreviousEpoch: m.previousEpoch}
}

// update copies the metadata from the request. Fields that the request omits keep their values.
func (m *streamsMetadata) update(from Client, req *kmsg.StreamsGroupHeartbeatRequest) {
	m.clientID, m.clientHost = from.ID, from.Host
	member.SetIfPresent(&m.instanceID, req.InstanceID)
	member.SetIfPresent(&m.rackID, req.RackID)
	member.SetIfPresent(&m.processID, req.ProcessID)
	if req.RebalanceTimeoutMillis != -1 {
		m.rebalanceTimeoutMs = req.RebalanceTimeoutMillis
	}
	if req.Topology != nil {
		m.topologyEpoch = req.Topology.Epoch
	}
	if e := req.UserEndpoint; e != nil {
		m.endpoint = endpoint{true, e.Host, e.Port}
	} else if req.MemberEpoch == member.JoinEpoch {
		m.endpoint = endpoint{}
	}
	if req.ClientTags != nil {
		tags := make([]pair, len(req.ClientTags))
		for i, t := range req.ClientTags {
			tags[i] = pair{Key: t.Key, Value: t.Value}
		}
		slices.SortStableFunc(tags, func(a, b pair) int { return strings.Compare(a.Key, b.Key) })
		m.clientTags = encodePairs(tags)
	}
}

// affectsAssignment reports whether a change of metadata needs a new assignment. A static member may restart with a
// different client id, host or endpoint without causing a new assignment.
func (m streamsMetadata) affectsAssignment(before streamsMetadata) bool {
	if m.instanceID == "" || before.instanceID == "" {
		return m != before
	}
	return m.topologyEpoch != before.topologyEpoch || m.rackID != before.rackID || m.processID != before.processID ||
		m.clientTags != before.clientTags
}

// tag returns the value of a client tag.
func (m *streamsMetadata) tag(key string) (value string, ok bool) {
	for _, t := range decodePairs(m.clientTags) {
		if t.Key == key {
			return t.Value, true
		}
	}
	return "", false
}

// numericTag returns the value of a client tag, or 0 if it is not a positive number.
func (m *streamsMetadata) numericTag(key string) int {
	value, _ := m.tag(key)
	n, err := strconv.ParseInt(value, 10, 32)
	if err != nil {
		return 0
	}
	return int(max(n, 0))
}

// setMetadata replaces the metadata of a member.
func (g *streamsGroup) setMetadata(m *streamsMember, v streamsMetadata) {
	if m.instanceID != "" && g.static[m.instanceID] == m.id {
		delete(g.static, m.instanceID)
	}
	if v.instanceID != "" {
		g.static[v.instanceID] = m.id
	}
	if m.endpoint != v.endpoint {
		g.endpointsChanged()
	}
	m.streamsMetadata = v
	g.countMember(m)
}

// setAssignment replaces the current assignment of a member.
func (g *streamsGroup) setAssignment(m *streamsMember, a taskAssignment) {
	for _, t := range slices.Concat(m.assigned, m.revoking) {
		g.holders[t.Task] = slices.DeleteFunc(g.holders[t.Task], func(h holder) bool { return h.member == m })
		if len(g.holders[t.Task]) == 0 {
			delete(g.holders, t.Task)
		}
	}
	for _, t := range slices.Concat(a.assigned, a.revoking) {
		g.holders[t.Task] = append(g.holders[t.Task], holder{m, t.role})
	}
	if m.endpoint.set && !m.assigned.sameTasks(a.assigned) {
		g.endpointsChanged()
	}
	m.taskAssignment = a
	g.countMember(m)
}

// taskBytes is the estimated memory for a task in a target assignment, including the member's current assignment.
const taskBytes = 200

// countMember updates the memory accounting after a member has changed. A member is charged for its tasks as soon as
// they are in its target assignment. The coordinator therefore never runs out of memory while it moves the member
// toward that target.
func (g *streamsGroup) countMember(m *streamsMember) {
	size := m.size() + taskBytes*int64(max(len(m.target), len(m.assigned)+len(m.revoking)))
	g.Use(size - m.bytes)
	m.bytes = size
}

// size estimates the memory for a member without its tasks.
func (m *streamsMember) size() int64 {
	size := member.Bytes + len(m.id) + len(m.instanceID) + len(m.rackID) + len(m.clientID) + len(m.clientHost) +
		len(m.processID) + len(m.endpoint.host) + 16*len(m.clientTags) // the tags grow when decoded for a describe
	return int64(size + member.OwnedBytes*(len(m.offsets)+len(m.endOffsets)))
}

func (g *streamsGroup) removeMember(m *streamsMember) {
	m.timers.Stop()
	g.setAssignment(m, taskAssignment{})
	g.setMetadata(m, streamsMetadata{})
	delete(g.members, m.id)
	g.Use(-m.bytes)
}

// renewSession starts a new session for a member. A member can choose its session timeout with a client tag, within the
// limits that apply to classic groups.
func (g *streamsGroup) renewSession(m *streamsMember) {
	timeout, config := g.settings().SessionTimeout, &g.machine.config
	if ms := m.numericTag(kafka.SessionTimeoutTag); ms > 0 {
		timeout = min(max(time.Duration(ms)*time.Millisecond, config.MinSessionTimeout), config.MaxSessionTimeout)
	}
	m.timers.Session.Set(g.machine.Host, timeout, func(d *decision) { g.expire(d, m) })
}

func (g *streamsGroup) limitRevocation(m *streamsMember) {
	m.timers.LimitRevocation(g.machine.Host, m.state, m.rebalanceTimeoutMs, func(d *decision) { g.expire(d, m) })
}

// expire removes a member that has left or missed a deadline. The next heartbeat reassigns its tasks.
func (g *streamsGroup) expire(d *decision, m *streamsMember) {
	if g.members[m.id] != m {
		return
	}
	next := g.streamsEpoch
	next.epoch++
	d.Append(g.memberTombstones(m.id)...)
	d.Append(g.epochRecord(next))
	if len(g.members) == 1 {
		d.Append(member.TargetRecord(keyStreamsTarget, g.id, next.epoch, 0))
		g.initialDelay.Clear()
		g.shutdownBy = ""
	}
}

func (g *streamsGroup) memberTombstones(id string) []member.Record {
	return []member.Record{member.Tombstone(keyStreamsAssignment, g.id, id),
		member.Tombstone(keyStreamsMemberTarget, g.id, id), member.Tombstone(keyStreamsMember, g.id, id)}
}
