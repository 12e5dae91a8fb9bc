package connector

// This file connects package groups to the streams library.

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/groups"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

// groupOf returns the segment that has the results of a group.
func (q *query) groupOf(g *continuous.Group) *segment {
	if g.Window.IsSession() {
		return q.sessionsOf(g)
	}
	partitions := q.partitions
	if g.IsInPlace {
		partitions = 1
	}
	routes := routesTo(partitions)
	sent := q.collect(g.Input(), true, func(f *flow, exit string) (take, error) { return f.combine(g, exit, routes), nil })
	received := sent[0]
	if !g.IsInPlace {
		received = q.repartition(sent, g.Step, g.Step)
	}
	store := q.storeOfBytes(g.Step)
	s := newSegment(q, received, g.Step+"-table", func(s *segment, f *flow) (func(record) error, error) {
		return startTable(s, f, g, store.Open(f.c.ProcessorContext), len(sent))
	}, streams.WithStores(store))
	s.operator = streamhook.Operator{Buffers: (!g.Closes || g.Corrects) && !g.EmitsEachRow,
		HasClock: g.Window != nil || g.TTL > 0, Grace: g.Lateness}
	if g.Closes {
		s.operator.Window = g.Window.Size
	}
	return s
}

func (f *flow) combine(g *continuous.Group, exit string, routes [][]byte) take {
	times := f.newRowTimes(g.ReadsTopics)
	sender := groups.NewSender(g, f.routeTo(exit, routes, times), f.Settings.DeadLetterTopic != "" || g.EmitsEachRow)
	sender.Buffer = f.task.Buffer(sender.Flush)
	return func() error {
		from := times.take()
		return sender.Add(f.env, f.time, &from)
	}
}

// tableOutput passes on the results of a group in one task.
type tableOutput struct {
	*flow
	group *continuous.Group
	next  take
}

func startTable(s *segment, f *flow, g *continuous.Group, store blocks.Store, inputs int) (func(record) error, error) {
	out := &tableOutput{flow: f, group: g}
	table, err := groups.NewTable(g, groups.TableConfig{Limits: f.limits, Store: store, Output: out, Retention: f.keptFor,
		TakesLate: f.FollowsClock() && g.OwnsWindow})
	if err != nil {
		return nil, err
	}
	table.Buffer = f.task.Buffer(func() error { return retriable(table.Flush()) })
	if table.Expiry, table.Observe = f.newExpiry(g.Step, store, g.TTL); table.Expiry != nil {
		table.Expiry.HasParts = slices.ContainsFunc(g.Aggregates, (*expr.Expr).IsDistinct)
		f.task.OnTurn(func(isOver func() bool) error { return retriable(table.Work(isOver)) })
	}
	if g.Closes {
		f.closedUntil = table.Time
	}
	if g.Window != nil {
		advance := func(watermark int64) error { return retriable(table.Advance(watermark)) }
		table.Observe = f.task.Clock(streamhook.Clock{Name: g.Step, Advance: advance, EarliestHeld: table.EarliestHeld})
		if g.ReadsTopics && !g.Corrects {
			table.Observe = f.awaitInputs(inputs, table.Observe)
		}
		showWaiting := f.watchWaiting(g.Step)
		f.task.OnTurn(func(isOver func() bool) error {
			defer func() { showWaiting(table.Waiting()) }()
			return retriable(table.Work(isOver))
		})
	}
	if f.BeginsWithRow(g.Aggregate) {
		key, _ := g.AppendKey(nil, f.env) // it has no expressions
		f.beginTotals(key, func() error { return table.Begin(key) })
	}
	out.next, err = s.stages[0](f)
	return func(r record) error {
		return retriable(table.Receive(blockOf(r)))
	}, err
}

// beginTotals calls begin before the first record, if the task has the key of a total.
func (f *flow) beginTotals(key []byte, begin func() error) {
	isDue := f.c.TaskID().Partition == kafka.PartitionOf(key, f.partitions)
	f.task.OnTurn(func(func() bool) error {
		if !isDue {
			return nil
		}
		isDue = false
		return begin()
	})
}

// retriable lets a task start again, with the configuration that another one has already.
func retriable(err error) error {
	if errors.Is(err, groups.ErrNewerLayout) {
		return fmt.Errorf("%w: %w", serde.ErrUnavailable, err)
	}
	return err
}

// watchWaiting returns the function that tells the status of a task's earliest open window.
func (f *flow) watchWaiting(step string) func(end int64) {
	if waiting, _ := f.waitingStep(); step != waiting {
		return func(int64) {}
	}
	open := f.tally.windowsOf(f.c.TaskID())
	f.c.onClose = func() { f.tally.forgetWindows(f.c.TaskID()) }
	return open.waitFor
}

// waitingStep returns the first step with final results, and its window. The others wait for that.
func (q *query) waitingStep() (string, *plan.Window) {
	sorts := slices.ContainsFunc(q.Operators, func(o *continuous.Operator) bool { return o.Sorts() && o.ReadsTopics })
	if i := slices.IndexFunc(q.Groups, func(g *continuous.Group) bool { return g.Closes }); i >= 0 && !sorts {
		return q.Groups[i].Step, q.Groups[i].Window
	}
	if i := slices.IndexFunc(q.Operators, func(o *continuous.Operator) bool { return o.ReadsTopics }); i >= 0 {
		return q.Operators[i].Step, q.Operators[i].Window
	}
	return "", nil
}

// Emit implements groups.Output.
func (o *tableOutput) Emit(r *groups.Result) (isWritten bool) {
	o.begin(r.Time)
	clear(o.row.origin())
	if o.wasWritten = r.WasWritten; r.IsRetraction {
		o.weight = -1
	}
	err := o.group.SetRow(o.row, r.Key, r.Bounds, r.States)
	if err == nil {
		err = o.next()
	}
	if err != nil {
		o.Fail(err)
		return r.WasWritten
	}
	return !o.row.isGone()
}

// Fail implements groups.Output.
func (o *tableOutput) Fail(err error) { o.task.Fail(groupError{err}) }

// Late implements groups.Output.
func (o *tableOutput) Late(l *blocks.Late) {
	if l.IsPartly {
		o.tally.partlyLate.add(l.Rows, o.group.Step)
		return
	}
	o.reportLate(l)
}
