package connector

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/flink"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/streams"
)

const (
	reportInterval = time.Second
	// lookInterval is the time between two looks at the query's topics.
	lookInterval = 5 * time.Minute
	lookTimeout  = 30 * time.Second
)

// role is how a generation runs during a rebuild. With the zero value, it serves.
type role struct {
	previous connect.Config // nil unless it is the new one
	staging  string         // the topic that gets its results instead of the output
	isMuted  bool
	end      *inputEnd // nil if it reads all its input
}

// Run implements host.Query.
func (e *engine) Run(ctx context.Context, config connect.Config, report func(host.QueryStatus)) error {
	h := host.Of(ctx)
	if err := e.checkCurrent(h); err != nil {
		return unlessOutdated(ctx, &connect.RetryError{Err: err})
	}
	if needsDirectory(config) {
		unlock, err := claimDirectory(h.StateDir, config)
		if err != nil {
			return err
		}
		defer unlock()
	}
	wasRebuilt := config[wire.QueryRetiredOption] != "" || continuous.IsRefilled(config)
	if config[wire.QueryPhaseOption] == "" && wasRebuilt && e.omitted != fencesPublisher {
		fence := func(cluster *tables.Cluster) error {
			return cluster.Admin().Transactions.Fence(ctx, publisherOf(config))
		}
		if err := withCluster(h, fence); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	var cleaning sync.WaitGroup
	defer cleaning.Wait()
	defer cancel()
	if h.IsFirstTask {
		cleaning.Go(func() { dropRetired(ctx, h, config) })
	}
	if host.IsRebuilding(config) {
		return e.rebuild(ctx, config, report)
	}
	err := e.run(ctx, host.ServingGeneration(config), role{}, report)
	if problem, isStale := errors.AsType[stale](err); isStale {
		return repair(ctx, config, problem)
	}
	return unlessOutdated(ctx, err)
}

// unlessOutdated waits for the end of an outdated task, since its worker knows that by now.
func unlessOutdated(ctx context.Context, err error) error {
	if !errors.Is(err, errOutdated) {
		return err
	}
	<-ctx.Done()
	return nil
}

// repair asks for a rebuild, unless one has failed or was refused.
func repair(ctx context.Context, config connect.Config, problem stale) error {
	if failure := config[wire.QueryFailureOption]; failure != "" {
		return fmt.Errorf("%w; %s, which has not worked by itself: %s", problem, rebuildRemedy(config["name"]), failure)
	}
	host.Of(ctx).Logger.Info("rebuilding a query", "reason", problem)
	host.Of(ctx).Request(host.QueryRequest{Repairs: true})
	<-ctx.Done()
	return nil
}

func needsDirectory(config connect.Config) bool {
	return continuous.HasState(config) || continuous.HasState(host.ServingGeneration(config))
}

func (e *engine) newQuery(ctx context.Context, config connect.Config, as role) (*query, error) {
	h := host.Of(ctx)
	p, err := continuous.Load(ctx, config)
	if err != nil {
		return nil, err
	}
	if e.alterPlan != nil {
		e.alterPlan(p)
	}
	schemas, err := schemasOf(h)
	if err != nil {
		return nil, err
	}
	q := &query{Plan: p, ctx: context.WithoutCancel(ctx), schemas: schemas, registry: h.Registry, format: config[continuous.FormatOption],
		partitions: config.Int(continuous.PartitionsOption), now: h.Now, tally: newTally(), limits: e.limits}
	q.application, q.missWait, q.versionWait = config[wire.QueryApplicationOption], e.missWait, e.versionWait
	q.role, q.floor = as, continuous.FloorOf(config)
	if q.skipped, err = skippedOffsets(config); err != nil {
		return nil, err
	}
	return q, p.WatchVersions(h.Registry)
}

// run runs one generation.
func (e *engine) run(ctx context.Context, config connect.Config, as role, report func(host.QueryStatus)) error {
	h := host.Of(ctx)
	q, err := e.newQuery(ctx, config, as)
	if err != nil {
		return err
	}
	release, err := e.reserve(config)
	if err != nil {
		return err
	}
	defer release()
	q.writers = q.newWriters(h, config["name"], report)
	err = withCluster(h, func(cluster *tables.Cluster) error {
		if err := q.prepare(ctx, cluster, config); err != nil {
			return err
		}
		if as.staging != "" {
			return q.createStaging(ctx, cluster)
		}
		return q.pinPartitions(ctx, cluster)
	})
	if err != nil {
		return err
	}
	if servesFreely := as.previous == nil && as.end == nil; servesFreely && q.CachedLookup() != nil {
		q.cache = e.newTableCache(q, h)
		defer q.cache.close()
	}
	settings := e.settings(q, h, config)
	if continuous.HasState(config) {
		settings.StateDir = filepath.Join(h.StateDir, settings.ApplicationID)
	}
	topology, err := q.topology()
	if err != nil {
		return err
	}
	app, err := streams.NewApp(topology, settings)
	if err != nil {
		return err
	}
	if err := q.watch(ctx, app, h, config, report); err != nil && ctx.Err() == nil {
		return q.explain(config["name"], err)
	}
	return nil
}

// withCluster keeps no connection open. An error that is not the user's restarts the task.
func withCluster(h host.Host, use func(*tables.Cluster) error) error {
	cluster, err := openCluster(h)
	if err != nil {
		return err
	}
	defer cluster.Client.Close()
	err = use(cluster)
	_, isMistake := errors.AsType[*syntax.Error](err)
	if err != nil && !isMistake && !isStop(err) {
		return &connect.RetryError{Err: err}
	}
	return err
}

func (e *engine) settings(q *query, h host.Host, config connect.Config) streams.Config {
	settings := streams.Config{
		ApplicationID: config[wire.QueryApplicationOption], Brokers: h.Access.Brokers, ClientOptions: h.Access.Options,
		BufferPool: e.buffers, Logger: slog.New(sqlLog{h.Logger.Handler()}),
		Errors: q.handlers(config[continuous.LossOption] == continuous.Continue),
	}
	settings.CacheMaxBytes = e.memory.Updates()
	settings.IdleTimeout = q.idleTimeout()
	settings.IgnoreUpstreamTime = q.IgnoresTime() && q.Version.Has(planversion.UntimedTasks)
	hooks := streamhook.Settings{MayIdle: q.writers.mayIdle, KeepsPositions: true, FirstOffset: q.starts.firstOffset, Stores: e.stores}
	hooks.BeforeCommit = func() { q.journal.saveLosses(q.ctx, h, q.losses(), false) }
	hooks.SweepOrigins, hooks.LeastCommitInterval = q.sweepOrigins, q.trickle.leastCommitInterval
	hooks.MayWrite = func() error { return e.checkCurrent(h) }
	if end := q.role.end; end != nil {
		const never = 100 * 365 * 24 * time.Hour // the tasks still notice that they are idle
		settings.IdleTimeout, hooks.MayIdle, hooks.ReadsUntil, hooks.LeastTime = never, nil, end.offset, end.leastTime
	}
	q.followClock(config["name"], h, &settings, &hooks)
	streamhook.Configure(&settings, hooks)
	return settings
}

// idleTimeout returns after how long without records a task's time goes on with the clock, or 0.
func (q *query) idleTimeout() time.Duration {
	const ofClock = 200 * time.Millisecond // it must exceed the commit interval
	switch {
	case !q.WaitsForTime():
		return 0
	case q.FollowsClock():
		return ofClock
	}
	return q.Settings.IdleTimeout
}

// prepare checks what has happened since a query last ran, or does what it needs at its first start, and again after a reset.
func (q *query) prepare(ctx context.Context, cluster *tables.Cluster, config connect.Config) (err error) {
	if q.journal, err = openJournal(ctx, cluster, config[wire.QueryApplicationOption]); err != nil {
		return fmt.Errorf("read the query's journal: %w", admin.AdviseServiceRole(err))
	}
	if err := q.checkCopiedState(ctx, cluster, config); err != nil {
		return err
	}
	if err := q.checkInputs(ctx, cluster, config); err != nil {
		return err
	}
	if err := q.findSpread(ctx, cluster); err != nil {
		return err
	}
	q.retention = newRetentionWatch(config)
	isFirstStart, err := q.findPosition(ctx, cluster, config)
	if err != nil {
		return err
	}
	pinStarts := func() (err error) {
		q.starts, err = q.journal.pinStarts(ctx, cluster, q.Sources, config, func(topic string) error {
			if !isFirstStart { // its commits or its state show that
				return nil
			}
			return q.noteRecreated(topic, config)
		})
		return err
	}
	if err := pinStarts(); err != nil || !isFirstStart {
		return err
	}
	if err := q.writers.awaitTables(ctx, cluster); err != nil {
		return err
	}
	if err := pinStarts(); err != nil { // the wait can be long
		return err
	}
	return q.begin(ctx, cluster, config)
}

// begin is called at the first start, and at the first after a reset.
func (q *query) begin(ctx context.Context, cluster *tables.Cluster, config connect.Config) error {
	skipped := map[admin.TopicPartition]admin.Commit{} // they must not count as lag
	for _, s := range q.Sources {
		topic, ranges, err := continuous.Ranges(ctx, cluster, s)
		if err == nil {
			err = scan.CheckStart(ctx, cluster, s, topic, ranges)
		}
		if err != nil {
			return err
		}
		if continuous.StartOf(s, config[continuous.FromOption]).Mode == flink.Earliest {
			continue
		}
		for _, r := range ranges {
			offset, _ := q.starts.firstOffset(topic.Name, browse.TopicID(topic), r.Partition)
			skipped[r.TopicPartition] = admin.Commit{Offset: offset}
		}
	}
	if err := q.CreateTopics(ctx, cluster, false); err != nil || len(skipped) == 0 {
		return err
	}
	return cluster.Admin().Groups.Commit(ctx, config[wire.QueryApplicationOption], skipped) // it fails if another task has joined, and done so
}

// claimDirectory keeps the worker from deleting a task's directory, and empties it of the state of earlier queries and generations.
func claimDirectory(dir string, config connect.Config) (unlock func(), err error) {
	if dir == "" {
		return nil, fmt.Errorf("the query needs a directory for its state; set %s in the properties of this worker", host.StateSetting)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	lock, err := vfs.OS(false).Lock(filepath.Join(dir, host.StateLock))
	if err != nil {
		return nil, &connect.RetryError{Err: fmt.Errorf("lock the query's directory: %w", err)}
	}
	entries, err := os.ReadDir(dir)
	kept := []string{host.StateLock, host.ServingGeneration(config)[wire.QueryApplicationOption]}
	if host.IsRebuilding(config) {
		kept = append(kept, config[wire.QueryApplicationOption])
	}
	for _, entry := range entries {
		if name := entry.Name(); !slices.Contains(kept, name) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, name)))
		}
	}
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return func() { _ = lock.Close() }, nil // nothing was written to it
}

// watch runs the application, and reports its status meanwhile.
func (q *query) watch(ctx context.Context, app *streams.App, h host.Host, config connect.Config, report func(host.QueryStatus)) error {
	policies, stopped := q.lookAtTopics(ctx, h, config)
	if stopped != nil {
		return stopped
	}
	name := config["name"]
	ctx, end := context.WithCancel(ctx)
	defer end()
	defer q.writers.follow(ctx)()
	q.abandonAfter(ctx)
	ended := make(chan error, 1)
	go func() { ended <- host.Guard(func() error { return app.Run(ctx) }) }()
	ticker := time.NewTicker(reportInterval)
	defer ticker.Stop()
	usage := usageWatch{app: app, steps: q.Meanings()}
	for nextLook := time.Now().Add(lookInterval); ; {
		status, losses := q.status(app.Metrics())
		status.Warnings = slices.Concat(status.Warnings, q.journal.earlierLosses(), policies, q.FaultWarnings(name), q.schemaFaults(name))
		if note := q.VersionNote(name); note != "" {
			status.Notes = append(status.Notes, note)
		}
		usage.addTo(&status)
		q.noteTrickle(h, status)
		report(status)
		q.journal.saveLosses(ctx, h, losses, false)
		if stopped == nil && time.Now().After(nextLook) {
			nextLook = time.Now().Add(lookInterval)
			if policies, stopped = q.lookAtTopics(ctx, h, config); stopped != nil {
				end()
			}
		}
		select {
		case err := <-ended:
			_, losses := q.status(app.Metrics())
			q.journal.saveLosses(ctx, h, losses, true)
			return cmp.Or(stopped, err)
		case <-ticker.C:
		}
	}
}
