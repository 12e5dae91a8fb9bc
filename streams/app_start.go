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
func (a *App) assigned(ctx context.Context, client *kgo.Client, partitions map[string][]int32) {
	a.setClient(client)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.refusedSince = time.Time{}
	a.joined = true
	a.counts.rebalances++
	a.startAll(ctx, partitions)
}

// startAll starts the tasks that read the given partitions. If a partition's task is already running, the partition is
// added to its inputs.
func (a *App) startAll(ctx context.Context, partitions map[string][]int32) {
	for topic, numbers := range partitions {
		for _, n := range numbers {
			p := partition{topic, n}
			id, ok := a.layout.Load().taskOf(p)
			if !ok || n >= a.layout.Load().partitions[topic] { // the group leader has newer metadata than this instance
				a.unknown[p] = true
				a.brokers.requestTopicCheck()
				continue
			}
			if t := a.tasks[id]; t != nil {
				a.extend(ctx, t, p)
				continue
			}
			if a.starting[id] != nil {
				continue
			}
			starting, cancel := context.WithCancel(ctx)
			a.starting[id] = cancel
			standby := a.standbys.take(id) // take it now, or the next update of the standby tasks closes it
			a.opening.Go(func() { a.start(starting, id, standby) })
		}
	}
}

// start creates a task, restores its stores, and sends it to a.ready. standby is this instance's standby copy of the
// task, or nil if there is none.
func (a *App) start(ctx context.Context, id TaskID, standby *runningTask) {
	var release func()
	if standby != nil {
		release = standby.release
	} else if locked, err := a.stateDirs.lock(ctx, id); err == nil {
		release = locked
	} else {
		return
	}
	t, err := a.newTask(ctx, id, standby)
	if err != nil {
		release()
		a.mu.Lock()
		defer a.mu.Unlock()
		if ctx.Err() == nil {
			a.fail(err)
		}
		return
	}
	t.release = release
	select {
	case a.ready <- t:
	case <-ctx.Done():
		err := t.close()
		a.mu.Lock()
		defer a.mu.Unlock()
		a.fail(err)
	}
}

func (a *App) isStarting(id TaskID) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	_, starting := a.starting[id]
	return starting
}

// fail stops the app with err, unless err is nil or the app has already failed. The caller holds mu.
func (a *App) fail(err error) {
	if a.failure == nil {
		a.failure = err
	}
}

// newTask creates a task and restores its stores. t is this instance's standby copy of the task, or nil if there is
// none.
func (a *App) newTask(ctx context.Context, id TaskID, t *runningTask) (*runningTask, error) {
	start := time.Now()
	var err error
	if t == nil {
		t, err = a.openTask(id)
	}
	if errors.Is(err, store.ErrFormat) {
		t, err = a.openFresh(id, err)
	}
	if err != nil {
		return nil, err
	}
	restored, err := a.restore(ctx, t)
	if errors.Is(err, errStale) {
		if err = t.Close(); err != nil {
			return nil, err
		}
		if t, err = a.openFresh(id, errStale); err != nil {
			return nil, err
		}
		restored, err = a.restore(ctx, t)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("streams: task %s: restore state: %w", id, err), t.Close())
	}
	if err := a.place(ctx, t, slices.Collect(maps.Keys(t.queues))); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	if err := t.start(time.Now()); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	a.placements.observeRows(t.streamTask)
	t.ctx = ctx
	t.restoredRecords, t.restoreTook = int64(restored), time.Since(start)
	a.logger.Debug("started a task", "task", id, "restored", restored, "took", t.restoreTook)
	if a.config.OnRestoreEnd != nil {
		a.config.OnRestoreEnd(id, restored, time.Since(start))
	}
	return t, nil
}

// restore positions a task's inputs at their committed offsets, and restores its stores.
func (a *App) restore(ctx context.Context, t *runningTask) (records int, err error) {
	if err := a.locator.position(ctx, a.client, t, slices.Collect(maps.Keys(t.queues))); err != nil {
		return 0, fmt.Errorf("read committed offsets: %w", err)
	}
	return a.restorer.restore(ctx, t)
}

// openFresh deletes a task's state directory and opens the task. The task then restores all rows from changelogs.
func (a *App) openFresh(id TaskID, reason error) (*runningTask, error) {
	a.logger.Warn("discarding a state directory, and restoring it from the changelogs", "task", id, "reason", reason)
	if err := os.RemoveAll(a.stateDirs.of(id)); err != nil {
		return nil, err
	}
	return a.openTask(id)
}

func (a *App) taskConfig(partition int32) taskConfig {
	c := a.config.forTask(partition, time.Now())
	c.Partitions, c.cache, c.lifetime, c.admit = a.outputs.partitionsOf, a.cache, a.lifetime, a.outputs.admit
	c.awaitOutput, c.warnings = a.outputs.awaitOutput, &a.warnings
	c.openDatabase = func(dir string) (store.Database, error) {
		withState := slices.DeleteFunc(a.layout.Load().tasks(), func(id TaskID) bool { return !a.hasState(id) })
		return a.openOnDisk(dir, len(withState))
	}
	return c
}

func (a *App) openTask(id TaskID) (*runningTask, error) {
	out := &taskOutput{logged: map[string]*changelogPosition{}, holds: !a.config.ExactlyOnce, rejecting: a.rejecting}
	config := a.taskConfig(id.Partition)
	config.StateDir = a.stateDirs.of(id)
	if a.topology.planTime(a.layout.Load(), a.config).needsHorizon(id.Subtopology) {
		config.horizon = new(store.Horizon(-1))
	}
	if a.globals != nil {
		config.globalStores = a.globals.task.stores
	}
	task, err := a.topology.openTask(config, out, id.Subtopology)
	if err != nil {
		return nil, err
	}
	for topic := range task.inDatabase {
		out.logged[topic] = &changelogPosition{}
		out.logged[topic].next.Store(-1)
	}
	t := &runningTask{streamTask: task, out: out, queues: map[partition]*inputQueue{}}
	for _, p := range a.layout.Load().partitionsOf(id) {
		t.queues[p] = newQueue(p)
	}
	return t, nil
}
