package worker

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// leaveTimeout limits how long a stopping worker tries to leave the group.
	leaveTimeout = 3 * time.Second

	// protocol is the name of the assignment protocol. Kafka Connect workers use different protocols, so they cannot
	// end up in the same group as Gregor's workers by accident.
	protocol     = "gregor"
	protocolType = "connect"
)

// member keeps the worker in its group, and divides the tasks if the broker elects this worker as leader.
type member struct {
	client  *kgo.Client
	options Options
	rejoin  chan struct{} // a signal to rejoin, for example because the group's tasks have changed
	balance *balancer

	id         string
	generation int32
	held       []taskID // the tasks assigned to this worker
}

// joining is the metadata that a worker sends when it joins.
type joining struct {
	URL   string   `json:"url"`
	Held  []taskID `json:"held"`
	Level int      `json:"level"` // see levels.go
}

// round is the result of a rebalance for one worker.
type round struct {
	share
	Leader    string `json:"leader"`
	LeaderURL string `json:"leader_url"`
	leading   bool
}

// decisions is the set of worker methods that a member calls.
type decisions interface {
	// allTasks reads the worker's topics to the end and returns all tasks that should run.
	allTasks(ctx context.Context) ([]taskID, error)
	// released reports whether a task's last owner stopped it cleanly.
	released(taskID) bool
	// homeOf returns the URL of the worker that runs a task whenever it is a member, or "".
	homeOf(taskID) string
	// joined applies the result of a rebalance. The returned channel is closed when the revoked tasks have stopped.
	joined(ctx context.Context, r round, held []taskID) (stopped <-chan struct{})
	// lost stops all tasks, because they may have been reassigned to another worker.
	lost(error)
}

// run keeps the worker in the group until the context is canceled.
func (m *member) run(ctx context.Context, d decisions) {
	for ctx.Err() == nil {
		again, err := m.round(ctx, d)
		if err == nil {
			err = m.heartbeat(ctx, again)
		}
		switch {
		case err == nil || ctx.Err() != nil || errors.Is(err, kerr.RebalanceInProgress):
			continue
		case errors.Is(err, kerr.UnknownMemberID), errors.Is(err, kerr.IllegalGeneration), errors.Is(err, kerr.FencedInstanceID):
			m.id = ""
		}
		m.held = nil
		d.lost(err)
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
}

// leave tells the group that the worker has stopped. Otherwise, the other workers wait until its session times out.
func (m *member) leave() {
	leave := kmsg.NewPtrLeaveGroupRequest()
	leave.Group, leave.MemberID = m.options.Group, m.id
	leave.Members = []kmsg.LeaveGroupRequestMember{{MemberID: m.id}}
	last, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	_, _ = leave.RequestWith(last, m.client)
}

// atOnce is a closed channel. The round method returns it to make the worker rejoin immediately.
var atOnce = func() chan struct{} { c := make(chan struct{}); close(c); return c }()

// round joins the group. It returns a channel that is closed when the worker is ready to rejoin, or nil if the worker
// does not need to rejoin.
func (m *member) round(ctx context.Context, d decisions) (again <-chan struct{}, err error) {
	metadata, err := json.Marshal(joining{m.options.URL, m.held, wire.ConnectorLevel})
	if err != nil {
		return nil, err
	}
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.MemberID, join.ProtocolType = m.options.Group, m.id, protocolType
	// A worker joins without stopping its tasks, so the rebalance timeout need not exceed the session timeout.
	join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = int32(m.options.SessionTimeout.Milliseconds()), int32(m.options.SessionTimeout.Milliseconds())
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: protocol, Metadata: metadata}}
	joined, err := join.RequestWith(ctx, m.client)
	if err != nil {
		return nil, err
	}
	if err := kerr.ErrorForCode(joined.ErrorCode); err != nil {
		if errors.Is(err, kerr.MemberIDRequired) {
			m.id = joined.MemberID
			return atOnce, nil
		}
		return nil, err
	}
	m.id, m.generation = joined.MemberID, joined.Generation
	leading := joined.LeaderID == m.id
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group, sync.MemberID, sync.Generation = m.options.Group, m.id, m.generation
	sync.ProtocolType, sync.Protocol = kmsg.StringPtr(protocolType), kmsg.StringPtr(protocol)
	if leading {
		if sync.GroupAssignment, err = m.lead(ctx, d, joined.Members); err != nil {
			return nil, err
		}
	} else {
		m.balance.owners = nil // the remembered owners would be stale by the time this worker leads again
	}
	synced, err := sync.RequestWith(ctx, m.client)
	if err != nil {
		return nil, err
	}
	if err := kerr.ErrorForCode(synced.ErrorCode); err != nil {
		return nil, err
	}
	r := round{leading: leading}
	if err := json.Unmarshal(synced.MemberAssignment, &r); err != nil {
		return nil, err
	}
	m.held = slices.DeleteFunc(append(m.held, r.Assigned...), func(t taskID) bool { return slices.Contains(r.Revoked, t) })
	stopped := d.joined(ctx, r, slices.Clone(m.held))
	if r.Delay > 0 {
		time.AfterFunc(r.Delay, m.joinAgain)
	}
	if len(r.Revoked) == 0 {
		return nil, nil
	}
	return stopped, nil
}

// lead divides the tasks among the members.
func (m *member) lead(ctx context.Context, d decisions, members []kmsg.JoinGroupResponseMember) ([]kmsg.SyncGroupRequestGroupAssignment, error) {
	tasks, err := d.allTasks(ctx)
	if err != nil {
		return nil, err
	}
	held, byURL := map[string][]taskID{}, map[string]string{}
	for _, other := range members {
		var j joining
		if err := json.Unmarshal(other.ProtocolMetadata, &j); err != nil {
			return nil, err
		}
		held[other.MemberID], byURL[j.URL] = j.Held, other.MemberID
	}
	homes := map[taskID]string{}
	for _, t := range tasks {
		if url := d.homeOf(t); url != "" && byURL[url] != "" {
			homes[t] = byURL[url]
		}
	}
	var assignment []kmsg.SyncGroupRequestGroupAssignment
	for id, s := range m.balance.assignWithHomes(time.Now(), tasks, held, homes, d.released) {
		b, err := json.Marshal(round{share: *s, Leader: m.id, LeaderURL: m.options.URL})
		if err != nil {
			return nil, err
		}
		assignment = append(assignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: id, MemberAssignment: b})
	}
	return assignment, nil
}

// joinAgain makes the member rejoin, which starts a rebalance.
func (m *member) joinAgain() {
	select {
	case m.rejoin <- struct{}{}:
	default:
	}
}

// heartbeat sends heartbeats until the worker has to rejoin, or until the given channel is closed.
func (m *member) heartbeat(ctx context.Context, again <-chan struct{}) error {
	ticker := time.NewTicker(m.options.HeartbeatInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-m.rejoin:
			return nil
		case <-again:
			return nil
		case <-ticker.C:
		}
		beat := kmsg.NewPtrHeartbeatRequest()
		beat.Group, beat.MemberID, beat.Generation = m.options.Group, m.id, m.generation
		answer, err := beat.RequestWith(ctx, m.client)
		if err == nil {
			err = kerr.ErrorForCode(answer.ErrorCode)
		}
		if err != nil {
			return err
		}
	}
}
