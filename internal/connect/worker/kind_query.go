package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/streamcommit"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/httpapi"
	"github.com/gregorhq/gregor/internal/service/manifest"
)

// queryKind is a host.Query. Its offsets and state are those of its stream application.
type queryKind struct{}

// name is one that the clients of Kafka Connect know. Like a source, a query writes to topics.
func (queryKind) name() string { return "source" }

func (queryKind) keepsStateDir(map[string]string) bool { return true }

// release has nothing to do, since the application's transactions time out within seconds.
func (queryKind) release(context.Context, *offsetStore, []taskID) {}

const (
	// countsInterval is the minimum time between two statuses of a query that differ only in their numbers.
	countsInterval = 5 * time.Second
	// steadyTime is how long a query has to run before its earlier errors are over.
	steadyTime = 10 * time.Second
)

func (queryKind) run(ctx context.Context, t *task, config connect.Config, plugin *connect.Plugin) error {
	var counted, sent host.QueryStatus
	var sentAt time.Time
	began := time.Now()
	h := host.Of(ctx)
	h.Queries = func() ([]host.StoredQuery, error) {
		answer, err := t.ask(question{Kind: askQueries})
		return answer.Queries, err
	}
	h.ChangeSources = func() ([]host.ChangeSource, error) {
		answer, err := t.ask(question{Kind: askChangeSources})
		return answer.Sources, err
	}
	h.IsOutdated = func() (bool, error) {
		answer, err := t.ask(question{Kind: askOutdated})
		return answer.Outdated, err
	}
	var starting sync.Once
	start := func() {
		t.running()
		_ = t.track(config[wire.QueryOutputOption]) // it fails only if the worker is gone
	}
	h.IsFirstTask, h.Request = t.id.Task == 0, func(request host.QueryRequest) {
		starting.Do(start)
		_, _ = t.ask(question{Kind: askRequest, Request: &request})
	}
	return plugin.Private.(host.Query).Run(host.With(ctx, h), config, func(s host.QueryStatus) {
		starting.Do(start)
		if time.Since(began) > steadyTime {
			t.trouble.recovered()
		}
		t.activity.addQuery(s, counted)
		hasNews := len(s.Warnings) != len(sent.Warnings) || len(s.Notes) != len(sent.Notes) || reflect.DeepEqual(s, counted) || s.Rebuild != nil
		if counted = s; sentAt.IsZero() || !reflect.DeepEqual(s, sent) && (hasNews || time.Since(sentAt) >= countsInterval) {
			sent, sentAt = s, time.Now()
			_, _ = t.ask(question{Kind: askQuery, Query: &s})
		}
	})
}

// addQuery counts what a query has done since an earlier status.
func (a *Activity) addQuery(s, earlier host.QueryStatus) {
	if s.Read > earlier.Read || s.Written > earlier.Written {
		a.read(int(s.Read - earlier.Read))
		a.wrote(int(s.Written - earlier.Written))
	}
	a.Errors.Add(s.Skipped - earlier.Skipped)
	a.Skipped.Add(s.Skipped - earlier.Skipped + max(s.Late-earlier.Late, 0) + s.Missed - earlier.Missed)
	a.DeadLetters.Add(s.DeadLetters - earlier.DeadLetters)
}

// reportQuery adds to a task's status. The caller holds w.mu.
func (w *Worker) reportQuery(id taskID, s *host.QueryStatus) {
	if last := w.reported[id.statusKey()]; last.State == running {
		last.Query = s
		w.writeStatus(id.statusKey(), last)
	}
}

// addRebuild adds any rebuild to a query's status, so that readers need neither its configuration nor a running task.
func addRebuild(status map[string]any, config map[string]string, tasks []reportedStatus) {
	var reports []*host.QueryStatus
	for _, t := range tasks {
		reports = append(reports, t.Query)
	}
	if rebuild := host.RebuildOf(config, reports...); rebuild != nil {
		status["rebuild"] = rebuild
	}
}

// group returns that of the generation which serves.
func (queryKind) group(ctx context.Context, store *offsetStore, c progress) (admin.Group, error) {
	serving := host.ServingGeneration(c.config)
	inputs := connect.Config(serving).List(wire.QueryInputsOption)
	reads := func(topic string) bool { return slices.Contains(inputs, topic) }
	return admin.New(store.client, lagTimeout).Groups.ReaderGroup(ctx, serving[wire.QueryApplicationOption], reads)
}

func (k queryKind) offsets(ctx context.Context, store *offsetStore, c progress) ([]offsetEntry, error) {
	g, err := k.group(ctx, store, c)
	entries, _ := groupLag(g)
	return slices.DeleteFunc(entries, func(e offsetEntry) bool { return e.Offset == nil }), admin.Explain(err, "")
}

// lag includes the records between the query's steps, and the work that these have put off.
func (k queryKind) lag(ctx context.Context, store *offsetStore, c progress, stored []offsetEntry, all bool) ([]offsetEntry, *lag) {
	if !all {
		return stored, nil
	}
	ctx, cancel := context.WithTimeout(ctx, lagTimeout)
	defer cancel()
	g, err := k.group(ctx, store, c)
	if err != nil {
		return stored, &lag{Error: admin.Explain(err, "").Error()}
	}
	addQueues(&g)
	entries, total := groupLag(g)
	if hasLostOffsets(ctx, store, c, g) {
		return stored, &lag{Error: "the query's offsets have expired or were deleted; it continues from its own copy of them when it runs again"}
	}
	if c.hasFailed && total.Records != nil && *total.Records == 0 { // it cannot commit the work at which it fails
		return stored, &lag{Error: "the query has failed, and rows may wait in its state"}
	}
	return entries, total
}

// addQueues counts a job as one record. A task commits its queue with each of its inputs.
func addQueues(g *admin.Group) {
	type task struct {
		partition int32
		streamcommit.Queue
	}
	isCounted := map[task]bool{}
	for _, o := range g.Offsets {
		t := task{o.Partition, streamcommit.QueueOf(o.Metadata)}
		if o.Lag != nil && !isCounted[t] {
			isCounted[t] = true
			*o.Lag += t.Queued - t.Done
			g.Lag += t.Queued - t.Done
		}
	}
}

// hasLostOffsets reports whether a query has committed, but its group has no offsets. The group's lag is then all the input.
func hasLostOffsets(ctx context.Context, store *offsetStore, c progress, g admin.Group) bool {
	if slices.ContainsFunc(g.Offsets, func(o admin.GroupOffset) bool { return o.Committed != nil }) {
		return false
	}
	cluster, topic := admin.New(store.client, lagTimeout), host.ServingGeneration(c.config)[wire.QueryApplicationOption]+manifest.PositionsSuffix
	if _, err := cluster.Topics(ctx, topic); err != nil {
		return false
	}
	ranges, err := cluster.Ranges(ctx, []admin.TopicPartition{{Topic: topic}}, admin.Position{Kind: admin.Earliest}, nil, true)
	return err == nil && len(g.Members) == 0 && ranges[0].To > 0
}

func (queryKind) prepareChange(_ context.Context, _ *offsetStore, c progress) error {
	return c.checkStopped()
}

func (queryKind) changeOffsets(context.Context, *offsetStore, string, []offsetEntry) error {
	return httpapi.Errorf(http.StatusBadRequest, "a query's state belongs to its offsets, so they can only be reset, all together")
}

// erase deletes the group and the internal topics of a query's configuration, once its tasks have left the group.
func (queryKind) erase(ctx context.Context, store *offsetStore, config map[string]string) error {
	cluster, pauses := admin.New(store.client, brokerTimeout), backoff.New(100*time.Millisecond, 2*time.Second)
	for {
		var err error
		for _, application := range host.Applications(config) {
			err = errors.Join(err, cluster.DeleteQueryState(ctx, application))
		}
		if err == nil || pauses.Wait(ctx) != nil {
			return err
		}
	}
}

// eraseTimeout outlasts the session of a task whose worker has died.
const eraseTimeout = 5 * time.Minute

// eraseDropped deletes the state of a query that is no longer stored. It waits only a while for that. What it cannot delete, or
// has not when the worker stops, shows in "gregor status".
func (w *Worker) eraseDropped(config map[string]string) {
	ctx, cancel := context.WithTimeout(w.background, eraseTimeout)
	go func() {
		defer cancel()
		w.state.awaitTasksGone(ctx, config)
		if err := (queryKind{}).erase(ctx, w.offsets, config); err != nil {
			w.logger.Warn("cannot delete the state of a dropped query", "application", config[wire.QueryApplicationOption], "error", err)
		}
	}()
	select {
	case <-ctx.Done():
	case <-time.After(brokerTimeout):
	}
}

// awaitTasksGone gives a task that is just starting the time to stop, since it is in no group yet, and would create its topics again.
func (s *state) awaitTasksGone(ctx context.Context, config map[string]string) {
	ctx, cancel := context.WithTimeout(ctx, steadyTime)
	defer cancel()
	isGone := func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.statuses[taskID{config["name"], 0}.statusKey()].State != running || s.connectors[config["name"]] != nil
	}
	for pauses := backoff.New(20*time.Millisecond, time.Second); !isGone() && pauses.Wait(ctx) == nil; {
	}
}

// completeQuery returns the configuration to store for a query, and any other one as it is. planned is nil except in a trial.
func (w *Worker) completeQuery(ctx context.Context, raw map[string]string, planned *wire.Planned) (map[string]string, error) {
	change := w.state.queryChange(raw)
	switch isQuery := w.options.isQuery(raw); {
	case change.Stored != nil && isQuery != w.options.isQuery(change.Stored):
		return nil, problems{"connector.class": {"A query and another kind of connector cannot replace each other: delete the old one first."}}
	case !isQuery:
		return raw, nil
	}
	workers, err := w.allWorkers(ctx)
	if err != nil {
		return nil, fmt.Errorf("count the workers: %w", err)
	}
	if change.OlderWorkers, err = w.workersBelow(ctx, wire.QueryLevel); err != nil {
		return nil, fmt.Errorf("check that all workers can run the query: %w", err)
	}
	change.Masks = w.options.Masks
	w.options.assumePlanned(&change, planned)
	change.Workers, change.IsTrial, change.IsOnNode = len(workers), planned != nil, w.options.NodesBelow != nil
	j := job{Kind: completeJob, Task: taskID{Connector: raw["name"]}, Config: raw, Change: &change, Captures: w.state.captures(change.Planned)}
	result, err := w.do(ctx, j, nil)
	if err != nil {
		return nil, fmt.Errorf("check the query: %w", err)
	}
	if refusal := result.Problems[wire.QueryOption]; refusal != "" {
		return nil, problems{wire.QueryOption: {refusal}}
	}
	return result.Config, nil
}

func (s *state) queryChange(raw map[string]string) host.QueryChange {
	s.mu.Lock()
	defer s.mu.Unlock()
	change := host.QueryChange{Given: raw}
	for _, name := range slices.Sorted(maps.Keys(s.connectors)) {
		c := s.connectors[name]
		if name != raw["name"] {
			if s.config.isQuery(c.config) {
				change.Others = append(change.Others, c.config)
			}
			continue
		}
		change.Stored, change.IsIdle = c.config, true
		output := c.config[wire.QueryOutputOption]
		change.Sinks = s.otherConnectors(name, func(_ string, config map[string]string) bool { return readsTopic(config, output) })
		change.Sources = s.otherConnectors(name, func(other string, config map[string]string) bool {
			return !s.config.isQuery(config) && s.config.kind(config).name() == "source" && slices.Contains(s.topics[other], output)
		})
		for i := range c.tasks {
			state := s.statuses[taskID{name, i}.statusKey()].State
			change.IsIdle = change.IsIdle && (state == failed || state == paused && c.target == paused)
		}
		change.IsIdle = change.IsIdle && (len(c.tasks) > 0 || c.target != started)
	}
	return change
}

func (s *state) queries() (all []host.StoredQuery) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, c := range s.connectors {
		if c.config[wire.QueryApplicationOption] != "" {
			all = append(all, host.NewStoredQuery(name, c.config, s.haltOf(name, c)))
		}
	}
	slices.SortFunc(all, func(a, b host.StoredQuery) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// complete runs a job of completeJob.
func (o *Options) complete(ctx context.Context, j job) (result outcome, err error) {
	ctx, _, plugin, err := o.resolve(ctx, j.Config)
	if err != nil {
		return result, err
	}
	query, isQuery := plugin.Private.(host.Query)
	if !isQuery {
		return result, errors.New("the connector is no query")
	}
	h := host.Of(ctx)
	h.StateDir, j.Change.StateTopics = o.StateDir, h.StateTopics
	j.Change.Example = func(ctx context.Context, topic string) wire.Example {
		return o.example(ctx, j.Captures, topic, !j.Change.IsTrial)
	}
	var refusal string
	result.Config, refusal, err = query.Complete(host.With(ctx, h), *j.Change)
	result.Problems = map[string]string{wire.QueryOption: refusal}
	return result, err
}

func (o *Options) isQuery(config map[string]string) bool { return o.kind(config) == queryKind{} }
