package order

import (
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A task with several inputs processes their records in the order of their timestamps (KIP-695). If one queue is empty,
// the broker may still have an earlier record for it. So after a fetch, the app asks for the end offsets, and the task
// goes on only while each empty input is at its end. Without an answer, the task waits: an outage must not change the
// result of a join.

// Operators is what processes the records of a task. Times are in milliseconds.
type Operators interface {
	// StreamTime returns the highest timestamp so far, and PartitionTime that of one input.
	StreamTime() int64
	PartitionTime(topic string) int64
	// PassedTime returns the stream time, limited to the last result of Task.Horizon.
	PassedTime() int64
	// HasClocks reports whether results can be due because time passes.
	HasClocks() bool
}

// Task orders the inputs of one task. A turn is Begin, then Next and Pop for each record, and End.
type Task struct {
	// EarliestHeld returns the lowest timestamp of the results that the operators hold back for a repartition topic.
	EarliestHeld func(topic string) int64
	// AwaitsClock is set while the operators need IdleUntil even without Settings.IdleTimeout.
	AwaitsClock bool
	// AwaitTables begins a wait for the rows that the writers of the tables have now. It may be nil. See tables.go.
	AwaitTables func() (isComplete func() bool)

	id        TaskID
	operators Operators
	trace     *Trace
	plan      *Plan
	inputs    []*Queue // in the order that breaks ties
	now       time.Time

	endsKnown   bool // the end offsets are newer than all waiting records
	endsAskedAt time.Time
	caughtUp    bool // the brokers have said since the last turn that there is no more input

	// See tables.go.
	tables, streams []*Queue // the inputs that load first, and all others
	tableWait       TableWait

	// See held.go.
	hasUpstream bool // it waits for other tasks
	isHeld      bool // an input has an upstream or a sorter
	looksUp     bool // an interleaved input is one side of a stream-table join
	sorting     sortPermit
	watermark   int64        // no record that the task has yet to process is earlier
	observed    *Observation // the latest, or nil
	peersTime   int64        // see holds.go
	lead        *lead
	waits       waits
}

// NewTask returns a task without inputs. The operators keep the trace up to date.
func NewTask(id TaskID, operators Operators, trace *Trace) *Task {
	return &Task{id: id, operators: operators, trace: trace}
}

// SetInputs is called before the task's first turn, and when its inputs change. It sets their ranks.
func (t *Task) SetInputs(plan *Plan, inputs []*Queue) {
	t.plan, t.inputs, t.endsKnown = plan, inputs, false
	t.waits.forget()
	for _, q := range inputs {
		q.source = cmp.Or(plan.byTopic[q.Topic], q.source, &Source{}) // the topic may just have been deleted
		t.followUpstream(q)
	}
	slices.SortFunc(inputs, func(x, y *Queue) int {
		asDeclared := cmp.Compare(slices.Index(plan.sources, x.source), slices.Index(plan.sources, y.source))
		return cmp.Or(cmp.Compare(x.source.tieRank(), y.source.tieRank()), asDeclared, cmp.Compare(x.Topic, y.Topic))
	})
	for i, q := range inputs {
		q.Rank = i
	}
	t.groupInputs()
	if t.lead == nil {
		t.lead = newLead(plan, t.id.Subtopology, t.trace)
	}
}

// Push adds fetched records to an input. It may keep and change the slice.
func (t *Task) Push(q *Queue, records []*kgo.Record) {
	added := q.push(records)
	t.endsKnown = t.endsKnown && added == 0
	t.countOvertaken(q, q.waiting[len(q.waiting)-added:])
}

// Move makes an input continue at an offset, after the records that are waiting.
func (t *Task) Move(q *Queue, offset int64) {
	q.moveTo(offset)
	t.endsKnown = false
	t.closeGate()
	t.forgetListings()
	t.waits.forget()
}

// Buffered returns the number of records that are fetched, but not processed.
func (t *Task) Buffered() (n int) {
	for _, q := range t.inputs {
		n += len(q.waiting)
		if s := q.sorter; s != nil {
			n += len(s.held) + len(s.batch)
		}
	}
	return n
}

// Begin begins a turn.
func (t *Task) Begin(now time.Time) {
	t.now = now
	t.waits.blocked = false
	t.waits.expire(now, t.plan.settings.MaxUpstreamWait)
}

// Next returns the input whose head is to be processed now, or nil.
func (t *Task) Next() *Queue {
	switch {
	case t.Buffered() == 0 || t.IsAhead():
		return nil
	case len(t.tables) > 0:
		return t.nextBehindGate()
	}
	return t.nextOf(t.inputs)
}

// nextOf returns the next of some inputs by time, or nil.
func (t *Task) nextOf(inputs []*Queue) *Queue {
	if t.isHeld {
		return t.nextHeldInput(inputs)
	}
	return t.nextInput(inputs)
}

// Pop removes the head of an input, which has been processed.
func (t *Task) Pop(q *Queue) {
	if t.hasUpstream {
		t.noteOvertaking(q)
	}
	q.pop()
	if t.lead.isStepFull() {
		t.lead.endStep(t.outputTime(), t.now)
	}
}

// End ends a turn. Only then is Queue.Next up to date.
func (t *Task) End() {
	t.caughtUp = false
	t.lead.expire(t.now, t.plan.settings.MaxUpstreamWait)
	for _, q := range t.inputs {
		if q.sorter != nil {
			q.settle()
		}
	}
	if t.hasUpstream {
		t.noteArrivals()
	}
}

// nextInput returns the input whose first record has the lowest timestamp (Java's PartitionGroup), or nil if the task has
// to wait.
func (t *Task) nextInput(inputs []*Queue) (first *Queue) {
	waits := false
	for _, q := range inputs {
		switch {
		case q.Head() == nil:
			waits = t.waitsFor(q) || waits
		case !q.isReady():
			waits = true
		case first == nil || q.headTime() < first.headTime():
			first = q
		}
	}
	if waits || first != nil && t.waitsForTransaction(first, inputs) {
		return nil
	}
	return first
}

// waitsFor reports whether the task has to wait for an empty input.
func (t *Task) waitsFor(q *Queue) bool {
	maxIdle := t.plan.settings.MaxTaskIdle
	if maxIdle < 0 {
		return false
	}
	if q.idleSince.IsZero() {
		q.idleSince = t.now
	}
	return !t.endsKnown || q.isBehind() || maxIdle > 0 && t.now.Sub(q.idleSince) < maxIdle
}

// waitsForTransaction reports whether an empty input may have an earlier record than the head of first behind an open transaction.
func (t *Task) waitsForTransaction(first *Queue, inputs []*Queue) bool {
	if t.plan.settings.MaxTaskIdle < 0 {
		return false
	}
	for _, q := range inputs {
		if q.Head() == nil && q.hidesRecordsBefore(first) {
			return true
		}
	}
	return false
}

// endsInterval is how often a task asks again, if it is waiting for records or watching for idle inputs.
const endsInterval = time.Second

func (t *Task) areEndsOld(now time.Time) bool { return now.Sub(t.endsAskedAt) >= endsInterval }

// NeedsEnds reports whether the app should call SetEnds before the next turn.
func (t *Task) NeedsEnds(now time.Time) bool {
	settings := &t.plan.settings
	if t.Buffered() == 0 {
		return (settings.IdleTimeout > 0 || t.AwaitsClock || t.plan.HasWaits()) && t.areEndsOld(now)
	}
	waitsForInputs := len(t.inputs) > 1 && settings.MaxTaskIdle >= 0 || len(t.tables) > 0
	return waitsForInputs && (!t.endsKnown || t.areEndsOld(now))
}

// Overdue returns the offsets of an input that should have arrived by now. See Queue.SetEmptyUntil.
func (t *Task) Overdue(q *Queue, now time.Time) (from, to int64) {
	if len(q.waiting) == 0 && q.isBehind() && t.areEndsOld(now) {
		return q.Fetched, q.listed
	}
	return 0, 0
}

// SetEnds takes the offsets up to which the inputs can be read, and their high watermarks. It reports whether all are there.
func (t *Task) SetEnds(ends, highWatermarks map[Partition]int64, now time.Time) bool {
	if t.areEndsOld(now) {
		t.endsAskedAt = now
	}
	t.noteHighWatermarks(highWatermarks, now)
	t.endsKnown = true
	for _, q := range t.inputs {
		end, known := ends[q.Partition]
		_, hasHighWatermark := highWatermarks[q.Partition]
		q.listed = end
		t.endsKnown = t.endsKnown && known && hasHighWatermark
	}
	t.caughtUp = t.endsKnown && !slices.ContainsFunc(t.inputs, (*Queue).isBehind)
	return t.endsKnown
}

// IdleUntil returns a time up to which no input has been written that the task has yet to get, or the zero time.
func (t *Task) IdleUntil() time.Time {
	if t.Buffered() > 0 || !t.hasUpstream && !t.caughtUp {
		return time.Time{}
	}
	until := t.now
	for _, q := range t.inputs {
		clearedAt := until
		switch {
		case q.upstream != nil:
			q.countFrontiers()
			clearedAt = q.upstream.clearedAt
		case q.hasHidden():
			clearedAt = q.passListing().at
		case t.isBehindObservation(q):
			return time.Time{}
		}
		if clearedAt.Before(until) {
			until = clearedAt
		}
	}
	if limit := t.plan.settings.MaxUpstreamWait; limit > 0 && t.caughtUp && t.now.Sub(until) > limit {
		return t.now.Add(-limit)
	}
	return until
}
