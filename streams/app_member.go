package streams

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/internal/lease"
)

// In a streams group (KIP-1071), the broker assigns the tasks. franz-go does not implement that protocol, so a member
// sends the heartbeats on its own goroutine, and the app's client reads partitions without a group. The member only
// stores the latest assignment. The app's main loop applies the assignment between iterations (app_assignment.go).
//
// The group's first instance chooses the protocol. An instance that cannot join the streams group uses the classic
// protocol, and an instance that cannot join the classic group starts over and tries both protocols again.

// errRejoin means that the instance has to close its tasks without a commit, and join its group again.
var errRejoin = errors.New("the instance has to join its group again")

// member is this instance's membership in a streams group.
type member struct {
	session      *session
	coordinator  *kit.Coordinator
	topology     *kmsg.StreamsGroupHeartbeatRequestTopology
	wake         chan struct{} // requests a heartbeat
	reportsState bool          // Kafka 4.1 and 4.2 refuse the offsets of tasks

	mu            sync.Mutex
	epoch         int32
	endpointEpoch int32
	strandedAt    int32         // the epoch since which finished warm-ups wait for a coordinator that ignores them
	interval      time.Duration // the longest time between heartbeats
	latest        *taskAssignment
	// held contains the tasks that the app has or is about to start. The member reports them as its own, so the broker
	// gives none of them to another instance.
	held        taskAssignment
	changedAt   time.Time // when a response last had a change or a problem
	tasksStatus int8      // kafka.TasksPendingStatus or TasksCompleteStatus; 0 from a coordinator without warm-ups
}

// taskAssignment is what the broker has assigned. It is immutable.
type taskAssignment struct {
	active, standby, warmup []taskID
	hasHeirs                bool // see balancer.GroupInfo
	endpoints               []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint
}

func (t *taskAssignment) sameTasks(other *taskAssignment) bool {
	return slices.Equal(t.active, other.active) && slices.Equal(t.standby, other.standby) && slices.Equal(t.warmup, other.warmup)
}

// maxStandbys is the default of the broker's group.streams.max.standby.replicas.
const maxStandbys = 2

// mayUseStreamsGroup reports whether the app should try to join a streams group.
func (s *session) mayUseStreamsGroup(client *kgo.Client, features *kmsg.ApiVersionsResponse) bool {
	// Config.ClientOptions may ask for static membership in the classic group, or limit the client to older API
	// versions.
	versions, _ := client.OptValue(kgo.MaxVersions).(*kversion.Versions)
	if client.OptValue(kgo.InstanceID) != "" ||
		versions != nil && !versions.HasKey(kmsg.StreamsGroupHeartbeat.Int16()) {
		return false
	}
	if s.config.GroupProtocol == ClassicProtocol || s.topology.hasPattern() ||
		brokers.FeatureLevel(features, "streams.version") < 1 {
		return false
	}
	hasTags := slices.ContainsFunc(features.SupportedFeatures, func(f kmsg.ApiVersionsResponseSupportedFeature) bool {
		return f.Name == kafka.StreamsTagsFeature
	})
	return s.config.GroupProtocol == StreamsProtocol || hasTags && s.config.Standbys <= maxStandbys
}

// joinStreamsGroup joins the application's streams group. It returns nil if the app has to use the classic protocol,
// because the group's members use it or because the broker does not accept the topology.
func (s *session) joinStreamsGroup(ctx context.Context, client *kgo.Client) (*member, error) {
	if s.memberID == "" { // an instance that joins again replaces its old membership
		s.memberID = rand.Text()
	}
	m := &member{session: s, coordinator: kit.NewCoordinator(client, s.config.ApplicationID), topology: s.groupTopology(),
		wake: make(chan struct{}, 1), endpointEpoch: -1, latest: new(taskAssignment), reportsState: s.topology.usesStateDir()}
	for {
		_, err := m.heartbeat(ctx)
		switch {
		case err == nil:
			return m, nil
		case errors.Is(err, kerr.InvalidRequest) && m.reportsState:
			m.reportsState = false
			continue
		case errors.Is(err, kerr.GroupIDNotFound), errors.Is(err, kerr.UnsupportedVersion),
			errors.Is(err, kerr.InvalidRequest), errors.Is(err, kerr.StreamsInvalidTopology):
			return nil, nil
		case brokers.IsFatal(err), brokers.IsPermanent(err):
			return nil, err
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(2 * minHeartbeatInterval):
		}
	}
}

// minHeartbeatInterval is the time between heartbeats right after a change, when more changes are likely.
const minHeartbeatInterval = 50 * time.Millisecond

// run sends heartbeats until ctx is done or the membership ends.
func (m *member) run(ctx context.Context) {
	ctx, cancel := m.session.lease.Limit(ctx)
	defer cancel()
	wait := minHeartbeatInterval
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.wake:
		case <-m.session.lease.Wanted():
		case <-time.After(wait):
		}
		changing, err := m.heartbeat(ctx)
		switch {
		case errors.Is(err, kerr.UnknownMemberID), errors.Is(err, kerr.FencedMemberEpoch),
			errors.Is(err, kerr.GroupIDNotFound), errors.Is(err, kerr.UnsupportedVersion):
			m.session.lease.End(fmt.Errorf("%w: %v", lease.ErrLost, err))
			return
		case brokers.IsFatal(err), brokers.IsPermanent(err):
			m.session.lease.End(err)
			return
		}
		if wait = min(wait+wait/4, m.interval); changing || err != nil {
			wait = min(2*minHeartbeatInterval, m.interval)
		}
	}
}

// heartbeat sends one heartbeat, and reports whether the group is changing.
func (m *member) heartbeat(ctx context.Context) (changing bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, m.session.config.SessionTimeout)
	defer cancel()
	sent := time.Now()
	answer, err := m.coordinator.Request(ctx, m.request())
	if err != nil {
		return false, fmt.Errorf("streams: heartbeat: %w", err)
	}
	resp := answer.(*kmsg.StreamsGroupHeartbeatResponse)
	if err := m.coordinator.Check(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return false, fmt.Errorf("streams: group %s: %w", m.session.config.ApplicationID, err)
	}
	m.session.lease.Renew(sent, m.session.config.SessionTimeout)
	changing = m.accept(resp)
	for _, s := range resp.Status {
		const incorrectlyPartitioned, shutdown, delayed = 2, 4, 5
		switch s.StatusCode {
		case incorrectlyPartitioned, shutdown:
			remedy := ""
			if s.StatusCode == incorrectlyPartitioned {
				remedy = " (the next start names the remedy)"
			}
			return false, brokers.Permanent(fmt.Errorf("streams: group %s: %s%s", m.session.config.ApplicationID, s.StatusDetail, remedy))
		case delayed:
			changing = true
		case kafka.TasksPendingStatus: // a task stands still from when its owner lets go until this member's next heartbeat
			assignment, _ := m.assignment()
			changing = changing || m.session.standbys.progress.AreOver(assignment.warmup)
		}
	}
	return changing, nil
}

// rebalanceTimeout is how long the app may take to give up a task.
const rebalanceTimeout = time.Minute

// request returns the next heartbeat. It always lists the member's tasks, so that the member recovers from a lost
// response.
func (m *member) request() *kmsg.StreamsGroupHeartbeatRequest {
	m.mu.Lock()
	defer m.mu.Unlock()
	config, req := &m.session.config, kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch = config.ApplicationID, m.session.memberID, m.epoch
	req.ActiveTasks, req.StandbyTasks, req.WarmupTasks =
		taskLists(m.held.active), taskLists(m.held.standby), taskLists(m.held.warmup)
	req.EndpointInformationEpoch = m.endpointEpoch
	if config.QueryURL != "" { // the whole URL goes into Host, because a host and a port cannot express it
		req.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: config.QueryURL}
	}
	m.reportOffsets(req)
	if m.epoch == 0 {
		req.Topology, req.ProcessID = m.topology, &m.session.memberID
		req.RebalanceTimeoutMillis = int32(rebalanceTimeout.Milliseconds())
	}
	// If the group has moved to a coordinator without warm-ups, only a changed tag makes that one assign the tasks again.
	isStranded := m.tasksStatus == 0 && len(m.latest.warmup) > 0 && m.session.standbys.progress.AreOver(m.latest.warmup)
	if isStranded {
		m.strandedAt = cmp.Or(m.strandedAt, m.epoch)
	} else {
		m.strandedAt = 0
	}
	if m.epoch == 0 || isStranded {
		req.ClientTags = []kmsg.StreamsGroupHeartbeatRequestClientTag{
			{Key: kafka.SessionTimeoutTag, Value: fmt.Sprint(config.SessionTimeout.Milliseconds())},
			{Key: kafka.StoresTag, Value: fmt.Sprint(len(m.session.topology.stores))},
			{Key: kafka.StandbysTag, Value: fmt.Sprint(config.Standbys)},
			{Key: kafka.WarmupsTag, Value: fmt.Sprint(m.strandedAt)},
			{Key: manifest.TopologyTag, Value: m.session.deployer.Published.ID},
		}
	}
	return req
}

// reportOffsets adds how much state the instance has. Each heartbeat does, because a coordinator keeps that only in memory.
func (m *member) reportOffsets(req *kmsg.StreamsGroupHeartbeatRequest) {
	var sums map[taskID]int64
	if m.reportsState {
		sums = m.session.stateDirs.Report()
		req.TaskOffsets = taskOffsets(sums)
	}
	if m.tasksStatus != 0 {
		ends := m.session.lags()
		for id := range ends {
			ends[id] += sums[id]
		}
		req.TaskEndOffsets = taskOffsets(ends)
	}
}

// taskOffsets never returns nil.
func taskOffsets(sums map[taskID]int64) []kmsg.TaskOffset {
	offsets := []kmsg.TaskOffset{}
	for id, sum := range sums {
		offsets = append(offsets, kmsg.TaskOffset{SubtopologyID: strconv.Itoa(id.Subtopology), Partition: id.Partition, Offset: sum})
	}
	return offsets
}

// accept stores the content of a response, and reports whether the member's epoch or tasks have changed.
func (m *member) accept(resp *kmsg.StreamsGroupHeartbeatResponse) (changed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	changed = m.epoch != resp.MemberEpoch || resp.ActiveTasks != nil
	if changed || len(resp.Status) > 0 {
		m.changedAt = time.Now()
	}
	m.epoch, m.endpointEpoch = resp.MemberEpoch, resp.EndpointInformationEpoch
	m.interval = min(time.Duration(resp.HeartbeatIntervalMillis)*time.Millisecond, m.session.config.SessionTimeout/4)
	next := *m.latest
	m.tasksStatus, next.hasHeirs = 0, false
	for _, s := range resp.Status {
		switch s.StatusCode {
		case kafka.TasksPendingStatus, kafka.TasksCompleteStatus:
			m.tasksStatus = s.StatusCode
		case kafka.TasksLeavingStatus:
			next.hasHeirs = true
		}
	}
	if resp.ActiveTasks != nil {
		next.active = taskIDs(resp.ActiveTasks)
		next.standby, next.warmup = taskIDs(resp.StandbyTasks), taskIDs(resp.WarmupTasks)
		m.held.warmup = engine.Union(m.held.warmup, next.warmup)
		m.held.active, m.held.standby = engine.Union(m.held.active, next.active), engine.Union(m.held.standby, next.standby)
	}
	if resp.PartitionsByUserEndpoint != nil {
		next.endpoints = resp.PartitionsByUserEndpoint
	} else if next.sameTasks(m.latest) && next.hasHeirs == m.latest.hasHeirs {
		return changed
	}
	m.latest = &next
	return changed
}

// assignment returns the latest assignment, or an error if the membership has ended.
func (m *member) assignment() (*taskAssignment, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.latest, m.session.lease.Err()
}

// applied records that the app has given up all tasks that are not in the given assignment. If that assignment is still
// the latest one, the member tells the broker which tasks it has given up.
func (m *member) applied(assignment *taskAssignment) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if assignment != m.latest {
		return
	}
	if !m.held.sameTasks(assignment) {
		m.requestHeartbeat()
	}
	m.held = *assignment
}

func (m *member) requestHeartbeat() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// outlook returns the latest assignment, and whether the member need not expect more tasks. If the coordinator does not say so,
// the group must have been quiet for long enough that each owner has heard what it has to give up.
func (m *member) outlook() (assignment *taskAssignment, isComplete bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.tasksStatus != 0 {
		return m.latest, m.tasksStatus == kafka.TasksCompleteStatus
	}
	return m.latest, len(m.latest.warmup) == 0 && time.Since(m.changedAt) > 2*m.interval
}

func (m *member) currentEpoch() int32 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.epoch
}

// leave leaves the group. If that fails, the broker removes the member when its session expires.
func (m *member) leave() {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch = m.session.config.ApplicationID, m.session.memberID, -1
	_, _ = m.coordinator.Request(ctx, req)
}

// taskIDs returns sorted ids. The subtopology ids are numbers, because groupTopology has chosen them.
func taskIDs(lists []kmsg.TaskIDs) (ids []taskID) {
	for _, list := range lists {
		if subtopology, err := strconv.Atoi(list.SubtopologyID); err == nil {
			for _, n := range list.Partitions {
				ids = append(ids, taskID{Subtopology: subtopology, Partition: n})
			}
		}
	}
	return engine.Union(ids, nil)
}

// taskLists is the inverse of taskIDs. Its result is never nil.
func taskLists(ids []taskID) []kmsg.TaskIDs {
	partitions, lists := map[int][]int32{}, []kmsg.TaskIDs{}
	for _, id := range ids {
		partitions[id.Subtopology] = append(partitions[id.Subtopology], id.Partition)
	}
	for _, subtopology := range slices.Sorted(maps.Keys(partitions)) {
		lists = append(lists, kmsg.TaskIDs{SubtopologyID: strconv.Itoa(subtopology),
			Partitions: partitions[subtopology]})
	}
	return lists
}
