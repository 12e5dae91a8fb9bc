package streams

import (
	"math"
	"slices"
	"time"
)

// Whatever a task writes beyond the time of its readers costs them memory: open windows, or records that wait to be sorted.
// So a task that reads only external topics pauses when it is too far ahead. The slowest never does, because its readers'
// time catches up with its own. Tasks further down need no limit, because their input has one.

const (
	// maxLead is how many bytes a task may write to repartition topics beyond the time of its readers.
	maxLead = 16 << 20
	// leadPatience is how long a task pauses for readers whose time stands still. Then it writes another maxLead bytes, so
	// that one task that is stuck does not stop all other results.
	leadPatience = 30 * time.Second
)

// lead measures how far a task is ahead. It is nil for a task that never pauses.
type lead struct {
	written   *int64 // bytes
	confirmed int64  // of these, the ones that the readers' time has reached
	steps     []leadStep

	readersTime int64
	movedAt     time.Time // when that time last moved, or the task last ran
}

// leadStep is a task's time when it had written some bytes.
type leadStep struct{ written, time int64 }

func (l *lead) exceeds(bytes int64) bool { return l != nil && *l.written-l.confirmed > bytes }

func (l *lead) needsNews() bool { return l.exceeds(maxLead / 4) }

// isLarge makes all tasks commit often, so that the readers' time moves before this task has to pause.
func (l *lead) isLarge() bool { return l.exceeds(maxLead / 2) }

func (l *lead) mustPause() bool { return l.exceeds(maxLead) }

// note is called when the task has run.
func (l *lead) note(at int64) {
	if l == nil {
		return
	}
	last := l.confirmed
	if n := len(l.steps); n > 0 {
		last = l.steps[n-1].written
	}
	if *l.written-last > maxLead/64 || *l.written > last && l.mustPause() {
		l.steps, l.movedAt = append(l.steps, leadStep{*l.written, at}), time.Now()
	}
}

func (l *lead) confirm(readersTime int64) {
	if l == nil {
		return
	}
	if readersTime != l.readersTime {
		l.readersTime, l.movedAt = readersTime, time.Now()
	}
	outOfPatience := l.mustPause() && time.Since(l.movedAt) > leadPatience
	for i, step := range slices.Backward(l.steps) { // the task's time can have gone back
		if step.time <= readersTime || outOfPatience {
			l.confirmed, l.steps = step.written, l.steps[i+1:]
			return
		}
	}
}

// timeOfReaders returns the lowest time of the tasks that still hold records of a subtopology.
func (o *observation) timeOfReaders(plan *timePlan, subtopology int) int64 {
	lowest := int64(math.MaxInt64)
	for _, source := range plan.readers[subtopology] {
		for _, p := range o.busy(plan.partitions[source]) {
			lowest = min(lowest, o.marks[p].time)
		}
	}
	return lowest
}
