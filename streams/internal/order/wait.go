package order

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Timestamps do not say how long a record has waited. So a task notes from time to time what has arrived. The oldest note
// that is not done gives the age of its wait, and what is older than Settings.MaxUpstreamWait goes on.

// arrival is the input that a task had at one time.
type arrival struct {
	at         time.Time
	streamTime int64
	records    int64   // processed since the arrival before it, and not counted as unordered yet
	ends       []int64 // by Queue.Rank
}

// Arrivals are further apart the longer a task waits, so there are never many.
const minArrivalInterval, arrivalsPerWait = 100 * time.Millisecond, 128

// Unordered counts the records that were not processed in their turn, by cause.
type Unordered struct {
	Overdue   int64 // they or their windows had waited for Settings.MaxUpstreamWait
	Overflow  int64 // a sorter was full
	Overtaken int64 // they arrived when later records had gone on
	LaterRow  int64 // none of these, but a lookup has found a row from after their time
}

// Total returns the sum.
func (u Unordered) Total() int64 { return u.Overdue + u.Overflow + u.Overtaken + u.LaterRow }

// waits is what a task knows of its waiting.
type waits struct {
	arrivals  []*arrival // oldest first
	expired   *arrival   // the latest that need not wait any longer, or nil
	blocked   bool       // in the last turn, a record had to wait for upstream tasks
	records   int64      // processed in their turn since the last arrival
	unordered Unordered
	forced    *int64 // the field of unordered that counts the current record or batch, or nil if it is in its turn
}

// forget is called when ranks or offsets change their meaning.
func (w *waits) forget() { w.arrivals, w.expired = nil, nil }

func (w *waits) expire(now time.Time, limit time.Duration) {
	for i, a := range w.arrivals {
		if limit <= 0 || now.Sub(a.at) < limit {
			return
		}
		if i > 0 { // only the latest is counted
			earlier := w.arrivals[i-1]
			a.records, earlier.records = a.records+earlier.records, 0
		}
		w.expired = a
	}
}

func (w *waits) isOverdue(q *Queue) bool {
	return w.expired != nil && q.Head().Offset < w.expired.ends[q.Rank]
}

func (t *Task) noteArrivals() {
	w := &t.waits
	for len(w.arrivals) > 0 && t.isDone(w.arrivals[0]) {
		w.arrivals = w.arrivals[1:]
	}
	if !t.awaitsUpstream() {
		w.records = 0
		return
	}
	if n := len(w.arrivals); n > 0 {
		interval := max(minArrivalInterval, t.now.Sub(w.arrivals[0].at)/arrivalsPerWait)
		if t.now.Sub(w.arrivals[n-1].at) < interval {
			return
		}
	}
	a := &arrival{at: t.now, streamTime: t.operators.StreamTime(), records: w.records}
	w.records = 0
	for _, q := range t.inputs {
		end := q.Fetched
		if q.IsFull() { // the rest waits on the broker
			end = max(end, q.listed)
		}
		a.ends = append(a.ends, end)
	}
	w.arrivals = append(w.arrivals, a)
}

func (t *Task) isDone(a *arrival) bool {
	for _, q := range t.inputs {
		if !q.HasProcessed(a.ends[q.Rank]) {
			return false
		}
	}
	return !t.operators.HasClocks() || t.operators.PassedTime() >= a.streamTime
}

// Wait says what the records or windows of a task wait for.
type Wait struct {
	Since time.Time
	Laggard
}

// Wait returns the task's longest wait for an upstream task. A task that is behind on its own input has none.
func (t *Task) Wait() (longest Wait, waits bool) {
	holdsWindows := t.Buffered() == 0 && t.operators.HasClocks() && t.awaitsUpstream()
	if len(t.waits.arrivals) == 0 || !t.waits.blocked && !holdsWindows {
		return t.waitForHolder()
	}
	var slowest *upstream
	for _, q := range t.inputs {
		if u := q.upstream; u != nil && u.laggard != nil && (slowest == nil || u.sweptAt.Before(slowest.sweptAt)) {
			slowest = u
		}
	}
	if slowest == nil {
		return t.waitForHolder()
	}
	longest = Wait{t.waits.arrivals[0].at, *slowest.laggard}
	if slowest.sweptAt.After(longest.Since) {
		longest.Since = slowest.sweptAt
	}
	return longest, true
}

// Unordered returns the counts since the task has started. It must not be called during a turn.
func (t *Task) Unordered() Unordered {
	t.takeLaterRows()
	return t.waits.unordered
}

// noteOvertaking is called when the head of q has been processed.
func (t *Task) noteOvertaking(q *Queue) {
	if t.waits.forced != nil {
		*t.waits.forced++
	} else {
		t.waits.records++
	}
	if t.trace.laterRows > 0 {
		t.countLaterRows(q)
	}
	for _, other := range t.inputs {
		isOtherSide := q.source.FillsTable && other.source.LooksUp || q.source.LooksUp && other.source.FillsTable
		if u := other.upstream; u != nil && isOtherSide && q.Head().Offset >= u.cleared[q.Partition] {
			u.overtakenUntil = max(u.overtakenUntil, t.trace.timestamps[1])
		}
	}
}

// countLaterRows takes the lookups from the trace. It leaves out one if the head of q is counted for another cause.
func (t *Task) countLaterRows(q *Queue) {
	isCounted := t.waits.forced != nil
	if !isCounted && q.upstream != nil {
		_, isCounted = slices.BinarySearch(q.upstream.overtaken, q.Head().Offset)
	}
	if isCounted {
		t.trace.laterRows--
	}
	t.takeLaterRows()
}

func (t *Task) takeLaterRows() {
	t.waits.unordered.LaterRow += t.trace.laterRows
	t.trace.laterRows = 0
}

func (t *Task) countOvertaken(q *Queue, fetched []*kgo.Record) {
	u := q.upstream
	if u == nil || u.overtakenUntil == 0 {
		return
	}
	processed, _ := slices.BinarySearch(u.overtaken, q.Next)
	u.overtaken = u.overtaken[processed:]
	for _, r := range fetched {
		if millisOf(r) < u.overtakenUntil {
			t.waits.unordered.Overtaken++
			u.overtaken = append(u.overtaken, r.Offset)
		}
	}
}
