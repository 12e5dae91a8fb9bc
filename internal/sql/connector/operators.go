package connector

// This file connects package changes to the streams library.

import (
	"time"

	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/changes"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/streams"
)

// operatorOf returns the segment that has the results of an operator.
func (q *query) operatorOf(o *continuous.Operator) *segment {
	routes := routesTo(q.partitions)
	var sent []*stream
	for i, side := range o.Sides {
		sent = append(sent, q.collect(side.Input, true, func(f *flow, exit string) (take, error) { return f.sendChanges(o, i, exit, routes), nil })...)
	}
	store := q.storeOfBytes(o.Step)
	s := newSegment(q, q.repartition(sent, o.Step, o.Step), o.Step+"-apply", func(s *segment, f *flow) (func(record) error, error) {
		if o.Sequence != nil {
			return startSequence(s, f, o, store.Open(f.c.ProcessorContext), len(sent))
		}
		return startOperator(s, f, o, store.Open(f.c.ProcessorContext), len(sent))
	}, streams.WithStores(store))
	s.operator = streamhook.Operator{Buffers: true, HasClock: o.Window != nil || o.TTL > 0, Grace: o.Lateness}
	if o.Window != nil {
		s.operator.Window = time.Millisecond
	}
	if m, isMatch := o.Node.(*tree.Match); isMatch {
		s.operator.Window += m.Within
	}
	return s
}

func (f *flow) sendChanges(o *continuous.Operator, side int, exit string, routes [][]byte) take {
	if o.Sequence != nil {
		return f.sendInOrder(o, exit, routes)
	}
	times := f.newRowTimes(o.ReadsTopics)
	sender := changes.NewSender(o, side, f.routeTo(exit, routes, times))
	sender.Buffer = f.task.Buffer(sender.Flush)
	if scan, isTable := o.Node.(*tree.Scan); isTable {
		return f.sendVersions(scan.Source, sender, times)
	}
	return func() error {
		from := times.take()
		return sender.Add(f.env, f.weight, f.time, &from)
	}
}

// operatorOutput passes on the results of an operator in one task.
type operatorOutput struct {
	*flow
	operator *continuous.Operator
	next     take
	setQueue func(done, queued int64)
}

func startOperator(s *segment, f *flow, o *continuous.Operator, store blocks.Store, inputs int) (func(record) error, error) {
	out := &operatorOutput{flow: f, operator: o, setQueue: f.task.Queue()}
	task, err := changes.NewTask(o, changes.TaskConfig{Limits: f.limits, Store: store, Env: f.env, Output: out, Retention: f.keptFor,
		Arrivals: f.arrivals(), IsSpread: f.isSpread[o]})
	if err != nil {
		return nil, err
	}
	task.Buffer = f.task.Buffer(task.Flush)
	expiry, observe := f.newExpiry(o.Step, store, o.TTL)
	task.Expire(expiry)
	if task.Observe = observe; o.ExpiresRows() {
		task.Observe = f.awaitSides(inputs, observe)
	}
	if o.Window != nil {
		task.Observe = f.task.Clock(streamhook.Clock{Name: o.Step, Advance: task.Advance, EarliestHeld: task.EarliestHeld})
	}
	if o.ReadsTopics {
		task.Observe = f.awaitInputs(inputs, task.Observe)
	} else if o.Window != nil {
		f.closedUntil = task.Time
	}
	if a, isAggregate := o.Node.(*tree.Aggregate); isAggregate && f.BeginsWithRow(a) {
		f.beginTotals([]byte{}, task.Begin)
	}
	showWindow, showQueue := f.watchWaiting(o.Step), f.watchQueue()
	f.task.OnTurn(func(isOver func() bool) error {
		err := task.Work(isOver)
		if err == nil {
			err = task.EndWaits()
		}
		showWindow(task.OpenWindow())
		showQueue(task.Waiting())
		return err
	})
	out.next, err = s.stages[0](f)
	return func(r record) error { return task.Receive(blockOf(r)) }, err
}

// watchQueue returns the function that tells the status how many changes wait in a task.
func (f *flow) watchQueue() func(changes int64) {
	var shown int64
	show := func(changes int64) {
		f.tally.queued.Add(changes - shown)
		shown = changes
	}
	f.c.onClose = chain(f.c.onClose, func() { show(0) })
	return show
}

// Emit implements changes.Output.
func (o *operatorOutput) Emit(weight, ms int64) {
	o.begin(ms)
	o.weight = weight
	if err := o.next(); err != nil {
		o.Fail(err)
	}
}

// Fail implements changes.Output.
func (o *operatorOutput) Fail(err error) { o.task.Fail(groupError{err}) }

// Late implements changes.Output.
func (o *operatorOutput) Late(l *blocks.Late) { o.reportLate(l) }

// Queued implements changes.Output.
func (o *operatorOutput) Queued(done, queued int64) { o.setQueue(done, queued) }

// Tie implements changes.Output.
func (o *operatorOutput) Tie() { o.tally.ties.add(1, o.operator.Node.(*tree.Scan).Source.Table.Name) }
