package sql

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/upstream"
)

// writersWait is how long a SELECT waits for the list of queries, and then for those that write its topics. A query that keeps up
// needs a small part of that.
const writersWait = 2 * time.Second

// startWait is how much longer it waits for a new query, whose group waits three seconds for more members.
const startWait = 4 * time.Second

// awaitWriters warns unless a SELECT will see the results for all that has been written before it. Without access to the workers,
// nothing shows that a topic belongs to a query.
func (s *Session) awaitWriters(ctx context.Context, q *plan.Query) {
	if s.queries == nil || len(q.AllSources()) == 0 || s.Script.Settings.IgnoresUpstream {
		return
	}
	var topics []string
	for _, source := range q.AllSources() {
		topics = append(topics, source.Table.Name)
	}
	writers := upstream.Writers(queriesIn(s.listBriefly(ctx)), topics)
	if s.areWorkersLate && s.hasQueries(ctx) {
		s.Options.Warn("the results may be incomplete if a query writes their topics, because the workers have not said in time how far their queries are")
	}
	warn := func(d upstream.Delay) {
		s.Options.Warn(fmt.Sprintf("%s may be incomplete, because %s; %s", d.Of, d, d.Remedy()))
	}
	var running []upstream.Writer
	for _, w := range writers {
		if w.IsRebuilding && s.Options.Note != nil {
			s.Options.Note(fmt.Sprintf("%s may still have the previous results of the query %s, which is being rebuilt", w.Of, w.Name))
		}
		if w.State == "" {
			running = append(running, w)
		} else {
			warn(upstream.Delay{Writer: w})
		}
	}
	if len(running) == 0 || q.Syntax.Emit != nil { // a live query sees their results when they come
		return
	}
	last := upstream.Delay{Writer: running[0], Err: context.DeadlineExceeded}
	limited, cancel := context.WithCancel(ctx)
	defer cancel()
	began, timeout := time.Now(), time.AfterFunc(writersWait, cancel)
	defer timeout.Stop()
	tracker := upstream.Tracker{Cluster: cmp.Or(s.queries.Observer, s.Cluster), SkipsParked: true, OnDelay: func(d upstream.Delay) error {
		if d.IsStarting && time.Since(began) < startWait {
			timeout.Reset(writersWait)
		}
		last = d
		return nil
	}}
	if err := tracker.Await(limited, running); err != nil && ctx.Err() == nil {
		warn(last)
	}
}

const listPath = "/connectors?expand=info&expand=status"

// listBriefly returns no connectors if the workers do not answer soon.
func (s *Session) listBriefly(ctx context.Context) (all map[string]storedQuery) {
	if s.lacksWorkers {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, writersWait)
	defer cancel()
	err := s.queries.Connect(limited, http.MethodGet, listPath, nil, &all)
	s.lacksWorkers = err != nil && ctx.Err() == nil && !s.IsPrompt
	s.areWorkersLate = err != nil && ctx.Err() == nil && limited.Err() != nil
	return all
}

// hasQueries reports whether the cluster shows an internal topic of any query.
func (s *Session) hasQueries(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, writersWait)
	defer cancel()
	topics, _ := cmp.Or(s.queries.Observer, s.Cluster).Admin().Topics(ctx) // without them, the SELECT fails too
	return slices.ContainsFunc(topics, func(t admin.Topic) bool {
		application, _ := wire.QueryApplicationOf(t.Name)
		return application != ""
	})
}

func queriesIn(all map[string]storedQuery) (queries []host.StoredQuery) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		state := all[name].state()
		if !slices.Contains([]string{"paused", "stopped", host.QueryFailed}, state) {
			state = ""
		}
		if all[name].Status.IsQuery {
			queries = append(queries, host.NewStoredQuery(name, all[name].Info.Config, state))
		}
	}
	return queries
}
