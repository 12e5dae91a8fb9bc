package simulation

import (
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// consumerMember is a member of a group that uses the consumer protocol (KIP-848). It sends heartbeats, commits offsets
// for its partitions, and sometimes leaves or stalls. Like a real consumer, it takes a while to give up a partition.
//
// The coordinator may give a partition to another member only after this one has given it up or has been removed from
// the group. So once another member has the partition, this member's commits for it must fail.
type consumerMember struct {
	*client
	group      string
	instance   *string // the group instance id of a static member
	regex      bool    // the member subscribes with a regular expression
	partitions int

	active bool // false after the member has left, until it joins again
	joins  int
	id     string
	epoch  int32
	target []int32          // the partitions in the last assignment
	owned  map[int32]*claim // the target, and partitions that the member has not given up yet
	// reported is set while the coordinator knows the member's subscription and partitions, so heartbeats may omit them.
	reported bool
}

// claim is a member's belief that it owns a partition.
type claim struct {
	epoch      int32 // the epoch in which the member got the partition
	superseded bool  // another member got the partition in a later epoch
}

// Member epochs with which a member leaves its group.
const (
	leaveEpoch       = -1
	leaveStaticEpoch = -2 // the member keeps its partitions until its session expires
)

func newConsumerMember(s *simulation, name, group string, partitions int) *consumerMember {
	m := &consumerMember{client: newClient(s, name), group: group, partitions: partitions, regex: s.rand.IntN(3) == 0}
	if s.rand.IntN(3) == 0 {
		m.instance = kmsg.StringPtr(name)
	}
	return m
}

func (m *consumerMember) String() string {
	return fmt.Sprintf("%s (epoch %d, assigned %v)", m.name, m.epoch, m.target)
}

// idle reports whether the member has left, or the group has settled: all members are in the same epoch, and together they
// own all partitions, in equal shares.
func (m *consumerMember) idle() bool {
	if !m.active {
		return true
	}
	owned := 0
	for _, w := range m.sim.workloads {
		if other, ok := w.(*consumerMember); ok && other.active {
			if other.epoch != m.epoch || len(other.owned) > len(m.owned)+1 {
				return false
			}
			owned += len(other.owned)
		}
	}
	return m.epoch > 0 && owned == m.partitions
}

func (m *consumerMember) start() {
	switch {
	case !m.sim.model.hasCoordinator || !m.sim.model.topicExists("plain"):
		m.retry(m.start)
	case !m.sim.healing:
		m.joins++
		m.active, m.id, m.owned = true, fmt.Sprint(m.name, "-", m.joins), map[int32]*claim{}
		m.heartbeat()
	}
}

// schedule runs the member's next action after a pause.
func (m *consumerMember) schedule() {
	pause := m.sim.between(50*ms, 600*ms)
	if !m.sim.healing && m.sim.rand.IntN(40) == 0 {
		pause = m.sim.between(2000*ms, 5000*ms) // may be longer than the session timeout
	}
	m.sim.after(pause, func() {
		owned := m.ownedPartitions()
		switch n := m.sim.rand.IntN(20); {
		case m.sim.healing:
			m.heartbeat()
		case n == 0:
			m.leave()
		case n < 8 && len(owned) > 0:
			m.commit(owned[m.sim.rand.IntN(len(owned))])
		default:
			m.heartbeat()
		}
	})
}

func (m *consumerMember) ownedPartitions() []int32 { return slices.Sorted(maps.Keys(m.owned)) }

// release gives up the partitions that are not in the target.
func (m *consumerMember) release() {
	for _, p := range m.ownedPartitions() {
		if !slices.Contains(m.target, p) {
			delete(m.owned, p)
			m.reported = false
		}
	}
}

// reset gives up all partitions, so that the next heartbeat joins the group again.
func (m *consumerMember) reset() {
	m.epoch, m.target, m.reported = 0, nil, false
	m.release()
}

func (m *consumerMember) newHeartbeat(epoch int32) *kmsg.ConsumerGroupHeartbeatRequest {
	request := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	request.Group, request.MemberID, request.InstanceID, request.MemberEpoch = m.group, m.id, m.instance, epoch
	return request
}

// addAllFields adds the subscription and the owned partitions. The response to such a heartbeat always includes the
// assignment.
func (m *consumerMember) addAllFields(request *kmsg.ConsumerGroupHeartbeatRequest) {
	request.RebalanceTimeoutMillis, request.SubscribedTopicNames = 4000, []string{"plain"}
	if m.regex {
		request.SubscribedTopicNames, request.SubscribedTopicRegex = []string{}, kmsg.StringPtr("pla.*")
	}
	request.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	if len(m.owned) > 0 {
		request.Topics = append(request.Topics,
			kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: m.sim.model.topics["plain"].id, Partitions: m.ownedPartitions()})
	}
}

func (m *consumerMember) heartbeat() {
	if m.sim.healing || m.sim.rand.IntN(3) == 0 {
		m.release()
	}
	request, full := m.newHeartbeat(m.epoch), !m.reported
	if full {
		m.addAllFields(request)
	}
	m.reported = false // until the response arrives
	m.call(m.sim.coordinator(m.group), request, 1, func(r kmsg.Response) {
		response, ok := r.(*kmsg.ConsumerGroupHeartbeatResponse)
		if !ok || !m.sim.isCoordinator(m.from.process, m.group) { // a former coordinator may answer with old state
			m.schedule()
			return
		}
		switch code := kafka.ErrorCode(response.ErrorCode); code {
		case kafka.None:
			m.sim.expect(!full || response.Assignment != nil, "group %s: the response to %s has no assignment", m.group, m.name)
			m.accept(response)
			return
		case kafka.UnknownMemberID, kafka.FencedMemberEpoch, kafka.FencedInstanceID, kafka.GroupIDNotFound:
			m.sim.count("members fenced", 1)
			m.reset()
		case kafka.UnreleasedInstanceID: // the coordinator did not get the previous member's request to leave
		default:
			m.expectError(response.ErrorCode, "ConsumerGroupHeartbeat")
		}
		m.schedule()
	})
}

// accept adopts the epoch and the partitions in a response, and reads the committed offsets of new partitions.
func (m *consumerMember) accept(response *kmsg.ConsumerGroupHeartbeatResponse) {
	m.sim.expect(response.MemberEpoch >= m.epoch,
		"group %s: the epoch of %s went back from %d to %d", m.group, m.name, m.epoch, response.MemberEpoch)
	m.epoch, m.reported = response.MemberEpoch, response.Assignment == nil
	if response.Assignment != nil {
		m.reported = m.sim.rand.IntN(2) == 0 // otherwise the next heartbeat has all fields again
		m.target = nil
		for _, t := range response.Assignment.Topics {
			m.target = append(m.target, t.Partitions...)
		}
	}
	var added []int32
	for _, p := range m.target {
		m.sim.model.assign(m.group, m.epoch, m.name, p)
		if m.owned[p] == nil {
			m.owned[p] = m.sim.model.group(m.group).claim(p, m.epoch)
			added, m.reported = append(added, p), false
		}
	}
	m.sim.count("partitions assigned by heartbeats", len(added))
	m.fetchOffsets(m.group, added, m.schedule)
}

func (m *consumerMember) commit(partition int32) {
	o := m.sim.model.group(m.group).offset(partition)
	superseded := m.owned[partition].superseded
	offset := o.sent + 1
	if !superseded {
		o.sent = offset
	}
	request := newOffsetCommit(m.group, "plain", partition, offset)
	request.Generation, request.MemberID, request.InstanceID = m.epoch, m.id, m.instance
	m.call(m.sim.coordinator(m.group), request, 9, func(r kmsg.Response) {
		if response, ok := r.(*kmsg.OffsetCommitResponse); ok {
			switch code := kafka.ErrorCode(response.Topics[0].Partitions[0].ErrorCode); code {
			case kafka.None:
				m.sim.expect(!superseded, "group %s: %s committed an offset for partition %d, which another member owns",
					m.group, m.name, partition)
				o.acked = max(o.acked, offset)
				m.sim.count("offsets committed", 1)
			case kafka.StaleMemberEpoch, kafka.UnknownMemberID, kafka.FencedInstanceID, kafka.GroupIDNotFound:
				// The next heartbeat gets the new epoch, or finds out that the member was removed.
			default:
				m.expectError(code.Code(), "OffsetCommit")
			}
		}
		m.schedule()
	})
}

// leave leaves the group and joins it again later, with a new member id.
func (m *consumerMember) leave() {
	m.reset()
	m.active = false
	request := m.newHeartbeat(leaveEpoch)
	if m.instance != nil {
		request.MemberEpoch = leaveStaticEpoch
	}
	m.call(m.sim.coordinator(m.group), request, 1, func(kmsg.Response) {
		m.sim.after(m.sim.between(10*ms, 3000*ms), m.start)
	})
}
