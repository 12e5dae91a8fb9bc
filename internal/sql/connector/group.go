package connector

import (
	"cmp"

	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/value"
	"github.com/gregorhq/gregor/streams"
)

// wholeGroups keeps each group in one value, with the library's operators. Sessions need that, since they merge, and so does plan version 1.
type wholeGroups struct {
	*query
	*continuous.Group
}

// sessionsOf returns the segment that has the results of a grouping by sessions.
func (q *query) sessionsOf(group *continuous.Group) *segment {
	g := wholeGroups{q, group}
	keyed := q.collect(g.Input(), false, func(f *flow, exit string) (take, error) {
		var spare spareRow
		return func() error {
			key, inputs, err := g.inputsOf(f.env, f.origin(), &spare)
			if err != nil {
				return err
			}
			return f.leave(exit, key, inputs)
		}, nil
	})
	return newSegment(q, g.sessions(g.byKey(keyed)), g.Step+"-results", g.startSessions)
}

type windowedRecord = streams.Record[streams.Windowed[[]byte], *group]

// startSessions takes a nil group for a session that has been merged into another.
func (g wholeGroups) startSessions(s *segment, f *flow) (func(windowedRecord) error, error) {
	open := g.tally.windowsOf(f.c.TaskID())
	next, err := s.stages[0](f)
	return func(r windowedRecord) error {
		f.begin(r.Timestamp.UnixMilli())
		clear(f.row.origin())
		bounds := g.sessionBounds(r.Key)
		open.close(bounds.End)
		if f.wasWritten = r.Value == nil || r.Value.hasPassed; r.Value == nil {
			f.row.setGone()
		}
		err := g.SetRow(f.row, r.Key.Key, bounds, cmp.Or(r.Value, g.newGroup()).states)
		if err == nil {
			err = next()
		}
		if err != nil {
			return groupError{err}
		}
		return nil
	}, err
}

// sessionBounds adds the gap, since the library's sessions end with their last record.
func (g wholeGroups) sessionBounds(key streams.Windowed[[]byte]) plan.Bounds {
	return plan.Bounds{Start: key.Start.UnixMilli(), End: key.End.Add(g.Window.Size).UnixMilli()}
}

// inputsOf returns a row's key, and only what the aggregates take of it.
func (g wholeGroups) inputsOf(env *expr.Env, from row, spare *spareRow) (key []byte, inputs row, err error) {
	if key, err = g.AppendKey(nil, env); err == nil {
		inputs = spare.derive(from, len(g.Aggregates))
		_, err = g.Group.Grouping.Inputs(inputs[:0], env)
	}
	return key, inputs, err
}

func (g wholeGroups) byKey(keyed []*stream) *streams.GroupedStream[[]byte, row] {
	s, inputs := g.serdes[g.Step], g.repartition(keyed, g.Step, g.Step)
	if waiting, _ := g.waitingStep(); g.Step == waiting {
		inputs = streams.ProcessValues(inputs, func() streams.Processor[[]byte, row, []byte, row] {
			return &processor[[]byte, row]{start: g.watchWindows}
		}, streams.WithName(g.Step+"-watch"))
	}
	return inputs.WithSerdes(s.keys, s.rows).GroupByKey()
}

func (g wholeGroups) sessions(grouped *streams.GroupedStream[[]byte, row]) *streams.Stream[streams.Windowed[[]byte], *group] {
	s := g.serdes[g.Step]
	store := streams.NewSessionStore(g.Step, s.keys, s.groups)
	sessions := grouped.WindowedBySession(streams.Sessions(g.Window.Size).WithGrace(g.Lateness))
	if g.Closes {
		sessions = sessions.EmitOnWindowClose()
	} else if g.Output.IsUpdating {
		store = store.WithCaching()
	}
	table := streams.AggregateBySession(sessions, g.newGroup, g.addToGroup, g.mergeGroups, store, streams.WithName(g.Step+"-aggregate"))
	return table.ToStream(streams.WithName(g.Step + "-changes"))
}

func (g wholeGroups) newGroup() *group { return &group{states: make([]expr.State, len(g.Aggregates))} }

// addToGroup panics with an error, as the library expects.
func (g wholeGroups) addToGroup(key []byte, inputs row, to *group) *group {
	if _, err := g.Add(to.states, inputs.values()); err != nil {
		panic(err)
	}
	to.hasPassed = to.hasPassed || !g.Output.IsUpdating || g.mayPass(key, to)
	return to
}

// mayPass is true unless HAVING certainly fails. It does not know the group's window.
func (g wholeGroups) mayPass(key []byte, of *group) bool {
	having := g.Aggregate.Query.Having
	if having == nil || having.Has(func(e *expr.Expr) bool { return e.Op == expr.Column && g.IsBound(e.Slot) }) {
		return true
	}
	env := &expr.Env{Row: make([]value.Value, g.Slots), Zone: g.Settings.Zone}
	if err := g.SetRow(env.Row, key, plan.Bounds{}, of.states); err != nil {
		return true
	}
	holds, err := having.Holds(env)
	return holds || err != nil
}

func (g wholeGroups) mergeGroups(_ []byte, to, other *group) *group {
	for i, a := range g.Aggregates {
		if _, err := a.Merge(&to.states[i], &other.states[i]); err != nil {
			panic(err)
		}
	}
	to.hasPassed = to.hasPassed || other.hasPassed
	return to
}

// watchWindows notes the latest window of a task, so that its status can say what that waits for.
func (g wholeGroups) watchWindows(c *stepContext) (func(record) error, error) {
	open := g.tally.windowsOf(c.TaskID())
	c.onClose = func() { g.tally.forgetWindows(c.TaskID()) }
	var windows []plan.Bounds
	var latest int64
	return func(r record) error {
		if ms := r.Timestamp.UnixMilli(); ms > latest && g.Window.IsSession() {
			latest = ms
			open.begin(ms + g.Window.Size.Milliseconds())
		} else if ms > latest {
			latest, windows = ms, g.Window.Append(windows[:0], ms)
			open.begin(windows[len(windows)-1].End)
		}
		return c.Forward(r)
	}, nil
}
