package sequences

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Output takes what a Task finds.
type Output interface {
	// Emit takes the row of the environment.
	Emit(weight, ms int64)
	// Fail takes the error of one result.
	Fail(err error)
	// FailAt takes an error that a record has caused.
	FailAt(from blocks.Place, err error)
	Late(l *blocks.Late)
	// Queued is told how often the task has caught up with its watermark, and how often it has fallen behind that.
	Queued(done, queued int64)
	// Expired is told of each key whose time to live has ended.
	Expired()
}

// TaskConfig is what a Task needs.
type TaskConfig struct {
	blocks.Limits
	Store blocks.Store
	Env   *expr.Env
	// SearchBytes limits what a pattern keeps in memory between two steps.
	SearchBytes int
	Output
}

// Task runs an operator for one partition. It is not safe for concurrent use.
type Task struct {
	TaskConfig
	// These must be set before the first block. Observe shows the task a time, and may call Advance. It is nil if the task needs no time.
	Buffer  blocks.Buffer
	Observe func(ms int64)

	plan         *continuous.Operator
	operator     operator
	hasRanges    bool
	ttl          int64
	rows, alarms *blocks.Agenda
	bytes        int // of the rows that are not stored yet
	watermark    int64
	now          int64 // all earlier rows have had their turn, and no more will come
	leader       blocks.Progress
	progress
	saved progress

	// These have the keys of the current step.
	keys   map[string]*key
	loaded []*key
	value  []byte
}

// progress counts how often a task has caught up with its watermark, and how often it has fallen behind.
type progress struct{ done, queued int64 }

var progressKey = []byte{progressSpace}

// NewTask takes a store that has been restored.
func NewTask(o *continuous.Operator, c TaskConfig) (*Task, error) {
	t := &Task{TaskConfig: c, plan: o, ttl: o.TTL.Milliseconds()}
	t.rows, t.alarms = blocks.NewAgenda(c.Store, rowSpace, c.Limits), blocks.NewAgenda(c.Store, alarmSpace, c.Limits)
	switch n := o.Node.(type) {
	case *tree.Over:
		t.operator, t.hasRanges = newOver(t, n), slices.ContainsFunc(n.Functions, func(f *plan.Function) bool { return f.IsRange })
	case *tree.Match:
		t.operator = newMatch(t, n)
	case *tree.Rank:
		t.operator = &deduplication{t, n}
	}
	saved, exists := c.Store.Get(progressKey)
	r := blocks.Reader{Rest: saved}
	if exists {
		t.progress = progress{r.Number(), r.Number()}
	}
	t.saved = t.progress
	return t, readError(&r)
}

// Receive takes a block, and keeps it until the next Flush.
func (t *Task) Receive(block []byte) error {
	r := blocks.Reader{Rest: block}
	header, unsaved := r.Header(), 0
	for len(r.Rest) > 0 {
		item := blocks.Item{Time: r.Number(), Order: r.Text()}
		phaseAt := int(r.Number())
		item.Data = r.Text()
		from := r.Place()
		var err error
		switch {
		case r.HasFailed || phaseAt < 0 || t.hasRanges && phaseAt >= len(item.Order):
			err = value.ErrCorrupt
		case !t.plan.Sorts():
			err = t.giveTurn(item)
		case item.Time < t.watermark:
			err = t.leaveOut(item, from)
		default:
			unsaved, err = t.hold(item, phaseAt)
		}
		if err != nil {
			return err
		}
	}
	if err := t.endStep(); err != nil {
		return err
	}
	if unsaved > 0 {
		t.bytes += len(block)
		if isFull := t.Buffer.Hold(blocks.Never, len(block)) && t.bytes > blocks.LeastBatchBytes; isFull || unsaved >= t.Entries {
			t.storeRows()
		}
	}
	if at := header.Sender; t.Observe != nil && header.Flags&blocks.IsLast != 0 && at.Time >= 0 {
		if at.Time > t.leader.Time {
			t.leader = at
		}
		t.Observe(at.Time)
	}
	return readError(&r)
}

// leaveOut reports a late row, unless a deduplication would have dropped it anyway.
func (t *Task) leaveOut(item blocks.Item, from blocks.Place) error {
	if _, deduplicates := t.operator.(*deduplication); deduplicates {
		r, err := readRow(item.Time, item.Data)
		if err != nil {
			return err
		}
		k, err := t.load(r.key)
		if age := item.Time - k.changedAt; err != nil || !k.isEmpty() && age >= 0 && (t.ttl == 0 || age < t.ttl) {
			return err
		}
	}
	t.Late(&blocks.Late{Rows: 1, Time: item.Time, From: from, Leader: t.leader})
	return nil
}

func (t *Task) hold(item blocks.Item, phaseAt int) (unsaved int, err error) {
	if t.hasRanges {
		r, err := readRow(item.Time, item.Data)
		if err != nil {
			return 0, err
		}
		b := append(make([]byte, 0, len(item.Order)+len(item.Data)-len(r.columns)), item.Order...)
		b[phaseAt] = entersRanges
		b = blocks.AppendText(append(blocks.AppendText(b, r.key), entersRanges), r.inputs)
		t.rows.Add(blocks.Item{Time: item.Time, Order: b[:len(item.Order)], Data: b[len(item.Order):]})
	}
	return t.rows.Add(item), nil
}

func (t *Task) storeRows() {
	t.rows.Flush()
	t.bytes = 0
	t.Buffer.Release()
}

// Flush must precede a commit.
func (t *Task) Flush() error {
	t.storeRows()
	t.alarms.Flush()
	if isBehind := t.rows.Next() < t.watermark || t.alarms.Next() <= t.now; !isBehind {
		t.done = t.queued
	} else if t.done == t.queued {
		t.queued++
	}
	if t.progress != t.saved {
		t.saved = t.progress
		t.Store.Put(progressKey, binary.AppendVarint(binary.AppendVarint(nil, t.done), t.queued))
		t.Queued(t.done, t.queued)
	}
	return nil
}

// Advance takes the watermark. The work for it waits for the task's next turn.
func (t *Task) Advance(watermark int64) error {
	t.watermark = max(t.watermark, watermark)
	t.moveOn()
	return nil
}

func (t *Task) moveOn() { t.now = max(t.now, min(t.rows.Next(), t.watermark)) }

// Time returns a time before which no later row has its turn.
func (t *Task) Time() int64 { return t.now }

// CoarseTime is like Time, but moves in ever longer steps while the clock drives it. The next step then gets no block with each commit.
func (t *Task) CoarseTime() int64 {
	const parts, longestStep = 8, 8192
	known := max(t.leader.Time-t.plan.Lateness.Milliseconds(), 0)
	ahead := t.now - known
	if ahead <= parts {
		return t.now
	}
	step := min(int64(1)<<bits.Len64(uint64(ahead/parts/2)), longestStep)
	return t.now - ahead%step
}

// Waiting returns the watermark that the next result may wait for, or 0.
func (t *Task) Waiting() int64 {
	next := t.rows.Next()
	if next != blocks.Never {
		return next + 1
	}
	if m, isMatch := t.operator.(*match); isMatch && t.alarms.Next() != blocks.Never && (t.ttl == 0 || m.lookback == 0) {
		return t.alarms.Next()
	}
	return 0
}

// Work gives the rows before the watermark their turn, and rings the alarms, until it is told to stop.
func (t *Task) Work(isOver func() bool) error {
	for (t.rows.Next() < t.watermark || t.alarms.Next() <= t.now) && !isOver() {
		if err := t.step(); err != nil {
			return err
		}
	}
	return nil
}

// step takes no rows while alarms are due, so that no key piles up rows that its pattern has yet to see.
func (t *Task) step() error {
	if t.alarms.Next() > t.now {
		due, err := t.rows.Take(t.watermark)
		for i := 0; i < len(due) && err == nil; i++ {
			err = t.giveTurn(due[i])
		}
		if t.moveOn(); err != nil {
			return err
		}
	}
	for rung := 0; rung < t.Entries && t.alarms.Next() <= t.now; {
		due, err := t.alarms.Take(t.now + 1)
		slices.SortFunc(due, blocks.CompareData)
		for i := 0; i < len(due) && err == nil; i++ {
			err = t.ring(due[i])
		}
		if rung += len(due); err != nil {
			return err
		}
	}
	return t.endStep()
}

func (t *Task) giveTurn(item blocks.Item) error {
	r, err := readRow(item.Time, item.Data)
	if err != nil {
		return err
	}
	k, err := t.load(r.key)
	if err != nil {
		return err
	}
	t.expire(k, r.time)
	hasChanged, err := k.add(r)
	if hasChanged {
		k.changedAt, k.isDirty = max(k.changedAt, r.time, t.now), true // an old row that does not wait must not expire at once
	}
	return err
}

// emit passes on a row, whose further columns the environment has.
func (t *Task) emit(r row) (err error) {
	for _, slot := range t.plan.Sides[0].Slots {
		if t.Env.Row[slot], r.columns, err = value.Decode(r.columns); err != nil {
			return err
		}
	}
	t.Emit(1, r.time)
	return nil
}
