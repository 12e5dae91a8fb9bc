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
)

// pace is what the main loop remembers between rounds.
type pace struct {
	polled, committed time.Time
	backlog           bool // the last round ran out of time
	calling           bool // results of concurrent calls are due
	watch             upstreamWatch
	sleep             time.Duration // until the watch has something to do
}

func (a *App) loop(ctx context.Context) error {
	p := &pace{committed: time.Now(), sleep: roundTime}
	f := &follower{member: a.member, unread: map[partition]bool{}}
	for ctx.Err() == nil {
		if a.member != nil {
			if err := a.follow(ctx, f); err != nil && ctx.Err() == nil {
				return err
			}
		}
		fetches := a.poll(ctx, p)
		if err := a.fatalError(fetches); err != nil && ctx.Err() == nil {
			return err
		}
		err := a.round(ctx, fetches, p)
		a.client.AllowRebalance()
		// After a task's error, a record may be half processed, so the app must not commit.
		interrupted := ctx.Err() != nil && errors.Is(err, ctx.Err()) && !errors.As(err, new(*RecordError))
		if err != nil && !interrupted {
			return err
		}
		a.setState(a.workingState())
	}
	return nil
}

func (a *App) poll(ctx context.Context, p *pace) kgo.Fetches {
	if p.backlog && time.Since(p.polled) < busyPollInterval {
		return nil
	}
	wait := p.sleep
	if p.backlog || p.calling {
		wait = shortPoll
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	fetches := a.client.PollFetches(ctx)
	p.polled = time.Now()
	return fetches
}

// round passes fetched records to the tasks, runs the tasks, and commits if a commit is due.
func (a *App) round(ctx context.Context, fetches kgo.Fetches, p *pace) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	p.backlog, p.calling, p.sleep = false, false, roundTime
	a.addReadyTasks(ctx)
	if g := a.group.Load(); g != nil && a.config.Standbys > 0 && a.member == nil {
		a.standbys.update(ctx, g.Standbys)
	}
	verified := a.verifyCommits(ctx)
	if a.failure != nil {
		return a.failure
	}
	fetches.EachPartition(func(f kgo.FetchTopicPartition) { a.take(ctx, f) })
	if !verified && !a.aborted { // the offsets of an open transaction cannot be verified before its abort
		return nil
	}
	a.commitAndFail(ctx, a.globals.failure())
	if a.failure == nil && slices.ContainsFunc(a.allTasks(), func(t *runningTask) bool { return t.moved }) {
		if err := a.commit(ctx); err != nil { // before any state is written for that position
			return err
		}
	}
	if !a.paused.Load() {
		a.checkEnds(ctx)
	}
	if a.failure != nil {
		return a.failure
	}
	if a.aborted {
		return a.restartTasks(ctx) // after take, so that the restarted tasks do not get records from the old positions
	}
	if !a.paused.Load() {
		a.takeObservation(&p.watch)
		if err := a.runTasks(ctx, p); err != nil {
			return a.abortOn(err)
		}
		p.sleep = a.planObservation(ctx, &p.watch)
	}
	wanted := time.Since(p.committed) >= a.commitInterval(&p.watch)
	heldBytes := 0
	for _, t := range a.tasks {
		heldBytes += t.out.heldBytes
		diskIsAhead := t.out.holds && t.db != nil && t.db.Uncommitted()
		wanted = t.CommitWanted() || wanted || diskIsAhead || heldBytes > maxHeldBytes
		p.calling = p.calling || len(t.calls) > 0
	}
	if !wanted {
		return a.commitMarks(ctx, &p.watch, p.committed)
	}
	p.committed = time.Now()
	if p.calling { // the commit waits for the calls, and that time must not shorten the next interval
		defer func() { p.committed = time.Now() }()
	}
	return a.commit(ctx)
}

// addReadyTasks adds the tasks that have restored their state.
func (a *App) addReadyTasks(ctx context.Context) {
	for {
		select {
		case t := <-a.ready:
			if t.ctx.Err() != nil { // the task was revoked in the meantime, and may be starting again
				a.fail(t.close())
				continue
			}
			delete(a.starting, t.id)
			a.restorer.forget(t.id)
			a.tasks[t.id] = t
			t.out.start(a.producer)
			t.sortInputs()
			t.followUpstream(a.topology.planTime(a.layout.Load(), a.config))
			a.deliverEarly(ctx, t)
		default:
			return
		}
	}
}

// runTasks runs the tasks for roundTime, at most Config.Workers at a time.
func (a *App) runTasks(ctx context.Context, p *pace) error {
	start := time.Now()
	turn, cancel := context.WithTimeout(ctx, roundTime)
	defer cancel()
	tasks := a.allTasks()
	slices.SortStableFunc(tasks, func(x, y *runningTask) int { return x.ranAt.Compare(y.ranAt) })
	workers := a.config.Workers
	a.rejecting.expire()
	if len(a.rejecting) > 0 {
		workers = 1
	}
	errs := make([]error, len(tasks))
	var taken atomic.Int64
	var group sync.WaitGroup
	for range min(workers, len(tasks)) {
		group.Go(func() {
			for i := taken.Add(1) - 1; i < int64(len(tasks)); i = taken.Add(1) - 1 {
				errs[i] = tasks[i].run(turn, a)
				if turn.Err() != nil {
					return
				}
			}
		})
	}
	group.Wait()
	p.backlog = turn.Err() != nil
	a.counts.busy += time.Since(start)
	return errors.Join(errs...)
}
