package streams

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The main loop works in rounds. In each, the tasks take turns on the workers, and the app holds its lock. Commits,
// queries and rebalances happen between rounds. A round is limited by time, so they wait for one slow record at most,
// however many are queued. The tasks that got no turn come first in the next round.
const (
	roundTime = 50 * time.Millisecond
	// busyPollInterval is how often an app with a backlog looks for the records of its other inputs.
	busyPollInterval = 100 * time.Millisecond
	// shortPoll is how long the app waits for records if it has other things to do.
	shortPoll = 2 * time.Millisecond
	// An app that has had no records for quietTime commits only once in quietCommitInterval, until it has something to commit.
	quietTime, quietCommitInterval = 5 * time.Second, time.Second
)

// pace is what the main loop remembers between rounds.
type pace struct {
	polled, committed time.Time
	active            time.Time     // when the app last had records, or anything to commit
	resting           bool          // see app_rest.go
	backlog           bool          // the last round ran out of time
	overfull          bool          // it has also left more records than Config.BufferPool allows, but fewer than it found
	calling           bool          // results of concurrent calls are due
	marked, published time.Time     // see app_progress.go
	sleep             time.Duration // until the watch has something to do
}

func (s *session) loop(ctx context.Context) error {
	p := &pace{committed: time.Now(), active: time.Now(), sleep: roundTime}
	f := &follower{session: s, unread: map[partition]bool{}}
	for ctx.Err() == nil {
		if s.member != nil {
			if err := f.follow(ctx); err != nil && ctx.Err() == nil {
				return err
			}
		}
		s.gather(ctx, p)
		if err := s.step(ctx, p); err != nil {
			return err
		}
		s.updateState()
	}
	return nil
}

// step fetches, and does one round. It returns nil if ctx interrupts that.
func (s *session) step(ctx context.Context, p *pace) error {
	fetches := p.poll(ctx, s.client)
	if err := fatalError(fetches); err != nil && ctx.Err() == nil {
		return err
	}
	defer s.client.AllowRebalance()
	return unlessInterrupted(ctx, s.round(ctx, fetches, p))
}

func unlessInterrupted(ctx context.Context, err error) error {
	// After a task's error, a record may be half processed, so the app must not commit.
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) && !errors.As(err, new(*RecordError)) {
		return nil
	}
	return err
}

func (p *pace) poll(ctx context.Context, client *kgo.Client) kgo.Fetches {
	if p.backlog && (p.overfull || time.Since(p.polled) < busyPollInterval) {
		return nil
	}
	wait := p.sleep
	if p.backlog || p.calling {
		wait = shortPoll
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	fetches := client.PollFetches(ctx)
	p.polled = time.Now()
	return fetches
}

// round passes fetched records to the tasks, runs the tasks, and commits if a commit is due.
func (s *session) round(ctx context.Context, fetches kgo.Fetches, p *pace) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	p.backlog, p.calling, p.sleep = false, false, roundTime
	s.addReadyTasks(ctx)
	s.standbys.followCopies(ctx)
	s.checkAssignmentVersion()
	verified := s.verifyCommits(ctx)
	if s.failure != nil {
		return s.failure
	}
	s.limit.limitInputs()
	s.releaseWithheld()
	fetches.EachPartition(func(f kgo.FetchTopicPartition) { s.take(ctx, f) })
	s.limit.reportBuffers()
	if !verified && !s.aborted { // the offsets of an open transaction cannot be verified before its abort
		return nil
	}
	s.commitAndFail(ctx, s.globals.failure())
	if s.failure == nil && slices.ContainsFunc(s.tasks.sorted(), func(t *runningTask) bool { return t.moved }) {
		if err := s.commit(ctx); err != nil { // before any state is written for that position
			return err
		}
	}
	if !s.paused.Load() {
		s.checkEnds(ctx)
	}
	if s.failure != nil {
		return s.failure
	}
	if s.aborted {
		return s.restartTasks(ctx) // after take, so that the restarted tasks do not get records from the old positions
	}
	if !s.paused.Load() {
		s.watch.takeObservation()
		if err := s.runTasks(ctx, p); err != nil {
			return s.abortOn(err)
		}
	}
	wanted := p.isCommitDue(s, fetches)
	if p.sleep = s.longestSleep(p); !s.paused.Load() {
		p.sleep = s.watch.planObservation(ctx, p.sleep)
	}
	heldBytes := 0
	for _, t := range s.tasks {
		s.logTableWait(t)
		heldBytes += t.out.heldBytes
		wanted = t.CommitWanted() || wanted || t.diskWantsCommit() || int64(heldBytes) > s.maxHeldBytes()
		p.calling = p.calling || len(t.calls) > 0
	}
	if !wanted {
		return s.publishIfDue(ctx, p)
	}
	defer func() { p.committed = time.Now() }() // a slow commit must not use up the next interval
	return s.commit(ctx)
}

func (p *pace) isCommitDue(s *session, fetches kgo.Fetches) bool {
	for _, t := range s.tasks {
		hasChanges := t.out.dirty || t.out.heldBytes > 0 || len(t.calls) > 0 || t.hasCachedChanges()
		// A round that has run out of time is no sign of work: on a busy machine, that would keep idle apps from resting.
		if hasChanges || t.hasUncommittedInput() || !fetches.Empty() {
			p.active = time.Now()
			break
		}
	}
	pause := quietCommitInterval
	if p.resting && s.config.IdleTimeout == 0 && !s.watch.isNeeded() {
		pause = restingCommitInterval
	}
	if time.Since(p.active) > quietTime && time.Since(p.committed) < pause {
		return false
	}
	return time.Since(p.committed) >= s.commitInterval()
}

// addReadyTasks adds the tasks that have restored their state.
func (s *session) addReadyTasks(ctx context.Context) {
	for {
		select {
		case t := <-s.ready:
			if t.ctx.Err() != nil { // the task was revoked in the meantime, and may be starting again
				s.fail(t.close())
				continue
			}
			delete(s.starting, t.id)
			s.restorer.forget(t.id)
			s.tasks[t.id] = t
			s.changedAt = time.Now()
			s.writer.guardChangelogs(t)
			t.out.limit = s.limit
			t.out.start(s.writer.producer)
			t.setInputs(s.layout.Load().plan)
			s.deliverEarly(ctx, t)
		default:
			return
		}
	}
}

// runTasks runs the tasks for roundTime, at most Config.Workers at a time.
func (s *session) runTasks(ctx context.Context, p *pace) error {
	start := time.Now()
	turn, cancel := context.WithTimeout(ctx, roundTime)
	defer cancel()
	defer s.limit.limitRound(p, cancel)()
	tasks := s.tasks.sorted()
	slices.SortStableFunc(tasks, func(x, y *runningTask) int { return x.ranAt.Compare(y.ranAt) })
	workers := s.config.Workers
	s.rejecting.expire()
	if len(s.rejecting) > 0 {
		workers = 1
	}
	errs := make([]error, len(tasks))
	var taken atomic.Int64
	var group sync.WaitGroup
	for range min(workers, len(tasks)) {
		group.Go(func() {
			for i := taken.Add(1) - 1; i < int64(len(tasks)); i = taken.Add(1) - 1 {
				errs[i] = tasks[i].run(turn)
				s.flow.resumeInputs(tasks[i])
				if tasks[i].diskWantsCommit() {
					cancel()
				}
				if turn.Err() != nil {
					return
				}
			}
		})
	}
	group.Wait()
	p.backlog = turn.Err() != nil
	s.counts.busy += time.Since(start)
	return errors.Join(errs...)
}
