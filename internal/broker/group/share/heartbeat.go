package share

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// shareHeartbeat handles a ShareGroupHeartbeat request.
func (m *Machine) shareHeartbeat(
	d *decision, from member.Client, req *kmsg.ShareGroupHeartbeatRequest,
) (*kmsg.ShareGroupHeartbeatResponse, error) {
	g, err := m.shareGroup(req.GroupID, req.MemberEpoch == member.JoinEpoch)
	if err != nil {
		return nil, err
	}
	before, err := g.findMember(req)
	if err != nil {
		return nil, err
	}
	resp := kmsg.NewPtrShareGroupHeartbeatResponse()
	resp.MemberID, resp.MemberEpoch = kmsg.StringPtr(before.id), req.MemberEpoch
	if req.MemberEpoch == member.LeaveEpoch {
		g.removeMember(d, before)
		return resp, nil
	}
	if before.session != nil {
		g.renewSession(before) // the session of a new member starts when its record is replayed
	}
	after := *before
	c := &shareChange{group: g, member: &after, epoch: g.epoch, assignmentEpoch: g.assignmentEpoch}
	c.updateEpoch(d, c.updateMember(from, req))
	c.updateTarget()
	if after.epoch != c.assignmentEpoch || !slices.Equal(after.assigned, after.target) {
		after.epoch, after.previousEpoch, after.assigned = c.assignmentEpoch, after.epoch, after.target
		c.records = append(c.records, g.assignmentRecord(&after))
	}
	member.AppendInBatches(d, c.records)
	resp.MemberEpoch, resp.HeartbeatIntervalMillis = after.epoch, int32(c.heartbeatInterval().Milliseconds())
	if req.MemberEpoch != after.epoch || req.SubscribedTopicNames != nil ||
		!slices.Equal(before.assigned, after.assigned) {
		resp.Assignment = shareAssignment(after.assigned)
	}
	return resp, nil
}

// findMember returns the member that sent a heartbeat. If the sender is not in the group yet, findMember returns a new
// member whose session is nil.
func (g *shareGroup) findMember(req *kmsg.ShareGroupHeartbeatRequest) (*shareMember, error) {
	m, limit := g.members[req.MemberID], g.machine.config.MaxSize
	g.machine.config.Largest.observe(g.id, len(g.members), g.machine.NowMs())
	switch {
	case m == nil && req.MemberEpoch != member.JoinEpoch:
		return nil, kafka.Errorf(kafka.UnknownMemberID, "Member %s is not a member of group %s.", req.MemberID, g.id)
	case m == nil && len(g.members) >= limit:
		return nil, kafka.Errorf(kafka.GroupMaxSizeReached, "The share group has reached its maximum capacity of %d members.",
			limit)
	case (m == nil || member.NamesSize(req.SubscribedTopicNames) > member.NamesSize(m.topics)) &&
		!g.machine.HasMemory(member.MaxForMembers, g.id):
		return nil, kafka.Errorf(kafka.GroupMaxSizeReached,
			"The coordinator has no memory for more members or subscriptions.")
	case m == nil:
		return &shareMember{id: req.MemberID}, nil
	case req.MemberEpoch > member.JoinEpoch && req.MemberEpoch != m.epoch && req.MemberEpoch != m.previousEpoch:
		return nil, kafka.Errorf(kafka.FencedMemberEpoch,
			"The member has epoch %d, but the group coordinator expects %d. It must rejoin.",
			req.MemberEpoch, m.epoch)
	}
	return m, nil
}

// shareChange collects the records of a heartbeat. The group itself changes only when the records are replayed.
type shareChange struct {
	group                  *shareGroup
	member                 *shareMember // the sender, after the change
	epoch, assignmentEpoch int32
	records                []member.Record
}

// updateMember copies the metadata from the request to the member. It reports whether the member is new or has changed
// its subscription.
func (c *shareChange) updateMember(from member.Client, req *kmsg.ShareGroupHeartbeatRequest) (subscribed bool) {
	m := c.member
	rack, topics := m.rackID, m.topics
	if req.RackID != nil {
		rack = *req.RackID
	}
	if req.SubscribedTopicNames != nil {
		topics = member.SortNames(req.SubscribedTopicNames)
	}
	subscribed = m.session == nil || !slices.Equal(topics, m.topics)
	if subscribed || rack != m.rackID || from.ID != m.clientID || from.Host != m.clientHost {
		m.rackID, m.topics, m.clientID, m.clientHost = rack, topics, from.ID, from.Host
		c.records = append(c.records, c.group.memberRecord(m))
	}
	return subscribed
}

// members returns the assignor's input: the members as they will be after the change, with the sender first.
func (c *shareChange) members() []assign.Member {
	all := []*shareMember{c.member}
	for _, id := range c.group.memberIDs() {
		if id != c.member.id {
			all = append(all, c.group.members[id])
		}
	}
	members := make([]assign.Member, len(all))
	for i, m := range all {
		members[i] = assign.Member{ID: m.id, Partitions: m.target}
		if i > 0 && slices.Equal(m.topics, all[i-1].topics) {
			members[i].Topics = members[i-1].Topics
		} else {
			members[i].Topics = c.group.machine.ExistingTopics(m.topics)
		}
	}
	return members
}

// updateEpoch bumps the group epoch if force is set or the assignable partitions have changed. It also asks the share
// coordinator to initialize the subscribed partitions that are not assignable yet.
func (c *shareChange) updateEpoch(d *decision, force bool) {
	g, version := c.group, c.group.machine.Topics.Version()
	if !force && g.topicsVersion == version {
		return
	}
	var missing []assign.Partition
	hash, seen := int64(0), map[kafka.TopicID]bool{}
	for _, m := range c.members() {
		for _, t := range m.Topics {
			if !seen[t.ID] {
				seen[t.ID] = true
				hash += member.TopicHash(t.ID, int32(len(g.partitions.initialized[t.ID])))
				missing = g.partitions.appendMissing(missing, t)
			}
		}
	}
	if force || hash != g.metadataHash {
		c.epoch++
		c.records = append(c.records, g.epochRecord(c.epoch, hash))
	}
	if len(missing) == 0 {
		g.topicsVersion, g.waitingSince = version, time.Time{}
		d.Answer(func(err error) {
			if err != nil {
				g.topicsVersion = 0 // the log may lack the new group epoch
			}
		})
		return
	}
	if g.topicsVersion = 0; g.waitingSince.IsZero() {
		g.waitingSince = g.machine.Host.Now()
	}
	c.records = append(c.records, g.initializeSubscribed(d, member.SortPartitions(missing), c.epoch)...)
}

// updateTarget computes a new target assignment if the group epoch has increased. As in a consumer group, at least
// share.assignment.interval.ms must pass between two assignments. Unlike in Kafka, a member without partitions does not
// have to wait for that interval to end.
func (c *shareChange) updateTarget() {
	g := c.group
	if c.epoch == c.assignmentEpoch ||
		len(c.member.target) > 0 && g.machine.IsRecent(g.assignedAt, g.settings().AssignmentInterval.Milliseconds()) {
		return
	}
	members := c.members()
	targets := assign.Simple(members, func(t assign.Topic) []assign.Partition {
		return g.partitions.initialized.partitions(t.ID)
	})
	for i, m := range members {
		if !slices.Equal(m.Partitions, targets[i]) {
			c.records = append(c.records, g.memberTargetRecord(m.ID, targets[i]))
		}
	}
	c.member.target, c.assignmentEpoch = targets[0], c.epoch
	c.records = append(c.records, member.TargetRecord(keyShareTarget, g.id, c.epoch, g.machine.NowMs()))
}

// minHeartbeatInterval is the shortest heartbeat interval that the coordinator tells a member to use.
const minHeartbeatInterval = 100 * time.Millisecond

// heartbeatInterval returns how long the member should wait before its next heartbeat. The interval is short while a
// new assignment is about to become available. It grows if the share coordinator is slow.
func (c *shareChange) heartbeatInterval() time.Duration {
	g, settings := c.group, c.group.settings()
	interval := settings.HeartbeatInterval
	if c.epoch != c.assignmentEpoch {
		interval = settings.AssignmentInterval
	}
	if !g.waitingSince.IsZero() {
		interval = min(interval, g.machine.Host.Now().Sub(g.waitingSince)/2)
	}
	return min(max(interval, minHeartbeatInterval), settings.HeartbeatInterval)
}

func shareAssignment(assigned []assign.Partition) *kmsg.ShareGroupHeartbeatResponseAssignment {
	a := kmsg.NewShareGroupHeartbeatResponseAssignment()
	a.TopicPartitions = []kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{}
	for _, partitions := range member.ByTopic(assigned) {
		a.TopicPartitions = append(a.TopicPartitions, kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{
			TopicID: partitions[0].Topic, Partitions: numbersOf(partitions)})
	}
	return &a
}

func numbersOf(partitions []assign.Partition) []int32 {
	numbers := make([]int32, len(partitions))
	for i, p := range partitions {
		numbers[i] = p.Number
	}
	return numbers
}
