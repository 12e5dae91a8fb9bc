package streams

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/streams/internal/balancer"
	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/internal/buffers"
	"github.com/gregorhq/gregor/streams/internal/deploy"
	"github.com/gregorhq/gregor/streams/internal/lease"
	"github.com/gregorhq/gregor/streams/internal/member"
)

// errRejoin means that the instance has to close its tasks without a commit, and join its group again.
var errRejoin = errors.New("the instance has to join its group again")

// errOtherMembers ends a session that the group has refused because of its other members.
var errOtherMembers = fmt.Errorf("%w once its other members have stopped", errRejoin)

// A session is one membership in the group, with its clients and tasks. If the instance has to join again, it drops all of that.
type session struct {
	*instance
	restorer *restorer
	standbys *standbys
	keeper   *deploy.Keeper
	lease    *lease.Lease
	missed   *deploy.MissedInput // may be nil
	watch    upstreamWatch
	trimmer  changelogTrimmer
	writer   *writer
	flow     inputFlow
	offsets  *offsetCommitter
	limit    *bufferLimit   // nil without Config.BufferPool
	opening  sync.WaitGroup // the goroutines that open tasks and standbys, or observe
	ready    chan *runningTask

	client *kgo.Client                        // set under mu
	member *member.Member                     // nil unless the group is a streams group
	group  atomic.Pointer[balancer.GroupInfo] // the latest assignment

	// mu guards the other fields.
	tasks     taskSet
	starting  map[taskID]context.CancelFunc
	unknown   map[partition]bool // assigned partitions that are not in the topic layout yet
	failure   error
	aborted   bool      // the current transaction cannot be committed, so the tasks have to restart
	joined    bool      // the group has assigned partitions
	stopping  bool      // no more tasks start
	changedAt time.Time // when a task was last added

	hasCheckedVersion bool // see checkAssignmentVersion
}

func newSession(in *instance) *session {
	s := &session{instance: in, tasks: taskSet{}, starting: map[taskID]context.CancelFunc{},
		unknown: map[partition]bool{}, ready: make(chan *runningTask)}
	s.restorer = &restorer{config: &in.config, brokers: in.brokers, layout: in.layout.Load, progress: map[taskID]RestoreMetrics{}}
	s.lease = lease.New()
	s.offsets = &offsetCommitter{instance: in}
	s.writer = &writer{instance: in, lease: s.lease, offsets: s.offsets}
	s.limit = newBufferLimit(s)
	s.flow = inputFlow{buffers: in.buffers, early: map[partition][]kgo.FetchPartition{}}
	s.watch = upstreamWatch{instance: in, tasks: s.tasks, background: &s.opening, isLocal: s.isLocal, clientChooses: s.clientChooses}
	s.trimmer = changelogTrimmer{instance: in, tasks: s.tasks, background: &s.opening, isDraining: func() bool { return s.stopping }}
	s.standbys = newStandbys(s)
	return s
}

// setClient stores the client that is a member of the group. Run calls it, and so does the callback for assigned
// partitions, because the group may assign partitions before kit.NewClient has returned to Run.
func (s *session) setClient(client *kgo.Client) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.client == nil {
		s.client, s.flow.client = client, client
	}
	if s.config.AtLeastOnce {
		s.writer.producer = s.client
	}
}

// run joins the group with one protocol, and processes records until ctx is done or the instance has to leave.
func (s *session) run(ctx context.Context) error {
	defer s.opening.Wait()
	features, err := s.brokers.Features(ctx)
	if err != nil {
		return err
	}
	s.removeDroppedMember(ctx)
	if !s.config.AtLeastOnce {
		if err := s.writer.startTransactions(ctx, features); err != nil {
			return err
		}
		defer s.writer.closeProducer()
	}
	if s.mayUseStreamsGroup(s.brokers.Kafka, features) {
		if s.member, err = s.joinStreamsGroup(ctx, s.brokers.Kafka); err != nil {
			return err
		}
	}
	if m := s.member; m != nil {
		beating, stop := context.WithCancel(context.WithoutCancel(ctx)) // stay in the group until the final commit
		var heartbeats sync.WaitGroup
		heartbeats.Go(func() { m.Run(beating) })
		defer func() {
			stop()
			heartbeats.Wait()
			m.Leave()
		}()
	}
	client, err := s.buffers.NewReader(buffers.Input, s.brokers.Kafka, s.options()...)
	if err != nil {
		return err
	}
	s.setClient(client)
	defer client.CloseAllowingRebalance()
	return s.processUnderLease(ctx)
}

// process runs the main loop. Afterward, it commits unless the loop has failed, and closes all tasks.
func (s *session) process(ctx context.Context) error {
	running, stop := context.WithCancel(ctx)
	defer stop()
	var watching sync.WaitGroup
	watching.Go(func() { s.watchTopics(running) })
	watching.Go(func() { s.stateDirs.CleanPeriodically(running, s.isStarting) })
	err := s.loop(running)
	if err == nil {
		err = s.lease.Err()
	}
	stop()
	watching.Wait()
	if err == nil {
		err = s.drain()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	err = s.tasks.withCommit(err)
	for _, cancel := range s.starting {
		cancel()
	}
	for _, t := range s.tasks {
		if err == nil && s.failure == nil && !s.aborted {
			err = t.Flush() // slow calls must not use up the time for the commit
		}
	}
	if err == nil && s.failure == nil {
		last, cancel := context.WithTimeout(context.Background(), lastWriteTimeout)
		defer cancel()
		s.offsets.failure = nil
		err = s.commitLast(last)
		if err == nil && !s.aborted {
			err = s.offsets.failure
		}
	} else if err == nil && !errors.Is(s.failure, ctx.Err()) {
		err = s.failure
	}
	if s.config.AtLeastOnce && s.lease.Err() == nil {
		s.keeper.Finish(s.writer.producer)
	}
	s.standbys.close()
	if e := s.closeTasks(s.tasks.sorted()); err == nil {
		err = e
	}
	return err
}

func (s *session) options() []kgo.Opt {
	opts := append(slices.Concat(s.config.producerOptions(), follow.RetryOptions(), s.lease.ClientOptions()),
		kgo.ConsumeResetOffset(kgo.NoResetOffset().AtStart()),
		kgo.WithHooks(&s.reconnected),
		kgo.KeepRetryableFetchErrors(),
		s.brokers.Isolation(),
		kgo.KeepControlRecords(),
		kgo.FetchMaxWait(100*time.Millisecond),
	)
	if s.member != nil {
		return append(opts, s.config.ClientOptions...)
	}
	opts = append(opts,
		kgo.ConsumerGroup(s.config.ApplicationID),
		kgo.ConsumeTopics(s.layout.Load().sources...),
		kgo.Balancers(s.newBalancer()),
		kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll(),
		kgo.SessionTimeout(s.config.SessionTimeout),
		kgo.HeartbeatInterval(s.config.SessionTimeout/4),
		kgo.OnPartitionsAssigned(s.assigned),
		kgo.OnPartitionsRevoked(func(ctx context.Context, _ *kgo.Client, lost map[string][]int32) { s.revoked(ctx, lost, true) }),
		kgo.OnPartitionsLost(func(ctx context.Context, _ *kgo.Client, lost map[string][]int32) { s.revoked(ctx, lost, false) }),
		kgo.AdjustFetchOffsetsFn(s.startOffsets),
	)
	return append(opts, s.config.ClientOptions...)
}

// fatalError is like brokers.FirstFatalError, but returns errOtherMembers if the group's members have a different protocol.
func fatalError(fetches kgo.Fetches) error {
	err := brokers.FirstFatalError(fetches)
	if errors.Is(err, kerr.InconsistentGroupProtocol) {
		return errOtherMembers
	}
	return err
}

// taskSet has the running tasks of a session. The instance's lock guards it.
type taskSet map[taskID]*runningTask

func (tasks taskSet) sorted() []*runningTask {
	var all []*runningTask
	for _, t := range tasks {
		all = append(all, t)
	}
	slices.SortFunc(all, func(x, y *runningTask) int { return x.id.Compare(y.id) })
	return all
}

func (s *session) isLocal(id taskID) bool { return s.tasks[id] != nil || s.starting[id] != nil }

// A session ends with its lease. Package lease explains why.

// processUnderLease is like process, but returns why the lease has ended in place of the errors that follow from that.
func (s *session) processUnderLease(ctx context.Context) error {
	if s.member == nil && s.config.AtLeastOnce {
		defer s.keepClassicLease()()
	}
	leased, cancel := s.lease.Limit(ctx)
	defer cancel()
	err := s.process(leased)
	ended := s.lease.Err()
	switch {
	case ended == nil, err == nil && ctx.Err() != nil:
		return err
	case !errors.Is(ended, lease.ErrLost):
		return ended
	case ctx.Err() != nil:
		return fmt.Errorf("streams: the work since the last commit will be repeated: %w", ended)
	}
	return fmt.Errorf("%w, and its work since the last commit will be repeated: %v", errRejoin, ended)
}

func (s *session) keepClassicLease() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var heartbeats sync.WaitGroup
	heartbeats.Go(func() { s.lease.KeepClassic(ctx, s.client) })
	return func() {
		cancel()
		heartbeats.Wait()
		if s.lease.Err() != nil && s.client.OptValue(kgo.InstanceID) == "" {
			s.droppedMember, _ = s.client.GroupMetadata()
		}
	}
}

// removeDroppedMember leaves a classic group for the last session, whose client could not. After an outage of the brokers,
// the group would wait another session timeout for that member, which is also all that a failure costs.
func (in *instance) removeDroppedMember(ctx context.Context) {
	if in.droppedMember == "" {
		return
	}
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group, req.MemberID = in.config.ApplicationID, in.droppedMember
	req.Members = []kmsg.LeaveGroupRequestMember{{MemberID: in.droppedMember}}
	_, _ = req.RequestWith(ctx, in.brokers.Kafka)
	in.droppedMember = ""
}
