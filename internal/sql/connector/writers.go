package connector

// An input that another query writes can be empty or quiet only because that query is behind. So a lookup does not start before its
// table's writers have caught up, and a lack of records counts as idle time only while those of the streams keep up. For the later
// waits of lookups, see table_progress.go.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/upstream"
)

const (
	// writersInterval is the longest time between two looks at a query's writers.
	writersInterval = 2 * time.Second
	// leastTolerance is how far behind a writer may be even with a shorter idle timeout. One that keeps up needs a few commits.
	leastTolerance = 2 * time.Second
	// tableTolerance is how far behind the writer of a table may be. It outlasts the move of a task to another worker.
	tableTolerance = 30 * time.Second
)

const ignoreWriters = "replace the query with SET '" + plan.UpstreamSetting + "' = 'false'; at its start"

// writers follows the queries that feed one task.
type writers struct {
	*query
	host   host.Host
	name   string
	report func(host.QueryStatus)

	mu         sync.Mutex
	caughtUpAt time.Time // the streams have the results for all that was written before
	delay      *upstream.Delay
	areNone    bool
}

func (q *query) newWriters(h host.Host, name string, report func(host.QueryStatus)) *writers {
	return &writers{query: q, host: h, name: name, report: report}
}

func (w *writers) of(topics ...string) ([]upstream.Writer, error) {
	all, err := w.host.Queries()
	return upstream.Writers(all, topics), err
}

var errOtherWriters = errors.New("the queries have changed")

// await waits until the writers of some topics have caught up with the present moment. It starts over if one is dropped or replaced.
func (w *writers) await(ctx context.Context, tracker *upstream.Tracker, topics []string, onDelay func(upstream.Delay)) (areNone bool, err error) {
	isSame := func(a, b upstream.Writer) bool { return a.Application == b.Application }
	for err = errOtherWriters; errors.Is(err, errOtherWriters); {
		var awaited []upstream.Writer
		if awaited, err = w.of(topics...); err != nil {
			return false, err
		}
		tracker.OnDelay = func(d upstream.Delay) error {
			now, err := w.of(topics...)
			if err != nil {
				return err
			} else if !slices.EqualFunc(now, awaited, isSame) {
				return errOtherWriters
			}
			d.Writer = now[slices.IndexFunc(now, func(other upstream.Writer) bool { return isSame(other, d.Writer) })]
			onDelay(d)
			return nil
		}
		areNone, err = len(awaited) == 0, tracker.Await(ctx, awaited)
	}
	return areNone, err
}

// awaitTables is called at the query's first start, and after a reset.
func (w *writers) awaitTables(ctx context.Context, cluster *tables.Cluster) error {
	if len(w.Lookups) == 0 || w.Settings.IgnoresUpstream {
		return nil
	}
	var topics []string
	for _, l := range w.Lookups {
		topics = append(topics, l.Source.Table.Name)
	}
	began := time.Now()
	_, err := w.await(ctx, &upstream.Tracker{Cluster: cluster}, topics, func(d upstream.Delay) {
		text := fmt.Sprintf("the query waits until its tables are complete, but %s; %s; to start without the missing rows, %s",
			d, d.Remedy(), ignoreWriters)
		if isStuck := d.State != "" || d.Err != nil && time.Since(began) > tableTolerance; isStuck {
			w.report(host.QueryStatus{Warnings: []string{text}})
		} else {
			w.report(host.QueryStatus{Notes: []string{text}})
		}
	})
	return err
}

// follow watches the writers in the background, until its result is called.
func (w *writers) follow(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watches sync.WaitGroup
	if w.holdsIdleTime() {
		watches.Go(func() { w.repeat(ctx, min(w.tolerance()/8, writersInterval), w.followStreams) })
	}
	if w.readsTables() {
		watches.Go(func() { w.followOwn(ctx) })
	}
	for i := range w.Lookups {
		if w.Version.Has(planversion.WaitingLookups) {
			watches.Go(func() { w.followTable(ctx, i) })
		}
	}
	return func() {
		cancel()
		watches.Wait()
	}
}

// repeat calls look until the context ends. A client connects only when it has a request, so a query without writers opens no connection.
func (w *writers) repeat(ctx context.Context, interval time.Duration, look func(context.Context, *upstream.Tracker)) {
	for pauses := backoff.New(interval, interval); ctx.Err() == nil; _ = pauses.Wait(ctx) {
		_ = withCluster(w.host, func(cluster *tables.Cluster) error {
			for tracker := (&upstream.Tracker{Cluster: cluster}); ctx.Err() == nil; _ = pauses.Wait(ctx) {
				look(ctx, tracker)
			}
			return nil
		})
	}
}

func (w *writers) holdsIdleTime() bool {
	closesWindows := w.WaitsForTime() && !w.FollowsClock() && w.Settings.IdleTimeout > 0
	return (closesWindows || slices.ContainsFunc(w.Operators, (*continuous.Operator).ExpiresRows)) && !w.Settings.IgnoresUpstream
}

func (w *writers) tolerance() time.Duration { return max(w.Settings.IdleTimeout, leastTolerance) }

func (w *writers) followStreams(ctx context.Context, tracker *upstream.Tracker) {
	var topics []string
	for _, s := range w.Sources {
		if s.Table.Read != tables.CurrentRows {
			topics = append(topics, s.Table.Name)
		}
	}
	began := time.Now()
	areNone, err := w.await(ctx, tracker, topics, func(d upstream.Delay) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.delay, w.areNone = &d, false
	})
	if err == nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.caughtUpAt, w.delay, w.areNone = began, nil, areNone
	}
}

// mayIdle implements streamhook.Settings.
func (w *writers) mayIdle() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.holdsIdleTime() || w.areNone || time.Since(w.caughtUpAt) <= w.tolerance()
}

// havePassed reports whether the streams have the results for all that was written before a moment.
func (w *writers) havePassed(moment time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.holdsIdleTime() || w.caughtUpAt.After(moment)
}

func (r *report) addWriters() {
	w := r.writers
	if w.mayIdle() || !w.WaitsForTime() {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if d := w.delay; d != nil {
		r.note("event time does not advance with the clock, because %s; %s; to close windows all the same, %s", d, d.Remedy(), ignoreWriters)
	}
}
