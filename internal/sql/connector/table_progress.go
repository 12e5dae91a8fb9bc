package connector

// A lookup cannot tell from a table's topic whether a row is still to come. So it asks for a round, which takes the present moment, and
// follows it along the table's path: the sources of change events, then the queries, and then the lookup's own repartition. After that,
// each task has all rows that existed at that moment. A round waits for as long as a writer is paused or behind.
//
// Rounds run only on demand, so a lookup whose keys all hit costs no request.

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/upstream"
)

const (
	// demandInterval is the time between two looks at whether the round that a task needs is due.
	demandInterval = 20 * time.Millisecond
	// roundsPerWait limits the rounds of a lookup that misses all the time.
	roundsPerWait = 30
)

// tableProgress is what the tasks of a lookup know of its table. Times are the cluster's, in milliseconds. It is safe for concurrent use.
type tableProgress struct {
	completeAt atomic.Int64 // the moment of the last round
	wanted     atomic.Int64 // the earliest later moment that a task has asked for, or 0
	delay      atomic.Pointer[upstream.Delay]
	parked     atomic.Int64
	wake       atomic.Pointer[context.CancelFunc] // ends awaitDemand
}

// ask reports whether the table is complete up to a moment. The caller repeats it until then.
func (t *tableProgress) ask(moment int64) bool {
	if t.completeAt.Load() >= moment {
		return true
	}
	if wanted := t.wanted.Load(); wanted == 0 || moment < wanted {
		t.wanted.CompareAndSwap(wanted, moment)
		if wake := t.wake.Load(); wake != nil {
			(*wake)()
		}
	}
	return false
}

// awaitDemand waits until a task has asked for a round.
func (t *tableProgress) awaitDemand(ctx context.Context) {
	ctx, wake := context.WithCancel(ctx)
	defer wake()
	t.wake.Store(&wake)
	if t.wanted.Load() == 0 {
		<-ctx.Done()
	}
}

// advance runs a round for the present moment, if a task has asked for one, and the last was some milliseconds ago.
func (t *tableProgress) advance(moment, pause int64, round func() error) {
	if wanted := t.wanted.Load(); wanted == 0 || moment < wanted || moment < t.completeAt.Load()+pause {
		return
	}
	if err := round(); err == nil {
		t.completeAt.Store(moment)
		t.wanted.Store(0)
	}
	t.delay.Store(nil)
}

// newGate returns the argument of streamhook.Task.AwaitTables.
func (t *tableProgress) newGate(now func() time.Time) func() (isComplete func() bool) {
	return func() func() bool {
		moment := now().UnixMilli() + 1
		return func() bool { return t.ask(moment) }
	}
}

// followTable runs the rounds of a lookup until the context ends.
func (w *writers) followTable(ctx context.Context, i int) {
	t, pause := &w.tables[i], w.missWait.Milliseconds()/roundsPerWait
	if w.Lookups[i].IsTemporal() {
		pause = 0
	}
	w.repeat(ctx, demandInterval, func(ctx context.Context, tracker *upstream.Tracker) {
		t.awaitDemand(ctx)
		moment := w.now().UnixMilli()
		t.advance(moment, pause, func() error { return w.round(ctx, tracker, i, moment) })
	})
}

func (w *writers) round(ctx context.Context, tracker *upstream.Tracker, i int, moment int64) error {
	l, t := w.Lookups[i], &w.tables[i]
	table, onDelay := l.Source.Table.Name, func(d upstream.Delay) { t.delay.Store(&d) }
	hasWriters := false
	if !w.Settings.IgnoresUpstream {
		hasSources, err := upstream.AwaitSources(ctx, w.host, table, moment, onDelay)
		if err != nil {
			return err
		}
		lacksQueries, err := w.await(ctx, tracker, []string{table}, onDelay)
		if err != nil {
			return err
		}
		hasWriters = hasSources || !lacksQueries
	}
	t.delay.Store(nil)
	if l.IsTemporal() && !hasWriters { // the library has the records wait for what the topic had before them
		return nil
	}
	repartition := w.application + "-" + continuous.LookupStep(i) + "-table-repartition"
	if l.IsTemporal() {
		repartition = w.application + "-" + continuous.LookupStep(i) + versionsSuffix + "-repartition"
	}
	tracker.OnDelay = func(upstream.Delay) error { return nil }
	return tracker.AwaitPath(ctx, w.own(), table, repartition)
}

// awaitsWriters reports whether a lookup waits for a source or another query.
func (q *query) awaitsWriters() bool {
	return slices.ContainsFunc(q.Lookups, func(l *continuous.Lookup) bool {
		return q.tables[slices.Index(q.Lookups, l)].delay.Load() != nil
	})
}

// addTableWaits says which records wait for the rows of a table.
func (r *report) addTableWaits() {
	for i, l := range r.Plan.Lookups {
		parked, delay, table := r.tables[i].parked.Load(), r.tables[i].delay.Load(), l.Source.Table.Name
		r.Waiting += parked
		switch {
		case parked > 0 && delay != nil && delay.IsLasting():
			r.note("%d of the records wait for their rows of %s, because %s; %s", parked, table, delay, delay.Remedy())
		case parked > 0:
			r.note("%d of the records wait for their rows of %s, for up to %v", parked, table, r.missWait)
		case delay != nil && delay.IsLasting():
			r.note("the records wait for the versions of %s, because %s; %s", table, delay, delay.Remedy())
		}
	}
}
