package connector

// This file connects package sequences to the streams library, and lets the state of any step expire.

import (
	"time"

	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/sequences"
	"github.com/gregorhq/gregor/internal/sql/tree"
)

func (f *flow) sendInOrder(o *continuous.Operator, exit string, routes [][]byte) take {
	times := f.newRowTimes(o.ReadsTopics || !o.Sorts())
	sender := sequences.NewSender(o, f.routeTo(exit, routes, times))
	sender.Buffer = f.task.Buffer(sender.Flush)
	return func() error {
		from := times.take()
		return sender.Add(f.env, f.time, &from)
	}
}

func startSequence(s *segment, f *flow, o *continuous.Operator, store blocks.Store, inputs int) (func(record) error, error) {
	out := &operatorOutput{flow: f, operator: o, setQueue: f.task.Queue()}
	config := sequences.TaskConfig{Limits: f.limits, Store: store, Env: f.env, Output: out, SearchBytes: continuous.SearchBytes(f.partitions)}
	task, err := sequences.NewTask(o, config)
	if err != nil {
		return nil, err
	}
	task.Buffer = f.task.Buffer(task.Flush)
	earliestHeld := task.Time
	if m, isMatch := o.Node.(*tree.Match); isMatch {
		earliestHeld = func() int64 { return max(task.Time()-m.Within.Milliseconds(), 0) }
	}
	if o.Sorts() {
		f.closedUntil = func() int64 {
			if f.idleTimeout() == 0 {
				return earliestHeld()
			}
			return max(earliestHeld()-(task.Time()-task.CoarseTime()), 0)
		}
	}
	if o.Sorts() || o.TTL > 0 {
		task.Observe = f.task.Clock(streamhook.Clock{Name: o.Step, Advance: task.Advance, EarliestHeld: earliestHeld})
	}
	if o.ReadsTopics {
		task.Observe = f.awaitInputs(inputs, task.Observe)
	}
	showWaiting := f.watchWaiting(o.Step)
	f.task.OnTurn(func(isOver func() bool) error {
		err := task.Work(isOver)
		showWaiting(task.Waiting())
		return err
	})
	out.next, err = s.stages[0](f)
	return func(r record) error { return task.Receive(blockOf(r)) }, err
}

// FailAt implements sequences.Output.
func (f *flow) FailAt(from blocks.Place, err error) {
	f.task.Fail(&rowError{error: err, origin: rowOfPlace(from), rows: 1})
}

// Expired implements sequences.Output.
func (f *flow) Expired() { f.tally.expired.Add(1) }

// newExpiry returns nil for state that stays. Otherwise, it also returns the function that shows it a time.
func (f *flow) newExpiry(step string, store blocks.Store, ttl time.Duration) (_ *blocks.Expiry, observe func(ms int64)) {
	if ttl == 0 {
		return nil, nil
	}
	e := blocks.NewExpiry(store, f.limits, ttl)
	e.Count = f.Expired
	return e, f.task.Clock(streamhook.Clock{Name: step, Advance: e.Advance})
}
