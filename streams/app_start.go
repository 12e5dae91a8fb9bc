package streams

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams/internal/store"
)

// assigned starts the tasks whose partitions were assigned to this instance. They restore their stores in the
// background, while the other tasks keep running.
func (s *session) assigned(ctx context.Context, client *kgo.Client, partitions map[string][]int32) {
	s.setClient(client)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.joined = true
	s.counts.rebalances++
	s.startAll(ctx, partitions)
}

// startAll starts the tasks that read the given partitions. If a partition's task is already running, the partition is
// added to its inputs.
func (s *session) startAll(ctx context.Context, partitions map[string][]int32) {
	for topic, numbers := range partitions {
		for _, n := range numbers {
			p := partition{Topic: topic, Number: n}
			id, ok := s.layout.Load().taskOf(p)
			if !ok || n >= s.layout.Load().partitions[topic] { // the group leader has newer metadata than this instance
				s.unknown[p] = true
				s.brokers.RequestTopicCheck()
				continue
			}
			if t := s.tasks[id]; t != nil {
				s.extend(ctx, t, p)
				continue
			}
			s.flow.pauseUntilReady(p)
			if s.starting[id] != nil || s.stopping {
				continue
			}
			starting, cancel := context.WithCancel(ctx)
			s.starting[id] = cancel
			standby := s.standbys.take(id) // take it now, or the next update of the standby tasks closes it
			s.opening.Go(func() { s.start(starting, id, standby) })
		}
	}
}

// start creates a task, restores its stores, and sends it to s.ready. standby is this instance's standby copy of the
// task, or nil if there is none.
func (s *session) start(ctx context.Context, id taskID, standby *runningTask) {
	var release func()
	if standby != nil {
		release = standby.release
	} else if locked, err := s.stateDirs.Lock(ctx, id); err == nil {
		release = locked
	} else {
		return
	}
	t, err := s.newTask(ctx, id, standby)
	if err != nil {
		release()
		s.mu.Lock()
		defer s.mu.Unlock()
		if ctx.Err() == nil {
			s.fail(err)
		}
		return
	}
	t.release = release
	select {
	case s.ready <- t:
	case <-ctx.Done():
		err := t.close()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.fail(err)
	}
}

func (s *session) isStarting(id taskID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, starting := s.starting[id]
	return starting
}

// fail stops the app with err, unless err is nil or the app has already failed. The caller holds mu.
func (s *session) fail(err error) {
	if s.failure == nil {
		s.failure = err
	}
}

// newTask creates a task and restores its stores. t is this instance's standby copy of the task, or nil if there is
// none.
func (s *session) newTask(ctx context.Context, id taskID, t *runningTask) (*runningTask, error) {
	start := time.Now()
	var err error
	if t == nil {
		t, err = s.openTask(id)
	}
	if errors.Is(err, store.ErrFormat) {
		t, err = s.openFresh(id, err)
	}
	if err != nil {
		return nil, err
	}
	restored, err := s.restore(ctx, t)
	if errors.Is(err, errStale) {
		if err = t.Close(); err != nil {
			return nil, err
		}
		if t, err = s.openFresh(id, errStale); err != nil {
			return nil, err
		}
		restored, err = s.restore(ctx, t)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("streams: task %s: restore state: %w", id, err), t.Close())
	}
	if err := s.place(ctx, t, slices.Collect(maps.Keys(t.queues))); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	if err := t.start(time.Now()); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	s.reportMissedInput(ctx, t)
	s.observeRows(t.streamTask)
	t.ctx = ctx
	t.restoredRecords, t.restoreTook = int64(restored), time.Since(start)
	s.logger.Debug("started a task", "task", id, "restored", restored, "took", t.restoreTook)
	if s.config.OnRestoreEnd != nil {
		s.config.OnRestoreEnd(TaskID(id), restored, time.Since(start))
	}
	return t, nil
}

// reportMissedInput checks whether the task was back with a version that lacks one of the stores.
func (s *session) reportMissedInput(ctx context.Context, t *runningTask) {
	if s.missed == nil || !s.keeper.Works() {
		return
	}
	starts, stores := map[partition]int64{}, slices.Collect(maps.Keys(t.stores))
	for p, q := range t.queues {
		starts[p] = q.committed
	}
	if s.missed.FollowsStateless {
		s.missed.Report(ctx, starts, stores)
		return
	}
	s.opening.Go(func() { s.missed.Report(ctx, starts, stores) })
}

// restore positions a task's inputs at their committed offsets, and restores its stores.
func (s *session) restore(ctx context.Context, t *runningTask) (records int, err error) {
	if err := s.position(ctx, s.client, t, slices.Collect(maps.Keys(t.queues))); err != nil {
		return 0, fmt.Errorf("read committed offsets: %w", err)
	}
	return s.restorer.restore(ctx, t)
}

// openFresh deletes a task's state directory and opens the task. The task then restores all rows from changelogs.
func (in *instance) openFresh(id taskID, reason error) (*runningTask, error) {
	in.logger.Warn("discarding a state directory, and restoring it from the changelogs", "task", id, "reason", reason)
	if err := os.RemoveAll(in.stateDirs.Of(id)); err != nil {
		return nil, err
	}
	return in.openTask(id)
}

func (in *instance) taskConfig(partition int32) taskConfig {
	c := in.config.forTask(partition, time.Now())
	c.Partitions, c.cache, c.lifetime, c.admit = in.partitionsOfOutput, in.cache, in.lifetime, in.outputs.Admit
	c.awaitOutput, c.warnings = in.outputs.Await, &in.warnings
	c.openDatabase = func(dir string) (store.Database, error) {
		withState := slices.DeleteFunc(in.layout.Load().tasks(), func(id taskID) bool { return !in.hasState(id) })
		return in.openOnDisk(dir, len(withState))
	}
	return c
}

func (in *instance) openTask(id taskID) (*runningTask, error) {
	out := &taskOutput{logged: map[string]*changelogPosition{}, holds: in.config.AtLeastOnce, rejecting: in.rejecting}
	config := in.taskConfig(id.Partition)
	config.StateDir = in.stateDirs.Of(id)
	if in.layout.Load().plan.NeedsHorizon(id.Subtopology) {
		config.horizon = new(store.Horizon(-1))
	}
	if in.globals != nil {
		config.globalStores = in.globals.task.stores
	}
	task, err := in.topology.openTask(config, out, id.Subtopology)
	if err != nil {
		return nil, err
	}
	for topic := range task.inDatabase {
		out.logged[topic] = &changelogPosition{}
		out.logged[topic].next.Store(-1)
	}
	t := &runningTask{streamTask: task, out: out, queues: map[partition]*inputQueue{}}
	t.order = task.orderInputs()
	if task.db != nil {
		task.db.ShareWriteBuffer()
		t.saved = in.stateDirs.Track(id)
		t.noteSaved()
	}
	for _, p := range in.layout.Load().partitionsOf(id) {
		t.queues[p] = newQueue(p)
	}
	return t, nil
}
