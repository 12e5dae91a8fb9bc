package order

import (
	"math"
	"slices"
	"time"
)

// Whatever a task writes beyond the time of its readers costs them memory: open windows, or records that wait to be sorted.
// So a task that reads only external topics pauses when it is too far ahead. The slowest never does for long, because its
// readers' time catches up with its own. Tasks further down need no limit, because their input has one.
//
// All writers together may fill half of a sorter. An equal share of that for a writer's whole output would throttle a large
// application, whose records spread over many sorters. So the share applies to the sorter that gets the most.

const (
	// leadsPerSorter is the ratio of a sorter's size to the most that a task may write beyond the time of its readers.
	leadsPerSorter = 8
	// stepsPerLead is the number of parts in which readers confirm a full lead.
	stepsPerLead = 32
	maxLeadSteps = 256
	// leadPatience is how long a task pauses for readers whose time stands still. Then it writes another lead, so that one
	// task that is stuck does not stop all other results.
	leadPatience = 30 * time.Second
)

// lead measures how far a task is ahead. It is nil for a task that never pauses.
type lead struct {
	trace   *Trace
	limit   int64
	writers int64 // that share a sorter

	// These count all bytes so far: confirmed <= observable <= published <= written.
	written    int64 // in the steps that have ended
	published  int64 // the brokers have them
	observable int64 // the brokers had them when the last observation began
	confirmed  int64 // the readers' time has reached them
	steps      []leadStep

	readersTime int64
	movedAt     time.Time // when that time last moved, or the task last wrote
	fittedAt    time.Time // when a turn last ended within the limit
	overdue     bool      // that is longer ago than Settings.MaxUpstreamWait
}

// leadStep is a task's time when it had written some bytes.
type leadStep struct{ written, time int64 }

func (p *Plan) maxLead() int64 { return int64(p.settings.sorterBytes / leadsPerSorter) }

func newLead(plan *Plan, subtopology int, trace *Trace) *lead {
	if len(plan.readers[subtopology]) == 0 {
		return nil
	}
	l := &lead{trace: trace, limit: plan.maxLead()}
	for _, s := range plan.readers[subtopology] {
		if !s.sorts() {
			continue
		}
		l.writers = max(l.writers, int64(plan.writersOf(s)))
		if trace.bySorter == nil || len(s.Partitions) < len(trace.bySorter) {
			trace.bySorter = make([]int64, len(s.Partitions))
		}
	}
	return l
}

// step returns the size of the current step. It scales the bytes for one sorter so that the task's share equals the limit.
func (l *lead) step() int64 { return max(l.trace.written, l.trace.busiest*2*l.writers/leadsPerSorter) }

func (l *lead) size() int64 { return l.written + l.step() - l.confirmed }

func (l *lead) isStepFull() bool { return l != nil && l.step() > l.limit/stepsPerLead }

func (l *lead) needsNews() bool { return l != nil && l.size() > l.limit/4 }

// isLarge makes all tasks publish their progress often, so that the readers' time moves before this task has to pause.
func (l *lead) isLarge() bool { return l != nil && l.size() > l.limit/2 }

// IsAhead reports whether the task pauses for its readers.
func (t *Task) IsAhead() bool {
	return t.lead != nil && t.lead.size() > t.lead.limit && !t.lead.overdue
}

// Published is called when the brokers have all that the task has written, and its marks.
func (t *Task) Published() {
	if l := t.lead; l != nil {
		l.endStep(t.outputTime(), t.now)
		l.published = l.written
	}
}

func (l *lead) endStep(at int64, now time.Time) {
	if l.step() == 0 {
		if n := len(l.steps); n > 0 { // readers cannot pass the task's time, which a fetch may have lowered
			l.steps[n-1].time = min(l.steps[n-1].time, at)
		}
		return
	}
	l.written += l.step()
	l.trace.written, l.trace.busiest = 0, 0
	clear(l.trace.bySorter)
	if len(l.steps) == maxLeadSteps {
		l.steps = l.steps[1:]
	}
	l.steps, l.movedAt = append(l.steps, leadStep{l.written, at}), now
}

func (l *lead) expire(now time.Time, maxWait time.Duration) {
	if l == nil {
		return
	}
	if l.size() <= l.limit || l.fittedAt.IsZero() {
		l.fittedAt = now
	}
	l.overdue = maxWait > 0 && now.Sub(l.fittedAt) > maxWait
}

// confirm applies an observation. That says nothing of the records that were written after it began.
func (l *lead) confirm(readersTime int64, now time.Time) {
	if readersTime != l.readersTime {
		l.readersTime, l.movedAt = readersTime, now
	}
	outOfPatience := l.size() > l.limit && now.Sub(l.movedAt) > leadPatience
	for i, step := range slices.Backward(l.steps) { // the task's time can have gone back
		if step.written <= l.observable && (step.time <= readersTime || outOfPatience) {
			l.confirmed, l.steps = step.written, l.steps[i+1:]
			return
		}
	}
}

// timeOf returns the lowest time of the tasks that still hold records of some sources.
func (o *Observation) timeOf(sources []*Source) int64 {
	lowest := int64(math.MaxInt64)
	for _, source := range sources {
		for _, p := range source.Partitions {
			if m := o.marks[p].progress; m.isBusy(o.ends[p]) {
				lowest = min(lowest, m.time)
			}
		}
	}
	return lowest
}
