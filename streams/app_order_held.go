package streams

import (
	"math"
	"slices"
	"time"
)

// For a task that waits for upstream tasks, an input at its end is not enough: an earlier record may still be on its way.
// So a record of another input also waits until the watermark has passed it. See app_watermark.go.

// followUpstream prepares a task that is about to run.
func (t *runningTask) followUpstream(plan *timePlan) {
	t.isWatched = len(plan.awaited) > 0
	if len(plan.readers[t.id.Subtopology]) > 0 {
		t.lead = &lead{written: &t.counts.repartitionedBytes}
	}
	for _, q := range t.inputs {
		source := q.source.node
		if slices.Contains(plan.awaited, source) {
			q.upstream = &upstream{frontier: frontier{horizon: -1}, interleaved: plan.isInterleaved(source)}
			t.hasUpstream = true
		}
		meetsTable := q.isInterleaved() && (source.looksUp || source.fillsTable)
		t.looksUp = t.looksUp || meetsTable
		q.sorts = meetsTable && !source.carriesChanges // the changes of a row stay in order, whatever their timestamps
		if q.sorts && q.sorter == nil {
			q.sorter = newSorter()
		}
		t.isHeld = t.isHeld || q.upstream != nil || q.sorter != nil
	}
}

func (q *inputQueue) isInterleaved() bool { return q.upstream != nil && q.upstream.interleaved }

// earliestToCome returns a time that no record behind the head of an input is before, by what is known of its upstream tasks.
func (t *runningTask) earliestToCome(q *inputQueue) int64 {
	if !q.isInterleaved() && q.head() != nil {
		return max(q.upstream.time, t.headTime(q))
	}
	return q.upstream.time
}

// nextHeldInput is like nextInput, but also waits for upstream tasks.
func (t *runningTask) nextHeldInput(maxIdle time.Duration) *inputQueue {
	if q := t.inputWithBatch(); q != nil {
		return ifReady(q)
	}
	if t.looksUp && t.sorting == sortUndecided {
		return nil
	}
	for _, q := range t.inputs {
		if !t.needsSorting(q) {
			continue
		}
		t.buffered -= q.sortWaiting()
		if len(q.sorter.batch) > 0 {
			return ifReady(q)
		}
		if q.sorter.resuming {
			return nil
		}
	}
	first := t.nextInput(maxIdle)
	if first == nil {
		return nil
	}
	if blocker := t.blockerOf(first); blocker != nil {
		if t.sortsNow(blocker) || len(blocker.waiting) == 0 {
			return t.inputWithHarmlessGaps()
		}
		return ifReady(blocker) // its watermark moves only if it is read on, and the horizon keeps the windows open
	}
	if s := first.sorter; s != nil && s.held.Len() > 0 {
		s.startBatch(first.fetched, t.batchLimit(first))
		return ifReady(first)
	}
	return first
}

func (t *runningTask) inputWithBatch() *inputQueue {
	for _, q := range t.inputs {
		if q.sorter != nil && len(q.sorter.batch) > 0 {
			return q
		}
	}
	return nil
}

func ifReady(q *inputQueue) *inputQueue {
	if !q.isReady() {
		return nil
	}
	return q
}

func (t *runningTask) sortsNow(q *inputQueue) bool { return q.sorts && t.sorting == sortAllowed }

// needsSorting reports whether an input's records have to go through its sorter. They do not while nothing can come between them.
func (t *runningTask) needsSorting(q *inputQueue) bool {
	if q.sorter == nil {
		return false
	}
	if q.sorter.resuming || q.sorter.held.Len() > 0 {
		return true
	}
	return t.sortsNow(q) && len(q.waiting) > 0 && slices.ContainsFunc(t.inputs, func(other *inputQueue) bool {
		return q.meets(other) || other != q && other.head() != nil
	})
}

// blockerOf returns an input that may still get a record that belongs before the head of q, or nil.
func (t *runningTask) blockerOf(q *inputQueue) *inputQueue {
	readsOn := q.isInterleaved() && !t.sortsNow(q)
	if readsOn || t.looksUp && t.sorting == sortForbidden {
		return nil
	}
	for _, other := range t.inputs {
		if !q.meets(other) || t.precedes(q, other) {
			continue
		}
		other.countFrontiers()
		switch {
		case t.precedes(q, other):
		case other.sorter.isFull():
			t.config.warnings.log("too many records wait to be sorted, so some may be joined with a later row of a table",
				"task", t.id, "topic", other.topic)
		default:
			return other
		}
	}
	return nil
}

// meets reports whether the records of q have to wait for the upstream tasks of an input, which may be q itself.
func (q *inputQueue) meets(other *inputQueue) bool {
	return other.upstream != nil && (other != q || q.joinsItself())
}

// joinsItself reports whether an input is looked up in a table that is made from its own records.
func (q *inputQueue) joinsItself() bool {
	return q.sorts && q.source.node.looksUp && q.source.node.fillsTable
}

// precedes reports whether the head of q comes before all records that are still on their way to another input.
func (t *runningTask) precedes(q, other *inputQueue) bool {
	u, offset := other.upstream, q.head().Offset
	if offset < u.cleared[q.partition] {
		return true
	}
	if !u.interleaved && other.head() != nil { // its records are in order, and the first is later
		return true
	}
	wasObserved := u.observed != nil && offset < u.observed.ends[q.partition]
	return wasObserved && t.headTime(q) <= t.lastBefore(q, other, u.time)
}

// lastBefore returns the highest timestamp with which a record of q comes before one of another input at the given time.
func (t *runningTask) lastBefore(q, other *inputQueue, at int64) int64 {
	if winsTies := slices.Index(t.inputs, q) <= slices.Index(t.inputs, other); winsTies || at == math.MinInt64 {
		return at
	}
	return at - 1
}

// batchLimit returns the time up to which the sorted records of q come before all others.
func (t *runningTask) batchLimit(q *inputQueue) int64 {
	limit := int64(math.MaxInt64)
	if !t.sortsNow(q) {
		return limit
	}
	if q.joinsItself() {
		return q.sorter.lowestTime()
	}
	for _, other := range t.inputs {
		if other != q && other.head() != nil {
			limit = min(limit, t.lastBefore(q, other, t.headTime(other)))
		}
		if other != q && other.upstream != nil {
			limit = min(limit, t.lastBefore(q, other, t.earliestToCome(other)))
		}
	}
	return max(limit, q.sorter.lowestTime())
}

// awaitsUpstream reports whether an observation could let the task go on.
func (t *runningTask) awaitsUpstream() bool {
	return t.hasUpstream && (t.buffered > 0 || t.heldTime() < t.streamTime)
}

// letTimePass moves the task's watermark and horizon as far as all inputs allow.
func (t *runningTask) letTimePass() error {
	if t.observedEnds == nil || !t.hasUpstream && t.config.horizon == nil {
		return nil
	}
	watermark, horizon := int64(math.MaxInt64), int64(math.MaxInt64)
	for _, q := range t.inputs {
		lowest := q.sorter.lowestTime()
		switch {
		case q.upstream != nil:
			q.countFrontiers()
			watermark, horizon = min(watermark, t.earliestToCome(q)), min(horizon, q.upstream.horizon)
		case len(q.waiting) > 0:
			lowest = min(lowest, t.headTime(q))
		case t.isBehindObservation(q):
			lowest = min(lowest, t.partition[q.topic])
		}
		watermark, horizon = min(watermark, lowest), min(horizon, lowest)
	}
	if watermark == math.MaxInt64 { // the topics have changed, and the task no longer waits for any
		watermark, horizon = t.streamTime, t.streamTime
	}
	t.watermark = watermark
	return t.moveHorizon(horizon)
}

func (t *runningTask) isBehindObservation(q *inputQueue) bool {
	return q.first >= 0 && max(q.fetched, q.hollow) < t.observedEnds[q.partition]
}

// isUpstreamIdle reports whether the tasks before this one had nothing left to do at the last observation.
func (t *runningTask) isUpstreamIdle() bool {
	return !slices.ContainsFunc(t.inputs, func(q *inputQueue) bool { return q.upstream != nil && !q.upstream.idle })
}
