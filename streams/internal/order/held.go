package order

import (
	"math"
	"slices"
)

// For a task that waits for upstream tasks, an input at its end is not enough: an earlier record may still be on its way.
// So a record of another input also waits until the watermark has passed it.

// followUpstream prepares an input of a task that is about to run.
func (t *Task) followUpstream(q *Queue) {
	if q.upstream == nil && slices.Contains(t.plan.awaited, q.source) {
		q.upstream = &upstream{frontier: frontier{horizon: -1}, interleaved: q.source.isInterleaved()}
		q.sorts = q.source.sorts()
		t.hasUpstream, t.looksUp = true, t.looksUp || q.source.meetsTable()
	}
	if q.sorts && q.sorter == nil {
		q.sorter = newSorter()
	}
	if q.sorter != nil {
		q.sorter.maxBytes = t.plan.settings.sorterBytes
	}
	t.isHeld = t.isHeld || q.upstream != nil || q.sorter != nil
}

func (q *Queue) isInterleaved() bool { return q.upstream != nil && q.upstream.interleaved }

// earliestToCome returns a time that no record behind the head of an input is before, by what is known of its upstream tasks.
func (t *Task) earliestToCome(q *Queue) int64 {
	if !q.isInterleaved() && q.Head() != nil {
		return max(q.upstream.time, q.headTime())
	}
	return q.upstream.time
}

// nextHeldInput is like nextInput, but also waits for upstream tasks.
func (t *Task) nextHeldInput(inputs []*Queue) *Queue {
	if q := inputWithBatch(inputs); q != nil {
		return ifReady(q)
	}
	t.waits.forced = nil
	if t.looksUp && t.sorting == sortUndecided {
		if t.waits.expired == nil {
			return nil
		}
		t.waits.forced = &t.waits.unordered.Overdue
	}
	for _, q := range inputs {
		if !t.needsSorting(q) {
			continue
		}
		q.sortWaiting()
		if len(q.sorter.batch) > 0 {
			return ifReady(q)
		}
		if q.sorter.resuming {
			return nil
		}
	}
	first := t.nextInput(inputs)
	if first == nil {
		return nil
	}
	if blocker := t.blockerOf(first); blocker != nil {
		t.waits.forced = nil
		if t.sortsNow(blocker) || len(blocker.waiting) == 0 {
			t.waits.blocked = true
			return t.inputWithHarmlessGaps(inputs)
		}
		return ifReady(blocker) // its watermark moves only if it is read on, and the horizon keeps the windows open
	}
	if s := first.sorter; s != nil && s.held.Len() > 0 {
		s.startBatch(first.Fetched, t.batchLimit(first))
		return ifReady(first)
	}
	return first
}

func inputWithBatch(inputs []*Queue) *Queue {
	for _, q := range inputs {
		if q.sorter != nil && len(q.sorter.batch) > 0 {
			return q
		}
	}
	return nil
}

func ifReady(q *Queue) *Queue {
	if !q.isReady() {
		return nil
	}
	return q
}

func (t *Task) sortsNow(q *Queue) bool { return q.sorts && t.sorting == sortAllowed }

// needsSorting reports whether an input's records have to go through its sorter. They do not while nothing can come between them.
func (t *Task) needsSorting(q *Queue) bool {
	if q.sorter == nil {
		return false
	}
	if q.sorter.resuming || q.sorter.held.Len() > 0 {
		return true
	}
	return t.sortsNow(q) && len(q.waiting) > 0 && slices.ContainsFunc(q.peers, func(other *Queue) bool {
		return q.meets(other) || other != q && other.Head() != nil
	})
}

// blockerOf returns an input that may still get a record that belongs before the head of q, or nil.
func (t *Task) blockerOf(q *Queue) *Queue {
	readsOn := q.isInterleaved() && !t.sortsNow(q)
	if readsOn || t.looksUp && t.sorting != sortAllowed {
		return nil
	}
	for _, other := range q.peers {
		if !q.meets(other) || t.precedes(q, other) {
			continue
		}
		other.countFrontiers()
		switch {
		case t.precedes(q, other):
		case other.sorter.isFull():
			t.waits.forced = &t.waits.unordered.Overflow
		case t.waits.isOverdue(q):
			t.waits.forced = &t.waits.unordered.Overdue
		default:
			return other
		}
	}
	return nil
}

// meets reports whether the records of q have to wait for the upstream tasks of an input, which may be q itself.
func (q *Queue) meets(other *Queue) bool {
	return other.upstream != nil && (other != q || q.joinsItself())
}

// joinsItself reports whether an input is looked up in a table that is made from its own records.
func (q *Queue) joinsItself() bool {
	return q.sorts && q.source.LooksUp && q.source.FillsTable
}

// precedes reports whether the head of q comes before all records that are still on their way to another input.
func (t *Task) precedes(q, other *Queue) bool {
	u, offset := other.upstream, q.Head().Offset
	if offset < u.cleared[q.Partition] {
		return true
	}
	if !u.interleaved && other.Head() != nil { // its records are in order, and the first is later
		return true
	}
	wasObserved := u.observed != nil && offset < u.observed.ends[q.Partition]
	return wasObserved && q.headTime() <= t.lastBefore(q, other, u.time)
}

// lastBefore returns the highest timestamp with which a record of q comes before one of another input at the given time.
func (t *Task) lastBefore(q, other *Queue, at int64) int64 {
	if winsTies := q.Rank <= other.Rank; winsTies || at == math.MinInt64 {
		return at
	}
	return at - 1
}

// batchLimit returns the time up to which the sorted records of q come before all others.
func (t *Task) batchLimit(q *Queue) int64 {
	limit := int64(math.MaxInt64)
	if !t.sortsNow(q) {
		return limit
	}
	if q.joinsItself() {
		return q.sorter.lowestTime()
	}
	for _, other := range q.peers {
		if other != q && other.Head() != nil {
			limit = min(limit, t.lastBefore(q, other, other.headTime()))
		}
		if other != q && other.upstream != nil {
			limit = min(limit, t.lastBefore(q, other, t.earliestToCome(other)))
		}
	}
	return max(limit, q.sorter.lowestTime())
}

// awaitsUpstream reports whether an observation could let the task go on.
func (t *Task) awaitsUpstream() bool {
	return t.hasUpstream && (t.Buffered() > 0 || t.operators.PassedTime() < t.operators.StreamTime())
}

// Horizon moves the task's watermark as far as all inputs allow, and returns up to where its time may pass. The caller lets it
// pass before it asks for the task's marks.
func (t *Task) Horizon() int64 {
	if t.observed == nil && t.waits.expired == nil {
		return -1
	}
	if !t.hasUpstream {
		return t.operators.StreamTime()
	}
	watermark, horizon := int64(math.MaxInt64), int64(math.MaxInt64)
	for _, q := range t.inputs {
		lowest := q.sorter.lowestTime()
		switch {
		case q.upstream != nil:
			q.countFrontiers()
			if q.isLoaded() {
				continue
			}
			watermark, horizon = min(watermark, t.earliestToCome(q)), min(horizon, t.horizonOf(q.upstream))
		case len(q.waiting) > 0:
			lowest = min(lowest, q.headTime())
		case t.isBehindObservation(q):
			lowest = min(lowest, t.timeToCome(q))
		}
		watermark, horizon = min(watermark, lowest), min(horizon, lowest)
	}
	if watermark == math.MaxInt64 { // the topics have changed, and the task no longer waits for any
		watermark, horizon = t.operators.StreamTime(), t.operators.StreamTime()
	}
	t.watermark = watermark
	return horizon
}

func (t *Task) horizonOf(u *upstream) int64 {
	expired := t.waits.expired
	if expired == nil || expired.streamTime <= u.horizon {
		return u.horizon
	}
	if t.operators.HasClocks() {
		t.waits.unordered.Overdue += expired.records
		expired.records, u.overtakenUntil = 0, max(u.overtakenUntil, expired.streamTime)
	}
	return expired.streamTime
}

func (t *Task) isBehindObservation(q *Queue) bool {
	return t.observed != nil && q.First >= 0 && max(q.Fetched, q.emptyUntil) < t.observed.ends[q.Partition]
}
