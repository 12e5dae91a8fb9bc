// Package member is an instance's membership in a streams group: its heartbeats, its epoch and its latest assignment. It renews
// and ends the instance's lease, but starts and stops no task.
package member

import (
	"cmp"
	"context"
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

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/internal/lease"
)

// In a streams group (KIP-1071), the broker assigns the tasks. franz-go does not implement that protocol, so a member
// sends the heartbeats on its own goroutine, and the app's client reads partitions without a group. The member only
// stores the latest assignment. The app's main loop applies the assignment between iterations.
//
// The group's first instance chooses the protocol. An instance that cannot join the streams group uses the classic
// protocol, and an instance that cannot join the classic group starts over and tries both protocols again.

// Config describes an instance to its group. The member calls the functions on its own goroutine and under its lock.
type Config struct {
	Group, MemberID string
	QueryURL        string
	SessionTimeout  time.Duration
	Standbys        int
	Lease           *lease.Lease

	Topology   *kmsg.StreamsGroupHeartbeatRequestTopology
	TopologyID string // the id of its manifest.Topology
	Stores     int    // how many that has

	Offsets      func() map[engine.TaskID]int64 // how much state is on disk; nil if the instance keeps none there
	Lags         func() map[engine.TaskID]int64 // how far its copies and restores are behind
	HaveWarmedUp func([]engine.TaskID) bool
}

// Member is this instance's membership in a streams group.
type Member struct {
	config       Config
	coordinator  *kit.Coordinator
	wake         chan struct{} // requests a heartbeat
	reportsState bool          // Kafka 4.1 and 4.2 refuse the offsets of tasks

	mu            sync.Mutex
	epoch         int32
	endpointEpoch int32
	strandedAt    int32         // the epoch since which finished warm-ups wait for a coordinator that ignores them
	interval      time.Duration // the longest time between heartbeats
	latest        *Assignment
	// held contains the tasks that the app has or is about to start. The member reports them as its own, so the broker
	// gives none of them to another instance.
	held        Assignment
	changedAt   time.Time // when a response last had a change or a problem
	tasksStatus int8      // kafka.TasksPendingStatus or TasksCompleteStatus; 0 from a coordinator without warm-ups
}

// Assignment is what the broker has assigned. It is immutable.
type Assignment struct {
	Active, Standby, Warmup []engine.TaskID
	HasHeirs                bool // other instances warm up some of its tasks
	Endpoints               []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint
}

func (t *Assignment) sameTasks(other *Assignment) bool {
	return slices.Equal(t.Active, other.Active) && slices.Equal(t.Standby, other.Standby) && slices.Equal(t.Warmup, other.Warmup)
}

// Join joins the application's streams group. It returns nil if the app has to use the classic protocol,
// because the group's members use it or because the broker does not accept the topology.
func Join(ctx context.Context, client *kgo.Client, c Config) (*Member, error) {
	m := &Member{config: c, coordinator: kit.NewCoordinator(client, c.Group), wake: make(chan struct{}, 1),
		endpointEpoch: -1, latest: new(Assignment), reportsState: c.Offsets != nil}
	pauses := brokers.RetryPauses()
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
		if err := pauses.Wait(ctx); err != nil {
			return nil, err
		}
	}
}

// minHeartbeatInterval is the time between heartbeats right after a change, when more changes are likely.
const minHeartbeatInterval = 50 * time.Millisecond

// Run sends heartbeats until ctx is done or the membership ends.
func (m *Member) Run(ctx context.Context) {
	ctx, cancel := m.config.Lease.Limit(ctx)
	defer cancel()
	wait := minHeartbeatInterval
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.wake:
		case <-m.config.Lease.Wanted():
		case <-time.After(wait):
		}
		changing, err := m.heartbeat(ctx)
		switch {
		case errors.Is(err, kerr.UnknownMemberID), errors.Is(err, kerr.FencedMemberEpoch),
			errors.Is(err, kerr.GroupIDNotFound), errors.Is(err, kerr.UnsupportedVersion):
			m.config.Lease.End(fmt.Errorf("%w: %v", lease.ErrLost, err))
			return
		case brokers.IsFatal(err), brokers.IsPermanent(err):
			m.config.Lease.End(err)
			return
		}
		if wait = min(wait+wait/4, m.interval); changing || err != nil {
			wait = min(2*minHeartbeatInterval, m.interval)
		}
	}
}

// heartbeat sends one heartbeat, and reports whether the group is changing.
func (m *Member) heartbeat(ctx context.Context) (changing bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, m.config.SessionTimeout)
	defer cancel()
	sent := time.Now()
	answer, err := m.coordinator.Request(ctx, m.request())
	if err != nil {
		return false, fmt.Errorf("streams: heartbeat: %w", err)
	}
	resp := answer.(*kmsg.StreamsGroupHeartbeatResponse)
	if err := m.coordinator.Check(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return false, fmt.Errorf("streams: group %s: %w", m.config.Group, err)
	}
	m.config.Lease.Renew(sent, m.config.SessionTimeout)
	changing = m.accept(resp)
	for _, s := range resp.Status {
		const incorrectlyPartitioned, shutdown, delayed = 2, 4, 5
		switch s.StatusCode {
		case incorrectlyPartitioned, shutdown:
			remedy := ""
			if s.StatusCode == incorrectlyPartitioned {
				remedy = " (the next start names the remedy)"
			}
			return false, brokers.Permanent(fmt.Errorf("streams: group %s: %s%s", m.config.Group, s.StatusDetail, remedy))
		case delayed:
			changing = true
		case kafka.TasksPendingStatus: // a task stands still from when its owner lets go until this member's next heartbeat
			assignment, _ := m.Assignment()
			changing = changing || m.config.HaveWarmedUp(assignment.Warmup)
		}
	}
	return changing, nil
}

// rebalanceTimeout is how long the app may take to give up a task.
const rebalanceTimeout = time.Minute

// request returns the next heartbeat. It always lists the member's tasks, so that the member recovers from a lost
// response.
func (m *Member) request() *kmsg.StreamsGroupHeartbeatRequest {
	m.mu.Lock()
	defer m.mu.Unlock()
	config, req := &m.config, kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch = config.Group, m.config.MemberID, m.epoch
	req.ActiveTasks, req.StandbyTasks, req.WarmupTasks =
		taskLists(m.held.Active), taskLists(m.held.Standby), taskLists(m.held.Warmup)
	req.EndpointInformationEpoch = m.endpointEpoch
	if config.QueryURL != "" { // the whole URL goes into Host, because a host and a port cannot express it
		req.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: config.QueryURL}
	}
	m.reportOffsets(req)
	if m.epoch == 0 {
		req.Topology, req.ProcessID = config.Topology, &m.config.MemberID
		req.RebalanceTimeoutMillis = int32(rebalanceTimeout.Milliseconds())
	}
	// If the group has moved to a coordinator without warm-ups, only a changed tag makes that one assign the tasks again.
	isStranded := m.tasksStatus == 0 && len(m.latest.Warmup) > 0 && m.config.HaveWarmedUp(m.latest.Warmup)
	if isStranded {
		m.strandedAt = cmp.Or(m.strandedAt, m.epoch)
	} else {
		m.strandedAt = 0
	}
	if m.epoch == 0 || isStranded {
		req.ClientTags = []kmsg.StreamsGroupHeartbeatRequestClientTag{
			{Key: kafka.SessionTimeoutTag, Value: fmt.Sprint(config.SessionTimeout.Milliseconds())},
			{Key: kafka.StoresTag, Value: fmt.Sprint(config.Stores)},
			{Key: kafka.StandbysTag, Value: fmt.Sprint(config.Standbys)},
			{Key: kafka.WarmupsTag, Value: fmt.Sprint(m.strandedAt)},
			{Key: manifest.TopologyTag, Value: config.TopologyID},
		}
	}
	return req
}

// reportOffsets adds how much state the instance has. Each heartbeat does, because a coordinator keeps that only in memory.
func (m *Member) reportOffsets(req *kmsg.StreamsGroupHeartbeatRequest) {
	var sums map[engine.TaskID]int64
	if m.reportsState {
		sums = m.config.Offsets()
		req.TaskOffsets = taskOffsets(sums)
	}
	if m.tasksStatus != 0 {
		ends := m.config.Lags()
		for id := range ends {
			ends[id] += sums[id]
		}
		req.TaskEndOffsets = taskOffsets(ends)
	}
}

// taskOffsets never returns nil.
func taskOffsets(sums map[engine.TaskID]int64) []kmsg.TaskOffset {
	offsets := []kmsg.TaskOffset{}
	for id, sum := range sums {
		offsets = append(offsets, kmsg.TaskOffset{SubtopologyID: strconv.Itoa(id.Subtopology), Partition: id.Partition, Offset: sum})
	}
	return offsets
}

// accept stores the content of a response, and reports whether the member's epoch or tasks have changed.
func (m *Member) accept(resp *kmsg.StreamsGroupHeartbeatResponse) (changed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	changed = m.epoch != resp.MemberEpoch || resp.ActiveTasks != nil
	if changed || len(resp.Status) > 0 {
		m.changedAt = time.Now()
	}
	m.epoch, m.endpointEpoch = resp.MemberEpoch, resp.EndpointInformationEpoch
	m.interval = min(time.Duration(resp.HeartbeatIntervalMillis)*time.Millisecond, m.config.SessionTimeout/4)
	next := *m.latest
	m.tasksStatus, next.HasHeirs = 0, false
	for _, s := range resp.Status {
		switch s.StatusCode {
		case kafka.TasksPendingStatus, kafka.TasksCompleteStatus:
			m.tasksStatus = s.StatusCode
		case kafka.TasksLeavingStatus:
			next.HasHeirs = true
		}
	}
	if resp.ActiveTasks != nil {
		next.Active = taskIDs(resp.ActiveTasks)
		next.Standby, next.Warmup = taskIDs(resp.StandbyTasks), taskIDs(resp.WarmupTasks)
		m.held.Warmup = engine.Union(m.held.Warmup, next.Warmup)
		m.held.Active, m.held.Standby = engine.Union(m.held.Active, next.Active), engine.Union(m.held.Standby, next.Standby)
	}
	if resp.PartitionsByUserEndpoint != nil {
		next.Endpoints = resp.PartitionsByUserEndpoint
	} else if next.sameTasks(m.latest) && next.HasHeirs == m.latest.HasHeirs {
		return changed
	}
	m.latest = &next
	return changed
}

// Assignment returns the latest assignment, or an error if the membership has ended.
func (m *Member) Assignment() (*Assignment, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.latest, m.config.Lease.Err()
}

// Applied records that the app has given up all tasks that are not in the given assignment. If that assignment is still
// the latest one, the member tells the broker which tasks it has given up.
func (m *Member) Applied(assignment *Assignment) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if assignment != m.latest {
		return
	}
	if !m.held.sameTasks(assignment) {
		m.RequestHeartbeat()
	}
	m.held = *assignment
}

// RequestHeartbeat makes the member send a heartbeat now.
func (m *Member) RequestHeartbeat() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// Outlook returns the latest assignment, and whether the member need not expect more tasks. If the coordinator does not say so,
// the group must have been quiet for long enough that each owner has heard what it has to give up.
func (m *Member) Outlook() (assignment *Assignment, isComplete bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.tasksStatus != 0 {
		return m.latest, m.tasksStatus == kafka.TasksCompleteStatus
	}
	return m.latest, len(m.latest.Warmup) == 0 && time.Since(m.changedAt) > 2*m.interval
}

// Epoch returns the epoch with which the member commits offsets.
func (m *Member) Epoch() int32 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.epoch
}

// Leave leaves the group. If that fails, the broker removes the member when its session expires.
func (m *Member) Leave() {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch = m.config.Group, m.config.MemberID, -1
	_, _ = m.coordinator.Request(ctx, req)
}

// taskIDs returns sorted ids. The subtopology ids are numbers, because Config.Topology has chosen them.
func taskIDs(lists []kmsg.TaskIDs) (ids []engine.TaskID) {
	for _, list := range lists {
		if subtopology, err := strconv.Atoi(list.SubtopologyID); err == nil {
			for _, n := range list.Partitions {
				ids = append(ids, engine.TaskID{Subtopology: subtopology, Partition: n})
			}
		}
	}
	return engine.Union(ids, nil)
}

// taskLists is the inverse of taskIDs. Its result is never nil.
func taskLists(ids []engine.TaskID) []kmsg.TaskIDs {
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
