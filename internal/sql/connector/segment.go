package connector

// A query's tree of operators is cut wherever rows go through a topic. Each piece is a segment: one processor, whose head makes rows from
// the records of a topic or from a step with state, and then takes each through filters and projections by plain calls, up to an exit.
// A union repeats what follows it for each branch, up to the next topic. So no task reads both an input and what was made from it,
// which time could not cross.

import (
	"strconv"
	"time"

	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
	"github.com/gregorhq/gregor/streams"
)

// segment is a processor of the topology.
type segment struct {
	name     string
	out      *stream
	operator streamhook.Operator
	stages   []stage // each gets all its rows
	exits    int

	sources []*plan.Source // of each stage, if it reads a topic
}

// take is called for a row, which is in its flow.
type take func() error

// stage returns what some operators do with a row in one task.
type stage func(f *flow) (take, error)

// consumer adds the operators that follow a node to a segment which has that node's rows.
type consumer func(s *segment) stage

// flow is a segment in one task, and its current row.
type flow struct {
	*query
	c    *stepContext
	task streamhook.Task
	env  *expr.Env
	row  row // all slots of the statement, and the origin

	time    int64
	weight  int64 // negative if the row is taken back
	headers []streams.Header
	reading *reading       // the record that the row has just been decoded from, or nil
	scanned *tables.Record // the last one that the segment has read; nil unless it reads a topic
	// wasWritten means that the output has a row of the group, and hasLeft that the current row has come to an exit.
	wasWritten, hasLeft bool
	// closedUntil returns a time before which no later row is. It is nil unless the rows are those of windows that close in this task.
	closedUntil func() int64
	// committedAt is the time of a change event's commit if the query keepsCommits, and otherwise NULL.
	committedAt value.Value

	turn, now time.Time // see clock
}

func newSegment[K, V any](q *query, in *streams.Stream[K, V], name string, head func(*segment, *flow) (func(streams.Record[K, V]) error, error),
	options ...streams.Option,
) *segment {
	s := &segment{name: name}
	s.out = step(in, name, func(c *stepContext) (func(streams.Record[K, V]) error, error) {
		f := &flow{query: q, c: c, task: streamhook.TaskOf(c.ProcessorContext), row: newRow(q.Slots)}
		f.env = q.env(c, f.row)
		return head(s, f)
	}, options...)
	q.segments = append(q.segments, s)
	return s
}

// exit returns a new way out of a segment, and the name to forward its records to.
func (s *segment) exit() (out *stream, name string) {
	s.exits++
	name = s.name + "-exit-" + strconv.Itoa(s.exits)
	return s.out.Filter(func([]byte, row) bool { return true }, streams.WithName(name)), name
}

// leave sends the current row, in another form, through an exit.
func (f *flow) leave(exit string, key []byte, r row) error {
	return f.leaveWith(exit, key, r, f.headers)
}

func (f *flow) leaveWith(exit string, key []byte, r row, headers []streams.Header) error {
	f.hasLeft = true
	return f.c.ForwardTo(exit, record{Key: key, Value: r, Timestamp: time.UnixMilli(f.time), Headers: headers})
}

// begin is called before a head sets the slots of a new row.
func (f *flow) begin(ms int64) {
	f.time, f.weight, f.hasLeft = ms, 1, false
	f.env.NextRow()
	if f.Clock != nil {
		f.row[f.Clock.Slot] = value.NewTime(value.TimestampLTZ, f.clock())
	}
}

// clock returns the cluster's time, which it reads once in each of the task's turns.
func (f *flow) clock() time.Time {
	if turn := f.c.WallClockTime(); !turn.Equal(f.turn) {
		f.turn, f.now = turn, f.query.now()
	}
	return f.now
}

// origin returns the row with all of its origin that later steps need.
func (f *flow) origin() row {
	if f.reading != nil {
		f.keepRecord(f.row, f.reading)
	}
	return f.row
}

// addOperators is feed without the counting of a node's rows.
func (q *query) addOperators(n tree.Node, next consumer) {
	before := func(input tree.Node, operator func(f *flow, next take) take) {
		q.feed(input, func(s *segment) stage {
			rest := next(s)
			return func(f *flow) (take, error) {
				after, err := rest(f)
				return operator(f, after), err
			}
		})
	}
	if o := q.OperatorOf(n); o != nil {
		q.operatorOf(o).add(next)
		return
	}
	switch n := n.(type) {
	case *tree.Scan:
		s := q.scanOf(n.Source)
		s.sources = append(s.sources, n.Source)
		s.add(next)
	case *tree.Filter:
		before(n.Input(), filter(n, tree.ChangesOf(n) == tree.Upserts))
	case *tree.Project:
		before(n.Input(), project(n))
	case *tree.Union:
		for i := range n.Inputs {
			q.feed(n.Branch(i), next)
		}
	case *tree.Window:
		if q.IsSliced(n) {
			q.feed(n.Input(), next)
		} else {
			before(n.Input(), inWindows(n.Window))
		}
	case *tree.Unnest:
		before(n.Input(), func(f *flow, next take) take { return func() error { return n.Each(f.env, next) } })
	case *tree.Join:
		q.joinOf(n, next).add(next)
	case *tree.Aggregate:
		q.groupOf(q.GroupOf(n)).add(next)
	}
}

func (s *segment) add(next consumer) { s.stages = append(s.stages, next(s)) }

// collect gives the rows of a node to an operator that leaves its segment, and returns the streams behind those exits.
func (q *query) collect(n tree.Node, buffers bool, operator func(f *flow, exit string) (take, error)) (all []*stream) {
	q.feed(n, exitTo(&all, buffers, operator))
	return all
}

// exitTo adds the stream behind each exit to a list.
func exitTo(all *[]*stream, buffers bool, operator func(f *flow, exit string) (take, error)) consumer {
	return func(s *segment) stage {
		out, exit := s.exit()
		*all, s.operator.Buffers = append(*all, out), s.operator.Buffers || buffers
		return func(f *flow) (take, error) { return operator(f, exit) }
	}
}

// filter marks the rows of a changing relation as gone instead of dropping them, since the output may have an earlier version.
func filter(n *tree.Filter, updates bool) func(*flow, take) take {
	return func(f *flow, next take) take {
		return func() error {
			if f.row.isGone() {
				return next()
			}
			holds, err := n.Condition.Holds(f.env)
			if err != nil || !holds && !updates {
				return err
			} else if !holds {
				f.row.setGone()
			}
			return next()
		}
	}
}

func project(n *tree.Project) func(*flow, take) take {
	return func(f *flow, next take) take {
		if len(n.Columns) == 0 {
			return next
		}
		return func() error {
			if !f.row.isGone() {
				if err := n.Compute(f.env); err != nil {
					return err
				}
			}
			return next()
		}
	}
}

// inWindows repeats a row for each of its windows.
func inWindows(w *plan.Window) func(*flow, take) take {
	return func(f *flow, next take) take {
		var windows []plan.Bounds
		return func() error {
			ms, err := plan.TimeOf(w.Time, f.env)
			if err != nil {
				return err
			}
			windows = w.Append(windows[:0], ms)
			for _, bounds := range windows {
				w.Set(f.row, bounds)
				f.env.NextRow()
				if err := f.env.Spend(expr.WorkPerRow); err != nil {
					return err
				}
				if err := next(); err != nil {
					return err
				}
			}
			return nil
		}
	}
}
