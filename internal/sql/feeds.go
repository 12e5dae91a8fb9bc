package sql

// A dashboard reads a view many times a second, and must not wait for the view's query. A busy query always has a lag, so one look does not
// show whether it keeps up. A watch therefore follows it in the background, until it has passed the ends of one moment, and the statements
// in between are told how long that is taking.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/upstream"
)

const (
	listTime      = 500 * time.Millisecond // for which the list of queries is kept
	watchInterval = time.Second            // the least time between the starts of two watches of a topic
	watchTime     = time.Minute            // for which a watch goes on after the last statement
	firstLookTime = time.Second            // that a statement waits for the first watch of a query
	farBehind     = 100_000                // offsets; a query that keeps up has fewer left
)

// Feed is how the queries that write a topic are doing, directly or through other topics.
type Feed struct {
	Failure  string // empty unless the topic must not be read
	Warnings []string
	Configs  []map[string]string // of those that write the topic itself

	// These are set by whoever knows the topic and its reader.
	IsDenied      bool
	CleanupPolicy string
}

// Feeds watches queries with a node's own permissions. It does nothing until it is asked, and is safe for concurrent use.
type Feeds struct {
	Lifetime context.Context
	// Connect is as in Queries.
	Connect func(ctx context.Context, method, path string, body, into any) error
	Cluster func() (*tables.Cluster, error)
	// Changes counts those of the connectors' configurations.
	Changes func() int64

	listing  sync.Mutex // guards the next five, and is held while the workers are asked
	listedAt time.Time
	changes  int64
	stored   map[string]storedQuery
	queries  []host.StoredQuery
	listErr  error

	mu      sync.Mutex
	watches map[string]*watch // by topic
	// caughtUp has the applications that a watch has seen catch up since they last started. Another may be in its first read.
	caughtUp map[string]bool
}

// watch is one wait for a topic's writers. Feeds.mu guards the fields that change.
type watch struct {
	began, askedAt time.Time
	delay          *upstream.Delay // nil before the first look, and once they have caught up
	hasEnded       bool
	ended          chan struct{}
}

// Of returns a topic's feed. With waits, it first waits until the queries have caught up. Its texts name them only with showsNames.
func (f *Feeds) Of(ctx context.Context, topic string, waits, showsNames bool) (feed Feed, _ error) {
	stored, queries, err := f.list()
	for waits && err != nil && ctx.Err() == nil {
		time.Sleep(listTime)
		stored, queries, err = f.list()
	}
	if err != nil {
		feed.Warnings = []string{"the results may be incomplete if a query writes " + topic +
			", because the workers have not said how their queries are"}
	}
	writers := upstream.Writers(queries, []string{topic})
	describe := func(d upstream.Delay) string {
		if showsNames {
			return fmt.Sprintf("%s; in gregor sql, %s", d, d.Remedy())
		}
		d.Name, d.Err = "of another user", nil
		return d.String()
	}
	for _, w := range writers {
		if slices.Contains(w.Outputs, topic) {
			feed.Configs = append(feed.Configs, host.ServingGeneration(stored[w.Name].Info.Config))
		}
	}
	delay, err := f.delayOf(ctx, topic, writers, waits)
	switch {
	case delay == nil:
	case delay.State == host.QueryFailed || waits:
		feed.Failure = fmt.Sprintf("%s is out of date, because %s", topic, describe(*delay))
	default:
		feed.Warnings = append(feed.Warnings, fmt.Sprintf("%s may be incomplete, because %s", topic, describe(*delay)))
	}
	return feed, err
}

// list returns the last list that it has had, together with an error.
func (f *Feeds) list() (map[string]storedQuery, []host.StoredQuery, error) {
	f.listing.Lock()
	defer f.listing.Unlock()
	if changes := f.Changes(); changes != f.changes || time.Since(f.listedAt) >= listTime {
		f.changes = changes
		f.refresh()
	}
	return f.stored, f.queries, f.listErr
}

func (f *Feeds) refresh() {
	ctx, cancel := context.WithTimeout(f.Lifetime, writersWait)
	defer cancel()
	var all map[string]storedQuery
	if f.listErr = f.Connect(ctx, http.MethodGet, listPath, nil, &all); f.listErr == nil {
		f.stored, f.queries = all, queriesIn(all)
	}
	f.listedAt = time.Now()
	running := map[string]bool{}
	for _, q := range f.queries {
		running[q.Application] = q.State == ""
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.caughtUp, func(application string, _ bool) bool { return !running[application] })
}

// stoppedAmong returns nil if all writers run. A failed one comes first.
func stoppedAmong(writers []upstream.Writer) (stopped *upstream.Delay) {
	for _, w := range writers {
		if w.State == host.QueryFailed || w.State != "" && stopped == nil {
			stopped = &upstream.Delay{Writer: w}
		}
	}
	return stopped
}

// delayOf returns nil if the writers keep up.
func (f *Feeds) delayOf(ctx context.Context, topic string, writers []upstream.Writer, waits bool) (*upstream.Delay, error) {
	if stopped := stoppedAmong(writers); stopped != nil || len(writers) == 0 {
		return stopped, nil
	}
	cluster, err := f.Cluster()
	if err != nil {
		return nil, err
	}
	if waits {
		return f.await(ctx, cluster, topic, writers)
	}
	w, isProven := f.watchOf(cluster, topic, writers)
	if !isProven {
		select {
		case <-w.ended:
		case <-time.After(firstLookTime - time.Since(w.began)):
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	switch d := w.delay; {
	case !f.haveCaughtUp(writers):
		return cmp.Or(d, &upstream.Delay{Writer: writers[0], Err: context.DeadlineExceeded}), nil
	case d != nil && (d.IsLasting() || d.Offsets >= farBehind):
		return d, nil
	}
	return nil, nil
}

// haveCaughtUp requires f.mu.
func (f *Feeds) haveCaughtUp(writers []upstream.Writer) bool {
	return !slices.ContainsFunc(writers, func(w upstream.Writer) bool { return !f.caughtUp[w.Application] })
}

var errStopped = errors.New("a query has stopped")

// await returns a delay if a writer stops meanwhile.
func (f *Feeds) await(ctx context.Context, cluster *tables.Cluster, topic string, writers []upstream.Writer) (stopped *upstream.Delay, _ error) {
	tracker := upstream.Tracker{Cluster: cluster, SkipsParked: true, OnDelay: func(d upstream.Delay) error {
		_, queries, _ := f.list() // without the workers, the wait goes on
		present := upstream.Writers(queries, []string{topic})
		if !slices.ContainsFunc(present, func(w upstream.Writer) bool { return w.Application == d.Application }) {
			return fmt.Errorf("a query that feeds %s was dropped or replaced while the statement waited for it; run the statement again", topic)
		}
		if stopped = stoppedAmong(present); stopped != nil {
			return errStopped
		}
		return nil
	}}
	if err := tracker.Await(ctx, writers); stopped == nil {
		return nil, err
	}
	return stopped, nil
}

// watchOf starts a watch if the last one has ended. isProven means that the writers have caught up before.
func (f *Feeds) watchOf(cluster *tables.Cluster, topic string, writers []upstream.Writer) (w *watch, isProven bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.watches == nil {
		f.watches, f.caughtUp = map[string]*watch{}, map[string]bool{}
	}
	now, isProven := time.Now(), f.haveCaughtUp(writers)
	maps.DeleteFunc(f.watches, func(_ string, w *watch) bool { return w.hasEnded && now.Sub(w.began) >= watchInterval })
	if w = f.watches[topic]; w == nil || w.hasEnded && !isProven {
		w = &watch{began: now, ended: make(chan struct{})}
		f.watches[topic] = w
		go f.follow(w, cluster, writers)
	}
	w.askedAt = now
	return w, isProven
}

func (f *Feeds) follow(w *watch, cluster *tables.Cluster, writers []upstream.Writer) {
	defer close(w.ended)
	tracker := upstream.Tracker{Cluster: cluster, SkipsParked: true, OnDelay: func(d upstream.Delay) error {
		_, queries, _ := f.list()
		isPresent := slices.ContainsFunc(queries, func(q host.StoredQuery) bool { return q.Application == d.Application })
		f.mu.Lock()
		defer f.mu.Unlock()
		if d.Waited = time.Since(w.began); !isPresent || time.Since(w.askedAt) > watchTime {
			return errStopped
		}
		w.delay = &d
		return nil
	}}
	err := host.Guard(func() error { return tracker.Await(f.Lifetime, writers) })
	f.mu.Lock()
	defer f.mu.Unlock()
	w.delay, w.hasEnded = nil, true
	for _, writer := range writers {
		f.caughtUp[writer.Application] = err == nil
	}
}
