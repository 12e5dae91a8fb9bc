package connector

import (
	"iter"
	"time"

	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/streams"
)

// onlyGroup is the key of a grouping without columns.
var onlyGroup = []byte{0}

func (q *query) group(rows *stream) *stream {
	const name = continuous.GroupStep
	s := q.serdes[name]
	inputs := q.repartition(step(rows, name+"-key", q.groupInputs), name, name)
	if q.ClosesWindows {
		inputs = streams.ProcessValues(inputs, func() streams.Processor[[]byte, row, []byte, row] {
			return &processor[[]byte, row]{start: q.watchWindows}
		}, streams.WithName(name+"-watch"))
	}
	grouped := inputs.WithSerdes(s.keys, s.rows).GroupByKey()
	named, caches := streams.WithName(name+"-aggregate"), q.Output.IsUpdating
	if q.Window == nil {
		store := streams.NewKVStore(name, s.keys, s.groups)
		if caches {
			store = store.WithCaching()
		}
		groups := streams.Aggregate(grouped, q.newGroup, q.addToGroup, store, named).ToStream(streams.WithName(name + "-changes"))
		return step(groups, "select", selectGroups(q, func(key []byte) ([]byte, plan.Bounds) { return key, plan.Bounds{} }))
	}
	var windows *streams.Table[streams.Windowed[[]byte], *group]
	if q.Window.IsSession() {
		store, sessions := streams.NewSessionStore(name, s.keys, s.groups), grouped.WindowedBySession(streams.Sessions(q.Window.Size).WithGrace(q.Lateness))
		if q.ClosesWindows {
			sessions = sessions.EmitOnWindowClose()
		} else if caches {
			store = store.WithCaching()
		}
		windows = streams.AggregateBySession(sessions, q.newGroup, q.addToGroup, q.mergeGroups, store, named)
	} else {
		store, windowed := streams.NewWindowStore(name, s.keys, s.groups), grouped.WindowedBy(q.windows())
		if q.ClosesWindows {
			windowed = windowed.EmitOnWindowClose()
		} else if caches {
			store = store.WithCaching()
		}
		windows = streams.AggregateByWindow(windowed, q.newGroup, q.addToGroup, store, named)
	}
	return step(windows.ToStream(streams.WithName(name+"-changes")), "select", selectGroups(q, q.splitWindowed))
}

// groupInputs passes on only what the aggregates take.
func (q *query) groupInputs(c *stepContext) (func(record) error, error) {
	var spare spareRow
	var key []byte
	return func(r record) (err error) {
		env := q.env(c, r.Value)
		if holds, err := q.Late.Holds(env); !holds {
			return err
		}
		if key, _, err = plan.AppendKey(key[:0], q.GroupKeys, env); err != nil {
			return err
		} else if len(key) == 0 {
			key = append(key, onlyGroup...)
		}
		inputs := spare.derive(r.Value, len(q.Grouping.Aggregates))
		if _, err := q.Grouping.Inputs(inputs[:0], env); err != nil {
			return err
		}
		return forward(c, r, key, inputs)
	}, nil
}

func (q *query) newGroup() *group {
	return &group{states: make([]expr.State, len(q.Grouping.Aggregates))}
}

// addToGroup panics with an error, as the library expects.
func (q *query) addToGroup(key []byte, inputs row, g *group) *group {
	if _, err := q.Grouping.Add(g.states, inputs.values()); err != nil {
		panic(err)
	}
	g.hasPassed = g.hasPassed || !q.Output.IsUpdating || q.mayPass(key, g)
	return g
}

// mayPass is true unless HAVING certainly fails. It does not know the group's window.
func (q *query) mayPass(key []byte, g *group) bool {
	isBound := func(e *expr.Expr) bool {
		return e.Op == expr.Column && e.Slot < len(q.Grouping.Keys) && q.Window.IsBound(q.Grouping.Keys[e.Slot])
	}
	if q.Having == nil || q.Having.Has(isBound) {
		return true
	}
	values, err := q.groupRow(key, plan.Bounds{}, g)
	if err != nil {
		return true
	}
	holds, err := q.Having.Holds(&expr.Env{Row: values, Zone: q.Settings.Zone})
	return holds || err != nil
}

func (q *query) mergeGroups(_ []byte, g, other *group) *group {
	for i, a := range q.Grouping.Aggregates {
		if _, err := a.Merge(&g.states[i], &other.states[i]); err != nil {
			panic(err)
		}
	}
	g.hasPassed = g.hasPassed || other.hasPassed
	return g
}

func (q *query) windows() streams.Windows {
	if w := q.Window; w.Zone == time.UTC {
		return streams.Hopping(w.Size, w.Slide).WithGrace(q.Lateness)
	}
	return zonedWindows{q.Window, q.Lateness}
}

// zonedWindows follow the clocks of a zone.
type zonedWindows struct {
	window *plan.Window
	grace  time.Duration
}

func (z zonedWindows) WindowsFor(t time.Time) iter.Seq2[time.Time, time.Time] {
	return func(yield func(start, end time.Time) bool) {
		for _, bounds := range z.window.Append(nil, t.UnixMilli()) {
			if !yield(time.UnixMilli(bounds.Start), time.UnixMilli(bounds.End)) {
				return
			}
		}
	}
}

func (z zonedWindows) Size() time.Duration {
	const longestShift = 2 * time.Hour
	if z.window.FollowsClocks() {
		return z.window.Size + longestShift
	}
	return z.window.Size
}

func (z zonedWindows) GracePeriod() time.Duration { return z.grace }

// splitWindowed finds a window's end itself, since a store has only its start, and the library's sessions end with their last record.
func (q *query) splitWindowed(key streams.Windowed[[]byte]) ([]byte, plan.Bounds) {
	w, start := q.Window, key.Start.UnixMilli()
	switch {
	case w.IsSession():
		return key.Key, plan.Bounds{Start: start, End: key.End.Add(w.Size).UnixMilli()}
	case w.FollowsClocks():
		all := w.Append(nil, start)
		return key.Key, all[len(all)-1]
	}
	return key.Key, plan.Bounds{Start: start, End: start + w.Size.Milliseconds()}
}

// watchWindows notes the latest window of a task, so that its status can say what that waits for.
func (q *query) watchWindows(c *stepContext) (func(record) error, error) {
	open := q.tally.windowsOf(c.TaskID())
	c.onClose = func() { q.tally.forgetWindows(c.TaskID()) }
	var windows []plan.Bounds
	var latest int64
	return func(r record) error {
		if ms := r.Timestamp.UnixMilli(); ms > latest && q.Window.IsSession() {
			latest = ms
			open.begin(ms + q.Window.Size.Milliseconds())
		} else if ms > latest {
			latest, windows = ms, q.Window.Append(windows[:0], ms)
			open.begin(windows[len(windows)-1].End)
		}
		return c.Forward(r)
	}, nil
}
