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
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// streamsChange collects the records of a heartbeat. The group itself changes only when the records are replayed.
type streamsChange struct {
	group    *streamsGroup
	settings Settings
	records  []member.Record
	statuses []status
	before   *streamsMember // the sender before the change
	member   *streamsMember // the sender after the change; nil if the change comes from a timer
	replaced *streamsMember // the static member whose place the sender takes; nil for none
	layout   *layout
	// epoch and assignmentEpoch are the group's epochs after the change.
	epoch, assignmentEpoch int32
}

func (g *streamsGroup) change() *streamsChange {
	return &streamsChange{group: g, settings: g.settings(), epoch: g.epoch, assignmentEpoch: g.assignmentEpoch,
		statuses: []status{}}
}

func (c *streamsChange) write(records ...member.Record) { c.records = append(c.records, records...) }

func (c *streamsChange) report(code int8, format string, args ...any) {
	c.statuses = append(c.statuses, *newStatus(code, format, args...))
}

// initialDelayOf shortens the wait for the members of a continuous query. The workers start them together, and in each phase of a rebuild.
func initialDelayOf(group string, configured time.Duration) time.Duration {
	const ofQueries = 200 * time.Millisecond
	if application, _ := wire.QueryApplicationOf(group); application == group {
		return min(configured, ofQueries)
	}
	return configured
}

// streamsHeartbeat handles a heartbeat from a member that is joining or staying in the group. t is the topology in the
// request, or nil. The response is complete once the records are committed.
func (m *Machine) streamsHeartbeat(
	d *decision, from Client, req *kmsg.StreamsGroupHeartbeatRequest, t *topology,
) (*kmsg.StreamsGroupHeartbeatResponse, error) {
	c, err := m.streamsChangeFor(req)
	if err != nil {
		return nil, err
	}
	g, owned := c.group, ownedTasks(req)
	if err := c.prepare(from, req, t, owned); err != nil {
		return nil, err
	}
	if m.Group(g.id) != g { // add the group before its records are replayed, because it needs a timer now
		m.DropGroup(g.id)
		m.AddGroup(g)
	}
	if delay := initialDelayOf(g.id, c.settings.InitialRebalanceDelay); len(g.members) == 0 && delay > 0 {
		g.initialDelay.Set(m.Host, delay, g.assignAfterDelay)
	}
	c.updateEpoch()
	c.updateTarget()
	c.reconcile(owned)
	member.AppendInBatches(d, c.records)
	if known := g.members[req.MemberID]; known != nil {
		g.renewSession(known) // the session of a new member starts when its record is replayed
	}
	if req.ShutdownApplication && g.shutdownBy == "" {
		g.shutdownBy = c.member.id
	}
	c.reportProblems(from, req.Version)
	c.reportPendingTasks()
	resp := c.response(req, owned)
	d.Answer(func(err error) {
		if err == nil {
			g.completeHeartbeat(c.member, req, resp)
		}
	})
	return resp, nil
}

// streamsChangeFor starts a change to the group that a heartbeat is addressed to. If a member joins a group that does
// not exist, or a classic group without members, the change applies to a new streams group, which has not been added to
// the machine yet.
func (m *Machine) streamsChangeFor(req *kmsg.StreamsGroupHeartbeatRequest) (*streamsChange, error) {
	if old := m.Group(req.Group); req.MemberEpoch == member.JoinEpoch && (old == nil || old.Vacant()) {
		c := newStreamsGroup(m, req.Group).change()
		if old != nil {
			c.write(old.Tombstones()...)
		}
		return c, nil
	}
	g, err := m.streamsGroup(req.Group)
	if err != nil {
		return nil, err
	}
	return g.change(), nil
}

// ownedTasks returns the tasks that the client reports, or nil if the heartbeat omits them.
func ownedTasks(req *kmsg.StreamsGroupHeartbeatRequest) taskSet {
	if req.ActiveTasks == nil {
		return nil
	}
	return tasksFrom(req.ActiveTasks, req.StandbyTasks, req.WarmupTasks)
}

// prepare checks a heartbeat against the group, and sets c.before, c.member and c.layout.
func (c *streamsChange) prepare(from Client, req *kmsg.StreamsGroupHeartbeatRequest, t *topology, owned taskSet) error {
	g := c.group
	if err := c.findMember(req, owned); err != nil {
		return err
	}
	after := *c.before
	after.update(from, req)
	c.member = &after
	need := after.size() - c.before.size()
	if c.before.bytes == 0 {
		need = after.size()
	}
	t, err := c.chooseTopology(t)
	if err != nil {
		return err
	}
	if t != g.topology {
		c.write(member.Record{Key: member.Key(keyTopology, g.id), Value: []byte(t.value)})
		need += t.bytes
	}
	if need > 0 && !g.machine.HasMemoryFor(need, member.MaxForMembers, g.id) {
		return kafka.Errorf(kafka.GroupMaxSizeReached, "The coordinator has no memory for more members or topologies.")
	}
	if c.layout = g.layoutOf(t); c.layout.invalid != nil {
		return c.layout.invalid
	}
	c.takeOffsets(req)
	return c.layout.checkTasks(owned)
}

// findMember sets c.before to the sender of a heartbeat. A joining member may be new or may replace a static member.
func (c *streamsChange) findMember(req *kmsg.StreamsGroupHeartbeatRequest, owned taskSet) error {
	g, joins, limit := c.group, req.MemberEpoch == member.JoinEpoch, c.group.machine.config.MaxSize
	if static := g.members[g.static[member.Optional(req.InstanceID)]]; static != nil && joins {
		if static.epoch != member.LeaveStaticEpoch {
			return member.UnreleasedInstance(req.MemberID, *req.InstanceID, static.id)
		}
		if other := g.members[req.MemberID]; other != nil && other != static {
			return kafka.Errorf(kafka.InvalidRequest, "Member id %s belongs to another member.", req.MemberID)
		}
		c.replaceStatic(static, req.MemberID)
		return nil
	}
	if joins && g.members[req.MemberID] == nil {
		if len(g.members) >= limit {
			return kafka.Errorf(kafka.GroupMaxSizeReached,
				"The streams group has reached its maximum capacity of %d members.", limit)
		}
		c.before = newStreamsMember(req.MemberID)
		return nil
	}
	m, err := g.sender(req)
	if c.before = m; err != nil {
		return err
	}
	return m.standing().CheckEpoch(req.MemberEpoch, func() bool {
		return owned != nil && !slices.ContainsFunc(owned, func(t heldTask) bool { return !m.assigned.contains(t) })
	})
}

// sender returns the sender of a heartbeat if it is a member of the group.
func (g *streamsGroup) sender(req *kmsg.StreamsGroupHeartbeatRequest) (*streamsMember, error) {
	if req.InstanceID != nil && req.MemberEpoch != member.JoinEpoch {
		if err := member.CheckInstance(g.static[*req.InstanceID], req.MemberID, *req.InstanceID); err != nil {
			return nil, err
		}
	}
	if m := g.members[req.MemberID]; m != nil {
		return m, nil
	}
	return nil, kafka.Errorf(kafka.UnknownMemberID, "Member %s is not a member of group %s.", req.MemberID, g.id)
}

// replaceStatic transfers a static member's tasks to a new process with the same instance id.
func (c *streamsChange) replaceStatic(old *streamsMember, id string) {
	g, m := c.group, *old
	m.id, m.epoch, m.previousEpoch = strings.Clone(id), 0, 0
	c.before, c.replaced = &m, old
	c.write(g.memberTombstones(old.id)...)
	c.write(g.memberRecord(&m), g.memberTargetRecord(id, m.target), g.assignmentRecord(id, m.taskAssignment))
}

// takeOffsets copies the task offsets from the request to the member. The offsets only improve assignments, so
// takeOffsets ignores them if memory is short.
func (c *streamsChange) takeOffsets(req *kmsg.StreamsGroupHeartbeatRequest) {
	m, reported := c.member, len(req.TaskOffsets)+len(req.TaskEndOffsets)
	m.offsetsIgnored = reported > 0 && !c.group.machine.HasMemoryFor(member.OwnedBytes*int64(reported), member.MaxForOffsets, c.group.id)
	if m.offsetsIgnored {
		m.offsets, m.endOffsets = nil, nil
		return
	}
	take := func(to *[]assign.TaskOffset, from []kmsg.TaskOffset) {
		if from != nil {
			*to = make([]assign.TaskOffset, len(from))
		}
		for i, o := range from {
			task := assign.Task{Subtopology: strings.Clone(o.SubtopologyID), Partition: o.Partition}
			(*to)[i] = assign.TaskOffset{Task: task, Offset: o.Offset}
		}
	}
	take(&m.offsets, req.TaskOffsets)
	take(&m.endOffsets, req.TaskEndOffsets)
}

// checkTasks returns an error if any of the tasks does not exist in the topology.
func (l *layout) checkTasks(tasks taskSet) error {
	var s *assign.Subtopology
	for _, t := range tasks {
		if !l.ready() {
			break
		}
		if s == nil || s.ID != t.Subtopology {
			i, ok := l.find(t.Subtopology)
			if !ok {
				return kafka.Errorf(kafka.InvalidRequest, "Subtopology %.200s does not exist in the topology.", t.Subtopology)
			}
			s = &l.tasks[i]
		}
		if t.Partition < 0 || t.Partition >= s.Tasks {
			return kafka.Errorf(kafka.InvalidRequest, "Task %d for subtopology %s is invalid. Number of tasks for this "+
				"subtopology: %d", t.Partition, s.ID, s.Tasks)
		}
	}
	return nil
}

// updateEpoch writes the member's metadata if it has changed, and bumps the group epoch if the assignment has to
// change.
func (c *streamsChange) updateEpoch() {
	g := c.group
	if c.member.streamsMetadata != c.before.streamsMetadata {
		c.write(g.memberRecord(c.member))
	}
	configs := []pair{{Key: "num.standby.replicas", Value: strconv.Itoa(c.settings.Standbys)}}
	if tags := c.settings.RackAwareTags; len(tags) > 0 {
		configs = append(configs, pair{Key: "rack.aware.assignment.tags", Value: strings.Join(tags, ",")})
	}
	next := streamsEpoch{g.epoch, c.layout.hash, -1, encodePairs(configs), g.tags}
	if c.layout.ready() {
		next.validatedEpoch = c.layout.Epoch
	}
	tasksCanMove := g.epoch == g.assignmentEpoch && c.member.hasWarmedUp()
	if next != g.streamsEpoch || tasksCanMove || c.member.affectsAssignment(c.before.streamsMetadata) {
		next.epoch++
		c.epoch = next.epoch
		c.write(g.epochRecord(next))
	}
}

// assignAfterDelay computes the first target assignment, so that the members get it with their next heartbeats.
func (g *streamsGroup) assignAfterDelay(d *decision) {
	if g.topology == nil {
		return
	}
	c := g.change()
	// If the topics have changed, the next heartbeat has to bump the epoch first.
	if c.layout = g.layoutOf(g.topology); c.layout.hash == g.metadataHash {
		c.updateTarget()
		member.AppendInBatches(d, c.records)
	}
}

// members returns the members after the change, ordered by id.
func (c *streamsChange) members() []*streamsMember {
	var all []*streamsMember
	for _, m := range c.group.members { // any order: sorted below
		if !c.isSender(m) {
			all = append(all, m)
		}
	}
	if c.member != nil {
		all = append(all, c.member)
	}
	slices.SortFunc(all, func(a, b *streamsMember) int { return strings.Compare(a.id, b.id) })
	return all
}

// isSender reports whether m is the sender of the heartbeat, in its state before the change.
func (c *streamsChange) isSender(m *streamsMember) bool { return m == c.before || m == c.replaced }

// updateTarget computes a new target assignment if the group epoch has increased, unless the assignment has to be
// delayed. A group that is not ready gets an empty target.
func (c *streamsChange) updateTarget() {
	g := c.group
	switch {
	case c.epoch == c.assignmentEpoch:
		return
	case g.initialDelay.IsSet():
		c.report(assignmentDelayed, "Assignment delayed due to the configured initial rebalance delay.")
		return
	case g.machine.IsRecent(g.assignedAt, c.settings.AssignmentInterval.Milliseconds()):
		c.report(assignmentDelayed, "Assignment delayed due to the configured assignment interval.")
		return
	}
	all := c.members()
	standbys := c.standbys(all)
	if need := c.growth(all, standbys); need > 0 && !g.machine.HasMemoryFor(need, member.MaxForMembers, g.id) {
		c.report(assignmentDelayed, "Assignment delayed because the coordinator has no memory for more tasks.")
		return
	}
	for i, tasks := range assign.Sticky(assignorInput(all), c.layout.tasks, standbys) {
		m, target := all[i], targetFrom(tasks)
		if m.target == nil || !m.target.sameTasks(target) {
			c.write(g.memberTargetRecord(m.id, target))
		}
		if m == c.member {
			m.target = target
		}
	}
	c.assignmentEpoch = c.epoch
	c.write(member.TargetRecord(keyStreamsTarget, g.id, c.epoch, g.machine.NowMs()))
}

// standbys returns the number of standbys for each stateful task. Members can request more standbys than the group's
// config specifies.
func (c *streamsChange) standbys(members []*streamsMember) int {
	n := c.settings.Standbys
	for _, m := range members {
		n = max(n, min(m.numericTag(kafka.StandbysTag), c.group.machine.config.MaxStandbys))
	}
	return min(n, max(len(members)-1, 0))
}

// growth estimates how much more memory the next target assignment needs than the current one.
func (c *streamsChange) growth(members []*streamsMember, standbys int) int64 {
	var tasks int64
	for _, s := range c.layout.tasks {
		if tasks += int64(s.Tasks); s.Stateful {
			tasks += int64(standbys) * int64(s.Tasks)
		}
	}
	for _, m := range members {
		tasks -= int64(len(m.target))
	}
	return tasks * taskBytes
}

// assignorInput returns the input for the assignor. It uses the members' current assignments rather than their targets,
// because a member has not yet built local state for a task that is in its target but has not been assigned to it.
func assignorInput(all []*streamsMember) []assign.StreamsMember {
	members := make([]assign.StreamsMember, len(all))
	for i, m := range all {
		members[i] = assign.StreamsMember{ID: m.id, Process: m.processID, Version: m.version(), Offsets: m.offsets}
		if m.takesWarmups() {
			members[i].Lags, members[i].Previous.Warmup = m.lags(), m.inherits()
		}
		for _, t := range m.assigned {
			if previous := &members[i].Previous; t.role == active {
				previous.Active = append(previous.Active, t.Task)
			} else {
				previous.Standby = append(previous.Standby, t.Task)
			}
		}
	}
	return members
}

func targetFrom(tasks assign.Tasks) taskSet {
	target := make(taskSet, 0, len(tasks.Active)+len(tasks.Standby)+len(tasks.Warmup))
	for _, t := range tasks.Active {
		target = append(target, heldTask{Task: t, role: active})
	}
	for _, t := range tasks.Standby {
		target = append(target, heldTask{Task: t, role: standby})
	}
	for _, t := range tasks.Warmup {
		target = append(target, heldTask{Task: t, role: warmup})
	}
	return target
}

// reconcile brings the member closer to its target assignment.
func (c *streamsChange) reconcile(owned taskSet) {
	g, m := c.group, c.member
	next := m.taskAssignment.reconcile(&taskReconciliation{
		epoch: c.assignmentEpoch, target: m.target, owned: owned,
		blocked: func(t heldTask) bool {
			return slices.ContainsFunc(g.holders[t.Task], func(h holder) bool {
				return !c.isSender(h.member) &&
					(h.member.processID == m.processID || h.role == active && t.role == active)
			})
		},
	})
	if !next.equal(m.taskAssignment) {
		m.taskAssignment = next
		c.write(g.assignmentRecord(m.id, next))
	}
}

// reportProblems adds the statuses that do not concern the assignment. It also requests the creation of any missing
// internal topics.
func (c *streamsChange) reportProblems(from Client, version int16) {
	g, m := c.group, c.member
	if m.topologyEpoch < c.layout.Epoch {
		c.report(staleTopology, "The member's topology epoch %d is behind the group's topology epoch %d.",
			m.topologyEpoch, c.layout.Epoch)
	}
	if problem := c.layout.problem; problem != nil {
		detail := ""
		if len(c.layout.missing) > 0 {
			detail = g.createTopics(c.layout.missing, from.Creator)
		}
		c.report(problem.StatusCode, "%s%s", problem.StatusDetail, detail)
	}
	missing := slices.DeleteFunc(slices.Clone(c.settings.RackAwareTags), func(key string) bool {
		_, ok := m.tag(key)
		return ok
	})
	if len(missing) > 0 && version >= 1 {
		c.report(missingClientTags, "Missing required client tags for rack-aware standby assignment: [%s]. "+
			"Configure them via 'client.tag.<tagKey>' in your Streams config.", strings.Join(missing, ", "))
	}
	if g.shutdownBy != "" {
		c.report(shutdownApplication, "Streams group member %s encountered a fatal error and requested a shutdown "+
			"for the entire application.", g.shutdownBy)
	}
}

func (c *streamsChange) response(
	req *kmsg.StreamsGroupHeartbeatRequest, owned taskSet,
) *kmsg.StreamsGroupHeartbeatResponse {
	m, resp := c.member, kmsg.NewPtrStreamsGroupHeartbeatResponse()
	resp.MemberID, resp.MemberEpoch, resp.Status = m.id, m.epoch, c.statuses
	resp.HeartbeatIntervalMillis = int32(c.settings.HeartbeatInterval.Milliseconds())
	resp.TaskOffsetIntervalMillis = int32(c.settings.TaskOffsetInterval.Milliseconds())
	resp.AcceptableRecoveryLag = c.settings.AcceptableRecoveryLag
	// Unlike in Kafka, a member whose reported tasks differ from its assignment gets the assignment again, because it
	// may have missed a response.
	if req.MemberEpoch == member.JoinEpoch || !m.assigned.sameTasks(c.before.assigned) ||
		owned != nil && !m.assigned.sameTasks(owned) {
		resp.ActiveTasks, resp.StandbyTasks = m.assigned.list(active), m.assigned.list(standby)
		resp.WarmupTasks = m.assigned.list(warmup)
	}
	return resp
}

// completeHeartbeat does the work that has to wait until a heartbeat's records have been replayed. sender is the copy
// of the member that the heartbeat handler worked on.
func (g *streamsGroup) completeHeartbeat(
	sender *streamsMember, req *kmsg.StreamsGroupHeartbeatRequest, resp *kmsg.StreamsGroupHeartbeatResponse,
) {
	m := g.members[sender.id]
	if m == nil || !g.machine.Leading() {
		return
	}
	m.offsets, m.endOffsets, m.offsetsIgnored = sender.offsets, sender.endOffsets, sender.offsetsIgnored
	g.countMember(m)
	if resp.EndpointInformationEpoch = g.endpointEpoch; req.EndpointInformationEpoch != g.endpointEpoch {
		resp.PartitionsByUserEndpoint = g.describeEndpoints()
	}
}

// leaveStreamsGroup handles a member's final heartbeat. A static member can keep its tasks until its session expires.
func (m *Machine) leaveStreamsGroup(
	d *decision, req *kmsg.StreamsGroupHeartbeatRequest,
) (*kmsg.StreamsGroupHeartbeatResponse, error) {
	g, err := m.streamsGroup(req.Group)
	if err != nil {
		return nil, err
	}
	sender, err := g.sender(req)
	if err != nil {
		return nil, err
	}
	if req.ShutdownApplication && g.shutdownBy == "" {
		g.shutdownBy = sender.id
	}
	if req.MemberEpoch == member.LeaveStaticEpoch {
		a := taskAssignment{epoch: member.LeaveStaticEpoch, previousEpoch: sender.previousEpoch}
		for _, t := range sender.assigned {
			a.assigned = append(a.assigned, heldTask{Task: t.Task, role: t.role}) // as in consumer/static.go
		}
		d.Append(g.assignmentRecord(sender.id, a))
	} else {
		g.expire(d, sender)
	}
	resp := kmsg.NewPtrStreamsGroupHeartbeatResponse()
	resp.MemberID, resp.MemberEpoch, resp.Status = sender.id, req.MemberEpoch, []status{}
	return resp, nil
}
