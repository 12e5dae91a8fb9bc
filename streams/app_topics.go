package streams

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// layoutError reports a problem with the topics that prevents the topology from running, such as a missing source
// topic. At startup, this error stops the app immediately. Later, it stops the app only if two checks in a row return
// it.
type layoutError struct{ error }

func (m layoutError) Unwrap() error { return m.error }

// waitForTopics creates the topic layout. If the topology reads topics only by pattern, it waits until a topic matches.
func (a *App) waitForTopics(ctx context.Context) error {
	for {
		layout, err := newTopicLayout(ctx, a.admin, a.topology, a.config)
		if err != nil {
			return err
		}
		a.layout.Store(layout)
		if len(layout.sources) > 0 || !a.topology.hasPattern() {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(a.config.MetadataMaxAge):
		}
	}
}

// watchTopics periodically checks whether source topics were created, deleted or expanded.
func (a *App) watchTopics(ctx context.Context) {
	failures := 0
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.topicCheck:
		case <-time.After(a.config.MetadataMaxAge):
		}
		err := a.checkTopics(ctx)
		if !errors.As(err, &layoutError{}) {
			failures = 0 // other errors are retried at the next check
			continue
		}
		if failures++; failures == 1 {
			a.requestTopicCheck() // a broker that has just started may not know about every topic yet
			continue
		}
		a.mu.Lock()
		a.fail(err)
		a.mu.Unlock()
	}
}

// requestTopicCheck triggers a check of the source topics.
func (a *App) requestTopicCheck() {
	select {
	case a.topicCheck <- struct{}{}:
	default:
	}
}

// checkTopics updates the topic layout, and rejoins the group if the source topics have changed.
func (a *App) checkTopics(ctx context.Context) error {
	next, err := newTopicLayout(ctx, a.admin, a.topology, a.config)
	if err != nil {
		return err
	}
	before := a.layout.Load()
	if next.equal(before) {
		return nil
	}
	a.layout.Store(next)
	a.mu.Lock()
	a.removeDeletedInputs(ctx)
	a.startUnknown(ctx)
	a.mu.Unlock()
	if deleted := without(before.sources, next.sources); len(deleted) > 0 {
		a.client.PurgeTopicsFromConsuming(deleted...)
	}
	a.client.AddConsumeTopics(without(next.sources, before.sources)...)
	a.client.ForceRebalance()
	return nil
}

// equal reports whether both layouts have the same topics, with the same IDs, partition counts and subtopologies.
func (d *topicLayout) equal(other *topicLayout) bool {
	return maps.Equal(d.partitions, other.partitions) && maps.Equal(d.ids, other.ids) && maps.Equal(d.subtopologyOf, other.subtopologyOf)
}

// without returns the elements of the first list that are not in the second.
func without(all, some []string) (rest []string) {
	for _, s := range all {
		if !slices.Contains(some, s) {
			rest = append(rest, s)
		}
	}
	return rest
}

// removeDeletedInputs removes deleted topics from the tasks. If that leaves any task without inputs, it commits the
// progress of all tasks and closes the ones that have no inputs.
func (a *App) removeDeletedInputs(ctx context.Context) {
	var finished []*runningTask
	for _, t := range a.tasks {
		for p, q := range t.queues {
			if _, ok := a.layout.Load().taskOf(p); !ok {
				t.buffered -= len(q.waiting)
				a.resume(p)
				delete(t.queues, p)
			}
		}
		if len(t.queues) == 0 {
			finished = append(finished, t)
		}
	}
	if len(finished) > 0 {
		a.fail(a.commit(ctx)) // caches may still hold results
		a.fail(a.closeTasks(finished))
	}
}

// startUnknown starts the tasks of partitions that were assigned before the topic layout contained them.
func (a *App) startUnknown(ctx context.Context) {
	partitions := map[string][]int32{}
	for p := range a.unknown {
		if _, ok := a.layout.Load().taskOf(p); ok {
			delete(a.unknown, p)
			partitions[p.topic] = append(partitions[p.topic], p.number)
		}
	}
	a.startAll(ctx, partitions)
}

// extend adds inputs to a running task.
func (a *App) extend(ctx context.Context, t *runningTask, inputs ...partition) {
	var added []partition
	for _, p := range inputs {
		if t.queues[p] == nil {
			t.queues[p] = newQueue()
			added = append(added, p)
		}
	}
	if len(added) == 0 {
		return
	}
	if err := a.position(ctx, t, added); err != nil {
		a.fail(err)
		return
	}
	a.deliverEarly(t)
}

// early holds the records that were fetched from an input partition while its task was still starting.
type early struct {
	records []*kgo.Record
	paused  bool
	end     int64 // see inputQueue
}

// keepEarly buffers a record for a task that is still starting, and pauses fetching if too many have accumulated.
func (a *App) keepEarly(p partition, r *kgo.Record) {
	e := a.early[p]
	if e == nil {
		e = &early{}
		a.early[p] = e
	}
	e.records = append(e.records, r)
	if !e.paused && len(e.records) > maxBufferedRecords {
		e.paused = true
		a.client.PauseFetchPartitions(map[string][]int32{p.topic: {p.number}})
	}
}

// deliverEarly passes the records that keepEarly has buffered to their task, once the task is ready.
func (a *App) deliverEarly(t *runningTask) {
	for p, q := range t.queues {
		e := a.early[p]
		if e == nil {
			continue
		}
		q.paused, q.end = e.paused, e.end
		q.setFirst(e.records)
		for _, r := range e.records {
			t.take(p, r)
		}
		t.pauseOrResume(a, p)
		delete(a.early, p)
	}
}

// resume resumes fetching a partition when its task stops or restarts. The client remembers paused partitions, so
// otherwise the next task that reads the partition on this instance would get no records.
func (a *App) resume(p partition) {
	a.client.ResumeFetchPartitions(map[string][]int32{p.topic: {p.number}})
}
