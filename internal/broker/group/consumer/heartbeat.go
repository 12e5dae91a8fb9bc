package consumer

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// consumerHeartbeat handles a ConsumerGroupHeartbeat request.
func (m *Machine) consumerHeartbeat(
	d *decision, c member.Client, req *kmsg.ConsumerGroupHeartbeatRequest, reply func(*kmsg.ConsumerGroupHeartbeatResponse),
) {
	handle := m.heartbeatOfMember
	if req.MemberEpoch < member.JoinEpoch {
		handle = m.leaveConsumerGroup
	}
	resp, err := handle(d, c, req)
	if err != nil {
		resp = heartbeatFailed(err)
	}
	d.Answer(func(err error) {
		if err != nil {
			resp = heartbeatFailed(statemachine.CoordinatorError(err))
		}
		resp.Version = req.Version
		reply(resp)
	})
}

func heartbeatFailed(err error) *kmsg.ConsumerGroupHeartbeatResponse {
	resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	resp.ErrorCode, resp.ErrorMessage = kafka.ErrorFields(err)
	return resp
}

// heartbeatOfMember handles a heartbeat from a member that is joining or staying in the group.
func (m *Machine) heartbeatOfMember(d *decision, from member.Client, req *kmsg.ConsumerGroupHeartbeatRequest) (*kmsg.ConsumerGroupHeartbeatResponse, error) {
	g, records, err := m.consumerGroupFor(req)
	if err != nil {
		return nil, err
	}
	if m.Group(g.id) != g {
		defer g.Release() // g is temporary: replay creates the permanent group
	}
	if err := g.checkCapacity(req.MemberID, req.InstanceID); err != nil {
		return nil, err
	}
	c := g.change()
	c.write(records...)
	before, err := c.apply(from, req, nil)
	if err != nil {
		return nil, err
	}
	after := c.member
	c.commit(d)
	if known := g.members[after.id]; known != nil && m.Group(g.id) == g {
		g.renewSession(known) // the session of a new member starts when its record is replayed
	}
	if before.subscription.regex != after.subscription.regex || g.regexesOutdated() {
		m.Host.After(0, func(d *decision) { m.refreshRegexes(d, g.id, from.MayDescribe) })
	}
	resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	resp.MemberID, resp.MemberEpoch = &after.id, after.epoch
	resp.HeartbeatIntervalMillis = int32(g.settings().HeartbeatInterval.Milliseconds())
	if req.MemberEpoch == member.JoinEpoch || isFull(req) || !slices.Equal(withoutEpochs(before.assigned), withoutEpochs(after.assigned)) {
		resp.Assignment = assignmentFor(after.assigned)
	}
	return resp, nil
}

// apply applies a heartbeat, and returns the member as it was before. If the heartbeat was converted from a JoinGroup
// request, classic contains the metadata of the classic member. Otherwise, classic is nil.
func (c *consumerChange) apply(from member.Client, req *kmsg.ConsumerGroupHeartbeatRequest, classic *classicMetadata) (*consumerMember, error) {
	before, err := c.findMember(req, classic != nil)
	if err != nil {
		return nil, err
	}
	after := *before
	after.update(c.group, from, req, classic)
	if err := c.setMember(before, &after); err != nil {
		return nil, err
	}
	c.updateTarget()
	c.reconcile(ownedPartitions(req), before.subscription != after.subscription)
	return before, nil
}

// consumerGroupFor returns the group that a heartbeat is addressed to. If a member joins a group that does not exist or
// that is a classic group, the result is a new consumer group. In the case of a classic group, it also returns the
// records that replace that group in the log.
func (m *Machine) consumerGroupFor(req *kmsg.ConsumerGroupHeartbeatRequest) (*consumerGroup, []member.Record, error) {
	switch g := m.Group(req.Group).(type) {
	case *consumerGroup:
		return g, nil, nil
	case nil:
		if req.MemberEpoch == member.JoinEpoch {
			return newConsumerGroup(m, req.Group), nil, nil
		}
	case *classicGroup:
		switch {
		case req.MemberEpoch != member.JoinEpoch:
			return nil, nil, kafka.Errorf(kafka.GroupIDNotFound, "Group %s is not a consumer group.", req.Group)
		case g.state == empty: // there may be pending member ids, but their clients can join the new group
			return newConsumerGroup(m, req.Group), g.Tombstones(), nil
		}
		return g.upgrade()
	}
	return nil, nil, kafka.Errorf(kafka.GroupIDNotFound, "Group %s not found.", req.Group)
}

// checkCapacity checks group.consumer.max.size, and whether there is memory for a new member.
func (g *consumerGroup) checkCapacity(memberID string, instanceID *string) error {
	if g.members[memberID] != nil || instanceID != nil && g.static[*instanceID] != "" {
		return nil
	}
	if len(g.members) >= g.machine.config.MaxSize {
		return kafka.Errorf(kafka.GroupMaxSizeReached, "The consumer group has reached its maximum capacity of %d members.", g.machine.config.MaxSize)
	}
	if !g.machine.HasMemory(member.MaxForMembers, g.id) {
		return kafka.Errorf(kafka.GroupMaxSizeReached, "The coordinator has no memory for more members.")
	}
	return nil
}

// findMember returns the sender of a heartbeat, in its state before the heartbeat is applied. A joining member may be
// new or may replace a static member.
func (c *consumerChange) findMember(req *kmsg.ConsumerGroupHeartbeatRequest, classic bool) (*consumerMember, error) {
	g, joins := c.group, req.MemberEpoch == member.JoinEpoch
	m := g.members[req.MemberID]
	if req.InstanceID != nil {
		static := g.members[g.static[*req.InstanceID]]
		switch {
		case classic && static != nil && static.id == req.MemberID: // the same process is rejoining
		case static != nil && joins:
			if static.epoch != member.LeaveStaticEpoch && static.classic == nil && !classic {
				return nil, member.UnreleasedInstance(req.MemberID, *req.InstanceID, static.id)
			}
			return c.replaceStatic(static, req.MemberID), nil
		case !joins:
			if err := member.CheckInstance(static.standing().ID, req.MemberID, *req.InstanceID); err != nil {
				return nil, err
			}
			m = static
		}
	}
	switch {
	case m != nil:
		return m, m.checkEpoch(req)
	case joins:
		return newConsumerMember(req.MemberID, g.subscriptionOf(nil, "")), nil
	}
	return nil, kafka.Errorf(kafka.UnknownMemberID, "Member %s is not a member of group %s.", req.MemberID, g.id)
}

// checkEpoch checks the member epoch of a heartbeat.
func (m *consumerMember) checkEpoch(req *kmsg.ConsumerGroupHeartbeatRequest) error {
	return m.standing().CheckEpoch(req.MemberEpoch, func() bool {
		return req.Topics != nil &&
			!slices.ContainsFunc(ownedPartitions(req),
				func(p assign.Partition) bool { return !contains(m.assigned, p) })
	})
}

// update copies the metadata from the request to the member. Fields that the request omits keep their values.
func (m *consumerMember) update(g *consumerGroup, from member.Client, req *kmsg.ConsumerGroupHeartbeatRequest, classic *classicMetadata) {
	if !m.classic.equal(classic) {
		m.classic = classic
	}
	m.clientID, m.clientHost = from.ID, from.Host
	member.SetIfPresent(&m.instanceID, req.InstanceID)
	member.SetIfPresent(&m.rackID, req.RackID)
	member.SetIfPresent(&m.assignor, req.ServerAssignor)
	if req.RebalanceTimeoutMillis != -1 {
		m.rebalanceTimeoutMs = req.RebalanceTimeoutMillis
	}
	if req.SubscribedTopicNames == nil && req.SubscribedTopicRegex == nil {
		return
	}
	names, regex := m.subscription.names, m.subscription.regex
	if req.SubscribedTopicNames != nil {
		names = req.SubscribedTopicNames
	}
	member.SetIfPresent(&regex, req.SubscribedTopicRegex)
	m.subscription = g.subscriptionOf(names, regex)
}

// setMember writes the member's metadata if it has changed, and bumps the group epoch if necessary.
func (c *consumerChange) setMember(before, after *consumerMember) error {
	g := c.group
	c.member = after
	if before.memberMetadata != after.memberMetadata {
		c.write(g.memberRecord(after))
	}
	regexChanged, err := c.changeRegex(before.subscription.regex, after.subscription.regex)
	if err != nil {
		return err
	}
	c.updateEpoch(regexChanged || !slices.Equal(before.subscription.names, after.subscription.names) ||
		before.assignor != after.assignor && g.assignorOf(c.members()) != g.assignor())
	return nil
}

// reconcile brings the member closer to its target assignment.
func (c *consumerChange) reconcile(owned []assign.Partition, subscriptionChanged bool) {
	g, m := c.group, c.member
	next := m.memberAssignment.reconcile(&reconciliation{
		epoch: c.assignmentEpoch, target: m.target, owned: owned, subscriptionChanged: subscriptionChanged,
		subscribes: func(id kafka.TopicID) bool {
			_, ok := slices.BinarySearchFunc(c.topicsOf(m.subscription), id, func(t assign.Topic, id kafka.TopicID) int { return slices.Compare(t.ID[:], id[:]) })
			return ok
		},
		heldByOther: func(p assign.Partition) bool {
			owner, ok := g.owners[p]
			return ok && owner != m.id && !c.removed[owner]
		},
	})
	if !next.equal(m.memberAssignment) {
		m.memberAssignment = next
		c.write(g.assignmentRecord(m.id, next))
	}
}

// isFull reports whether a heartbeat contains all fields. Clients send such a heartbeat after an error.
func isFull(req *kmsg.ConsumerGroupHeartbeatRequest) bool {
	return req.RebalanceTimeoutMillis != -1 && (req.SubscribedTopicNames != nil || req.SubscribedTopicRegex != nil) && req.Topics != nil
}

// ownedPartitions returns the partitions that the client reports as owned, or nil if the heartbeat omits them.
func ownedPartitions(req *kmsg.ConsumerGroupHeartbeatRequest) []assign.Partition {
	if req.Topics == nil {
		return nil
	}
	owned := []assign.Partition{}
	for _, t := range req.Topics {
		for _, n := range t.Partitions {
			owned = append(owned, assign.Partition{Topic: t.TopicID, Number: n})
		}
	}
	return owned
}

func assignmentFor(owned []ownedPartition) *kmsg.ConsumerGroupHeartbeatResponseAssignment {
	a := kmsg.NewConsumerGroupHeartbeatResponseAssignment()
	a.Topics = []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{}
	for _, partitions := range member.ByTopic(withoutEpochs(owned)) {
		t := kmsg.NewConsumerGroupHeartbeatResponseAssignmentTopic()
		t.TopicID = partitions[0].Topic
		for _, p := range partitions {
			t.Partitions = append(t.Partitions, p.Number)
		}
		a.Topics = append(a.Topics, t)
	}
	return &a
}
