package simulation

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// member is a member of a classic consumer group. It joins, is assigned partitions, commits offsets for them, and
// sometimes leaves.
type member struct {
	*client
	group      string
	instance   *string // the group instance id of a static member
	id         string
	generation int32
	owned      []int32
	partitions int
	state      memberState
}

type memberState string

const (
	notJoined memberState = "not joined"
	joining   memberState = "joining"
	syncing   memberState = "syncing"
	stable    memberState = "stable"
	rejoining memberState = "rejoining"
	leaving   memberState = "leaving"
)

func newMember(s *simulation, name, group string, partitions int, static bool) *member {
	m := &member{client: newClient(s, name), group: group, partitions: partitions, state: notJoined}
	if static {
		m.instance = kmsg.StringPtr(name)
	}
	return m
}

func (m *member) String() string { return fmt.Sprintf("%s (%s)", m.name, m.state) }

func (m *member) idle() bool { return m.state == stable || m.state == notJoined }

func (m *member) start() {
	if !m.sim.model.hasCoordinator {
		m.retry(m.start)
		return
	}
	m.join()
}

func (m *member) join() {
	if m.sim.healing && m.state == notJoined {
		return
	}
	m.state = joining
	request := kmsg.NewPtrJoinGroupRequest()
	request.Group, request.MemberID, request.InstanceID = m.group, m.id, m.instance
	request.SessionTimeoutMillis, request.RebalanceTimeoutMillis = 3000, 4000
	request.ProtocolType = "simulation"
	protocol := kmsg.NewJoinGroupRequestProtocol()
	protocol.Name, protocol.Metadata = "split", []byte("x")
	request.Protocols = append(request.Protocols, protocol)
	confirmed := m.sim.model.group(m.group).generation // the highest generation that a SyncGroup response has confirmed
	version := int16(m.sim.rand.IntN(10))
	if m.instance != nil {
		version = max(version, 5)
	}
	m.call(m.sim.coordinator(m.group), request, version, func(r kmsg.Response) { m.joined(r, confirmed) })
}

func (m *member) joined(r kmsg.Response, confirmed int32) {
	response, ok := r.(*kmsg.JoinGroupResponse)
	if !ok {
		m.retry(m.join)
		return
	}
	switch code := kafka.ErrorCode(response.ErrorCode); code {
	case kafka.None:
		m.id, m.generation = response.MemberID, response.Generation
		m.sim.expect(m.generation >= confirmed || !m.sim.isCoordinator(m.from.process, m.group),
			"group %s: %s joined generation %d after generation %d was confirmed", m.group, m.name, m.generation, confirmed)
		m.sync(response)
	case kafka.MemberIDRequired:
		m.id = response.MemberID
		m.join()
	default:
		m.rejoin(code, "JoinGroup")
	}
}

// rejoin joins the group again after an error.
func (m *member) rejoin(code kafka.ErrorCode, request string) {
	switch code {
	case kafka.UnknownMemberID, kafka.FencedInstanceID:
		m.id = ""
	case kafka.IllegalGeneration, kafka.RebalanceInProgress:
	default:
		m.expectError(code.Code(), "%s", request)
	}
	m.owned = nil
	m.state = rejoining
	m.retry(m.join)
}

// sync sends a SyncGroup request. If the member is the group's leader, the request assigns the partitions round-robin.
func (m *member) sync(joined *kmsg.JoinGroupResponse) {
	m.state = syncing
	request := kmsg.NewPtrSyncGroupRequest()
	request.Group, request.MemberID, request.InstanceID, request.Generation = m.group, m.id, m.instance, m.generation
	for i, other := range joined.Members {
		var partitions []string
		for p := i; p < m.partitions; p += len(joined.Members) {
			partitions = append(partitions, fmt.Sprint(p))
		}
		assignment := kmsg.NewSyncGroupRequestGroupAssignment()
		assignment.MemberID, assignment.MemberAssignment = other.MemberID, []byte(strings.Join(partitions, ","))
		request.GroupAssignment = append(request.GroupAssignment, assignment)
	}
	generation := m.generation
	m.call(m.sim.coordinator(m.group), request, int16(3+m.sim.rand.IntN(2)), func(r kmsg.Response) {
		response, ok := r.(*kmsg.SyncGroupResponse)
		if !ok {
			m.retry(m.join)
			return
		}
		if response.ErrorCode != 0 {
			m.rejoin(kafka.ErrorCode(response.ErrorCode), "SyncGroup")
			return
		}
		g := m.sim.model.group(m.group)
		g.generation = max(g.generation, generation)
		m.owned = nil
		for _, text := range strings.Split(string(response.MemberAssignment), ",") {
			var p int32
			if n, _ := fmt.Sscan(text, &p); n == 1 {
				m.owned = append(m.owned, p)
				m.sim.model.assign(m.group, generation, m.ownerName(), p)
			}
		}
		m.sim.count("generations joined", 1)
		m.fetchOffsets(m.group, m.owned, func() {
			m.state = stable
			m.schedule()
		})
	})
}

// ownerName returns the member's name in the model. A static member keeps its identity when it is assigned a new member
// id (KIP-345).
func (m *member) ownerName() string {
	if m.instance != nil {
		return *m.instance
	}
	return m.id
}

// schedule runs the next action of a stable member after a pause.
func (m *member) schedule() {
	generation := m.generation
	m.sim.after(m.sim.between(50*ms, 800*ms), func() {
		if m.generation != generation || m.state != stable {
			return
		}
		switch n := m.sim.rand.IntN(20); {
		case n == 0 && !m.sim.healing:
			m.leave()
		case n == 1 && !m.sim.healing:
			m.disconnect() // the member stays in the group
			m.schedule()
		case n < 10 && len(m.owned) > 0 && !m.sim.healing:
			m.commit(m.owned[m.sim.rand.IntN(len(m.owned))])
		default:
			m.heartbeat()
		}
	})
}

func (m *member) heartbeat() {
	request := kmsg.NewPtrHeartbeatRequest()
	request.Group, request.MemberID, request.InstanceID, request.Generation = m.group, m.id, m.instance, m.generation
	m.call(m.sim.coordinator(m.group), request, int16(3+m.sim.rand.IntN(2)), func(r kmsg.Response) {
		if response, ok := r.(*kmsg.HeartbeatResponse); ok && response.ErrorCode != 0 && !retriable(kafka.ErrorCode(response.ErrorCode)) {
			m.rejoin(kafka.ErrorCode(response.ErrorCode), "Heartbeat")
			return
		}
		m.schedule()
	})
}

// commit commits an offset. The coordinator must reject the request if a SyncGroup response had already confirmed a
// later generation when the member sent the request.
func (m *member) commit(partition int32) {
	g := m.sim.model.group(m.group)
	o := g.offset(partition)
	confirmed := g.generation
	stale := m.generation < confirmed
	offset := o.sent + 1
	if !stale {
		o.sent = offset
	}
	request := newOffsetCommit(m.group, "plain", partition, offset)
	request.Generation, request.MemberID, request.InstanceID = m.generation, m.id, m.instance
	m.call(m.sim.coordinator(m.group), request, int16(7+m.sim.rand.IntN(3)), func(r kmsg.Response) {
		response, ok := r.(*kmsg.OffsetCommitResponse)
		if !ok {
			m.schedule()
			return
		}
		code := kafka.ErrorCode(response.Topics[0].Partitions[0].ErrorCode)
		switch {
		case code == kafka.None:
			m.sim.expect(!stale, "group %s: %s committed an offset in generation %d after generation %d was confirmed",
				m.group, m.name, request.Generation, confirmed)
			o.acked = max(o.acked, offset)
			m.sim.count("offsets committed", 1)
			m.schedule()
		case retriable(code):
			m.schedule()
		default:
			m.rejoin(code, "OffsetCommit")
		}
	})
}

// leave leaves the group and rejoins later.
func (m *member) leave() {
	m.state = leaving
	request := kmsg.NewPtrLeaveGroupRequest()
	request.Group, request.MemberID = m.group, m.id
	one := kmsg.NewLeaveGroupRequestMember()
	one.MemberID, one.InstanceID = m.id, m.instance
	request.Members = append(request.Members, one)
	version := int16(m.sim.rand.IntN(6))
	if m.instance != nil {
		version = max(version, 3)
	}
	m.call(m.sim.coordinator(m.group), request, version, func(kmsg.Response) {
		m.id, m.owned, m.state = "", nil, notJoined
		m.sim.after(m.sim.between(10*ms, 3000*ms), m.join)
	})
}
