package order

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/streams/internal/buffers"
)

// RecordOverhead is about the size of a kgo.Record.
const RecordOverhead = buffers.RecordOverhead

// Trace is what a task's operators note of the records that they read, and write to repartition topics. Unlike stream time,
// it recovers from a wrong timestamp.
type Trace struct {
	timestamps [2]int64 // of the last two records, so that a single outlier does not count
	shifts     [2]int64 // how far processors have moved back the timestamps of the last two repartitioned records
	laterRows  int64    // lookups that have found one, and that the task has not taken yet

	// These are the bytes of the lead's current step.
	written  int64
	bySorter []int64
	busiest  int64 // the highest of bySorter
}

// NoteInput notes a record that is being processed.
func (r *Trace) NoteInput(timestamp int64) { r.timestamps = [2]int64{r.timestamps[1], timestamp} }

// NoteTime notes that the task has come to a time without a record.
func (r *Trace) NoteTime(at int64) { r.timestamps = [2]int64{at, at} }

// NoteShift notes the timestamp that a processor has given to a result of that record.
func (r *Trace) NoteShift(timestamp int64) {
	r.shifts = [2]int64{r.shifts[1], r.timestamps[1] - timestamp}
}

// NoteLaterRow notes that a lookup has found a row that is newer than its record.
func (r *Trace) NoteLaterRow() { r.laterRows++ }

// NoteWrite notes a record for a repartition topic.
func (r *Trace) NoteWrite(key, value []byte, headers []kgo.RecordHeader, reachesLookup bool) {
	size := buffers.SizeOf(key, value, headers)
	r.written += size
	if reachesLookup && len(r.bySorter) > 0 {
		bytes := &r.bySorter[kafka.PartitionOf(key, len(r.bySorter))]
		*bytes += size
		r.busiest = max(r.busiest, *bytes)
	}
}

// outputTime returns the time from which the task expects to write its next records.
func (t *Task) outputTime() int64 {
	shift := max(t.trace.shifts[0], t.trace.shifts[1], 0)
	if t.hasUpstream {
		return t.watermark - shift
	}
	at := min(t.trace.timestamps[0], t.trace.timestamps[1])
	for _, q := range t.inputs {
		at = q.correct(at)
	}
	return at - shift
}

// lookAhead is how many waiting records can correct a task's time.
const lookAhead = 256

// correct lowers a time if many waiting records are earlier, as they are during a burst from a clock that is ahead. A few
// earlier records do not count, or one clock that is behind would stop the time.
func (q *Queue) correct(at int64) int64 {
	if q.HasExtractor {
		return at
	}
	next := q.waiting[:min(len(q.waiting), lookAhead)]
	earlier, lowest := 0, at
	for _, r := range next {
		if timestamp := millisOf(r); timestamp < at {
			earlier, lowest = earlier+1, min(lowest, timestamp)
		}
	}
	if 4*earlier > len(next) {
		return lowest
	}
	return at
}
