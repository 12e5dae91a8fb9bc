package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/internal/service/follow"
)

// layoutError reports a problem with the topics that prevents the topology from running, such as a missing source
// topic. At startup, this error stops the app immediately. Later, it stops the app only if it lasts:
// a broker that has just started may not know every topic yet, and a deleted one may come back.
type layoutError struct{ error }

func (m layoutError) Unwrap() error { return m.error }

// waitForTopics creates the topic layout. If the topology reads topics only by pattern, it waits until a topic matches.
func (a *App) waitForTopics(ctx context.Context) error {
	for {
		if err := a.brokers.retry(ctx, func() error { return a.prepare(ctx) }); err != nil {
			return err
		}
		if len(a.layout.Load().sources) > 0 || !a.topology.hasPattern() {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(a.config.MetadataMaxAge):
		}
	}
}

// prepare checks the application's state, and sets the topic layout.
func (a *App) prepare(ctx context.Context) error {
	d, err := a.deployer.prepare(ctx, a.layout.Load())
	if err != nil {
		return err
	}
	a.restorer.identity, a.keeper = d.identity, d.keeper
	a.locator.setOriginalInputs(d.inputs)
	a.layout.Store(d.layout)
	return nil
}

// watchTopics periodically checks whether source topics were created, deleted or expanded.
func (a *App) watchTopics(ctx context.Context) {
	var failingSince time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.brokers.topicCheck:
		case <-time.After(a.config.MetadataMaxAge):
		}
		err := a.checkTopics(ctx)
		switch {
		case !errors.As(err, &layoutError{}):
			failingSince = time.Time{} // other errors are retried at the next check
		case failingSince.IsZero():
			failingSince = time.Now()
			a.brokers.requestTopicCheck()
		case time.Since(failingSince) < patienceFor(err):
			a.warnings.log("the app will stop unless this is mended", "error", err)
			a.brokers.requestTopicCheck()
		default:
			a.mu.Lock()
			a.commitAndFail(ctx, err)
			a.mu.Unlock()
		}
		select {
		case <-ctx.Done():
		case <-time.After(min(topicCheckPause, a.config.MetadataMaxAge)):
		}
	}
}

var errNoSource = errors.New("does not exist")

// patienceFor returns how long a running app waits for a layoutError to go away.
func patienceFor(err error) time.Duration {
	if errors.Is(err, errNoSource) {
		return missingTopicTime
	}
	return time.Second
}

// topicCheckPause is the shortest time between two checks.
const topicCheckPause = 250 * time.Millisecond

// checkIDs ends the session if a topic has been replaced, and reports whether it has done so. Clients never follow a name
// to another topic, and the next session checks the state again.
func (a *App) checkIDs(ctx context.Context, existing kadm.TopicDetails) (ended bool, err error) {
	layout := a.layout.Load()
	for topic, id := range layout.ids {
		if !isReplaced(existing, topic, shortID(id)) {
			continue
		}
		s, err := follow.Describe(ctx, a.brokers.client, a.layout.Load().cursorAt(topic, nil)) // one broker may be behind
		if err != nil {
			return false, err
		}
		internal := layout.changelogs[topic] > 0 || layout.repartition[topic]
		if s.ID.Differs(id) || !s.Exists() && internal {
			a.abandon(ctx, topic, internal)
			return true, nil
		}
	}
	return false, nil
}

// abandon ends the session because a topic is gone.
func (a *App) abandon(ctx context.Context, topic string, internal bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if internal {
		a.fail(fmt.Errorf("streams: the internal topic %s was deleted: restore it, or %s", topic, resetAdvice(a.config.ApplicationID)))
		return
	}
	for _, t := range a.tasks {
		delete(t.queues, partition{topic, t.id.Partition})
	}
	a.commitAndFail(ctx, fmt.Errorf("%w: topic %s has a new id", errRejoin, topic))
}

// checkTopics updates the topic layout, and rejoins the group if the source topics have changed.
func (a *App) checkTopics(ctx context.Context) error {
	existing, err := a.brokers.admin.ListTopics(ctx)
	if err != nil {
		return err
	}
	if ended, err := a.checkIDs(ctx, existing); ended || err != nil {
		return err
	}
	next, err := planTopics(a.topology, a.config, existing)
	if err != nil {
		return err
	}
	if err := next.checkPartitions(existing, a.config); err != nil {
		return err
	}
	if err := next.complete(ctx, a.brokers.admin, existing, a.topology, a.config); err != nil {
		return err
	}
	before := a.layout.Load()
	for topic := range next.ids { // only checkIDs may notice a new id
		next.ids[topic] = cmp.Or(before.ids[topic], next.ids[topic])
	}
	if next.equal(before) {
		return nil
	}
	if err := a.deployer.recordInputs(ctx, existing, next); err != nil {
		a.logger.Warn("cannot add the new inputs to the manifest", "error", err)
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
		t.sortInputs()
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
			t.queues[p] = newQueue(p)
			added = append(added, p)
		}
	}
	if len(added) == 0 {
		return
	}
	if err := a.locator.position(ctx, a.client, t, added); err != nil {
		a.fail(err)
		return
	}
	a.fail(a.place(ctx, t, added))
	t.sortInputs()
	a.deliverEarly(ctx, t)
}

// resume resumes fetching a partition when its task stops or restarts. The client remembers paused partitions, so
// otherwise the next task that reads the partition on this instance would get no records.
func (a *App) resume(p partition) {
	a.client.ResumeFetchPartitions(map[string][]int32{p.topic: {p.number}})
}
