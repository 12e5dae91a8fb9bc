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
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/internal/deploy"
	"github.com/gregorhq/gregor/streams/internal/destination"
)

// waitForTopics creates the topic layout. If the topology reads topics only by pattern, it waits until a topic matches.
func (s *session) waitForTopics(ctx context.Context) error {
	for {
		if err := s.brokers.Retry(ctx, func() error { return s.prepare(ctx) }); err != nil {
			return err
		}
		if len(s.layout.Load().sources) > 0 || !s.topology.hasPattern() {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(s.config.MetadataMaxAge):
		}
	}
}

// prepare checks the application's state, and sets the topic layout.
func (s *session) prepare(ctx context.Context) error {
	topics := &topicPlanner{instance: s.instance}
	d, err := s.deployer.Prepare(ctx, topics, s.layout.Load().describe(s.config))
	if err != nil {
		s.awaitsOldVersion.Store(errors.Is(err, deploy.ErrOldVersion))
		return s.unlessHidden(ctx, err)
	}
	s.restorer.identity, s.keeper, s.missed = d.Identity, d.Keeper, d.Missed
	s.locator.SetOriginalInputs(d.Inputs)
	s.layout.Store(topics.planned)
	return nil
}

// watchTopics periodically checks whether source topics were created, deleted or expanded.
func (s *session) watchTopics(ctx context.Context) {
	var failingSince time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.brokers.TopicCheck:
		case <-time.After(s.config.MetadataMaxAge):
		}
		err := s.checkTopics(ctx)
		switch {
		case !brokers.IsPermanent(err):
			failingSince = time.Time{} // other errors are retried at the next check
		case failingSince.IsZero():
			failingSince = time.Now()
			s.brokers.RequestTopicCheck()
		case time.Since(failingSince) < patienceFor(err):
			s.warnings.Log("the app will stop unless this is mended", "error", err)
			s.brokers.RequestTopicCheck()
		default:
			s.mu.Lock()
			s.commitAndFail(ctx, err)
			s.mu.Unlock()
		}
		select {
		case <-ctx.Done():
		case <-time.After(min(topicCheckPause, s.config.MetadataMaxAge)):
		}
	}
}

// patienceFor returns how long a running app waits for a layoutError to go away.
func patienceFor(err error) time.Duration {
	if errors.As(err, new(missingSource)) {
		return brokers.MissingTopicTime
	}
	return time.Second
}

// topicCheckPause is the shortest time between two checks.
const topicCheckPause = 250 * time.Millisecond

// checkIDs ends the session if a topic has been replaced, and reports whether it has done so. Clients never follow a name
// to another topic, and the next session checks the state again.
func (s *session) checkIDs(ctx context.Context, existing kadm.TopicDetails) (ended bool, err error) {
	layout := s.layout.Load()
	for topic, id := range layout.ids {
		if !deploy.IsReplaced(existing, topic, deploy.ShortID(id)) {
			continue
		}
		state, err := follow.Describe(ctx, s.brokers.Kafka, s.layout.Load().cursorAt(topic, nil)) // one broker may be behind
		if err != nil {
			return false, err
		}
		internal := layout.changelogs[topic] > 0 || layout.repartition[topic]
		if state.ID.Differs(id) || !state.Exists() && internal {
			s.abandon(ctx, topic, internal)
			return true, nil
		}
	}
	return false, nil
}

// abandon ends the session because a topic is gone.
func (s *session) abandon(ctx context.Context, topic string, internal bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if internal {
		problem := fmt.Errorf("streams: the internal topic %s was deleted", topic)
		s.fail(streamhook.Advise(problem, "restore it, or "+deploy.ResetAdvice(s.config.ApplicationID)))
		return
	}
	for _, t := range s.tasks {
		delete(t.queues, partition{Topic: topic, Number: t.id.Partition})
	}
	s.commitAndFail(ctx, fmt.Errorf("%w: topic %s has a new id", errRejoin, topic))
}

// areTopicsUnchanged spares an app without patterns the list of all topics. In doubt, it returns false.
func (s *session) areTopicsUnchanged(ctx context.Context) bool {
	layout := s.layout.Load()
	if s.topology.hasPattern() || len(layout.sources) == 0 {
		return false
	}
	counts := maps.Clone(layout.changelogs)
	maps.Copy(counts, layout.partitions)
	existing, err := s.brokers.Admin.ListTopics(ctx, slices.Collect(maps.Keys(counts))...)
	for topic, partitions := range counts {
		detail := existing[topic]
		id, hasID := layout.ids[topic]
		if detail.Err != nil || len(detail.Partitions) != int(partitions) || hasID && detail.ID != id {
			return false
		}
	}
	return err == nil
}

// checkTopics updates the topic layout, and rejoins the group if the source topics have changed.
func (s *session) checkTopics(ctx context.Context) error {
	if s.areTopicsUnchanged(ctx) {
		return nil
	}
	existing, err := s.brokers.Admin.ListTopics(ctx)
	if err != nil {
		return err
	}
	if ended, err := s.checkIDs(ctx, existing); ended || err != nil {
		return err
	}
	next, err := planTopics(s.topology, s.config, existing)
	if err != nil {
		return s.unlessHidden(ctx, err)
	}
	if err := next.checkPartitions(existing, s.config); err != nil {
		return err
	}
	if err := next.complete(ctx, s.brokers.Admin, existing, s.topology, s.config); err != nil {
		return err
	}
	before := s.layout.Load()
	for topic := range next.ids { // only checkIDs may notice a new id
		next.ids[topic] = cmp.Or(before.ids[topic], next.ids[topic])
	}
	if next.equal(before) {
		return nil
	}
	if before.gainsWriters(next) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.commitAndFail(ctx, fmt.Errorf("%w: an input with one partition has grown", errRejoin))
		return nil
	}
	if err := s.deployer.RecordInputs(ctx, existing, next.describe(s.config)); err != nil {
		s.logger.Warn("cannot add the new inputs to the manifest", "error", err)
	}
	s.layout.Store(next)
	s.mu.Lock()
	s.removeDeletedInputs(ctx)
	s.startUnknown(ctx)
	s.mu.Unlock()
	if deleted := deploy.Without(before.sources, next.sources); len(deleted) > 0 {
		s.client.PurgeTopicsFromConsuming(deleted...)
	}
	s.client.AddConsumeTopics(deploy.Without(next.sources, before.sources)...)
	s.client.ForceMetadataRefresh() // or else it would wait before it reads the new partitions
	s.client.ForceRebalance()
	return nil
}

// equal reports whether both layouts have the same topics, with the same IDs, partition counts and subtopologies.
func (d *topicLayout) equal(other *topicLayout) bool {
	return maps.Equal(d.partitions, other.partitions) && maps.Equal(d.ids, other.ids) && maps.Equal(d.subtopologyOf, other.subtopologyOf)
}

// removeDeletedInputs removes deleted topics from the tasks. If that leaves any task without inputs, it commits the
// progress of all tasks and closes the ones that have no inputs.
func (s *session) removeDeletedInputs(ctx context.Context) {
	var finished []*runningTask
	for _, t := range s.tasks {
		for p := range t.queues {
			if _, ok := s.layout.Load().taskOf(p); !ok {
				s.flow.resume(p)
				delete(t.queues, p)
			}
		}
		t.setInputs(s.layout.Load().plan)
		if len(t.queues) == 0 {
			finished = append(finished, t)
		}
	}
	if len(finished) > 0 {
		s.fail(s.commit(ctx)) // caches may still hold results
		s.fail(s.closeTasks(finished))
	}
}

// startUnknown starts the tasks of partitions that were assigned before the topic layout contained them.
func (s *session) startUnknown(ctx context.Context) {
	partitions := map[string][]int32{}
	for p := range s.unknown {
		if _, ok := s.layout.Load().taskOf(p); ok {
			delete(s.unknown, p)
			partitions[p.Topic] = append(partitions[p.Topic], p.Number)
		}
	}
	s.startAll(ctx, partitions)
}

// extend adds inputs to a running task.
func (s *session) extend(ctx context.Context, t *runningTask, inputs ...partition) {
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
	if err := s.position(ctx, s.client, t, added); err != nil {
		s.fail(err)
		return
	}
	s.fail(s.place(ctx, t, added))
	t.setInputs(s.layout.Load().plan)
	s.deliverEarly(ctx, t)
}

// knownOutputs returns the dead letter topic, and the output topics that no function chooses.
func (in *instance) knownOutputs() []string {
	topics, _ := in.topology.fixedOutputs()
	if topic := in.config.Errors.DeadLetterTopic; topic != "" {
		topics = append(topics, topic)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// checkOutputs warns of missing output and dead letter topics. The app starts anyway, because it may never write to them.
func (a *App) checkOutputs(ctx context.Context) {
	deadline := time.Now().Add(destination.NewTopicTime)
	for _, topic := range a.knownOutputs() {
		if err := a.outputs.WaitFor(ctx, topic, time.Until(deadline)); err != nil && ctx.Err() == nil {
			a.logger.Warn("the app cannot go on once it has a record for a missing topic", "error", err)
		}
	}
}

// partitionsOfOutput implements taskConfig.Partitions.
func (in *instance) partitionsOfOutput(topic string) int {
	n, err := in.outputs.Partitions(topic)
	if err != nil {
		must(notTheRecord{err})
	}
	if n == 0 {
		must(fmt.Errorf("topic %s: %w", topic, kerr.UnknownTopicOrPartition))
	}
	return n
}
