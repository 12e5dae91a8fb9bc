package order

import (
	"math"
	"slices"
	"time"
)

// A sorter that has skipped records leaves gaps, which only this library can resume from. Mostly, the records in them wait
// for updates of other keys. They can then go ahead without changing a result, so that the next commit is a plain offset,
// and Java or an earlier release could take over.

// maxGapSearch limits the work in each round. A sorter with more records works off a backlog.
const maxGapSearch = 10_000

// inputWithHarmlessGaps returns an input whose batch closes its gaps, or nil. The task has nothing else to process.
func (t *Task) inputWithHarmlessGaps(inputs []*Queue) *Queue {
	for _, q := range inputs {
		s := q.sorter
		onlyLooksUp := q.source.LooksUp && !q.source.FillsTable
		if s == nil || !onlyLooksUp || !s.skipped || s.held.Len() > maxGapSearch || s.lowestOffset(math.MaxInt64) > s.highest {
			continue
		}
		updated, known := t.waitingKeys(q)
		if known && !s.hasInGaps(updated) {
			s.startGapBatch()
			return ifReady(q)
		}
	}
	return nil
}

// waitingKeys returns the keys of the records of the peers of q. They are not known while more can be on their way.
func (t *Task) waitingKeys(q *Queue) (keys map[string]bool, known bool) {
	keys = map[string]bool{}
	for _, other := range q.peers {
		if other == q {
			continue
		}
		isComplete := t.endsKnown && !other.isBehind() && !other.hasHidden()
		if other.upstream != nil || other.sorter != nil || !isComplete || len(other.waiting) > maxGapSearch {
			return nil, false
		}
		for _, r := range other.waiting {
			keys[string(r.Key)] = true
		}
	}
	return keys, true
}

func (s *sorter) hasInGaps(keys map[string]bool) bool {
	return slices.ContainsFunc(s.held, func(r heldRecord) bool { return r.offset <= s.highest && keys[string(r.Key)] })
}

// startGapBatch hands out all records up to the highest offset that may be done.
func (s *sorter) startGapBatch() {
	s.earlier, s.current = s.current, cut{s.highest + 1, math.MaxInt64}
	s.fillBatch()
	s.cursor = s.batch[0].Offset
}

// HasGaps reports whether records beyond the offset of the next commit are done.
func (t *Task) HasGaps() bool {
	return slices.ContainsFunc(t.inputs, func(q *Queue) bool { return q.sorter != nil && q.sorter.highest >= max(q.Next, 0) })
}

// CannotSort reports whether the task's lookups are out of order because Java or an earlier release still runs other tasks.
func (t *Task) CannotSort() bool { return t.looksUp && t.sorting == sortForbidden }

// sortPermit says whether every instance could take over a task with gaps.
type sortPermit int

const (
	sortUndecided sortPermit = iota // lookups wait
	sortAllowed
	sortForbidden
)

// oldReleases follows the inputs whose last commit is from Java or an earlier release. Right after an upgrade, these belong to
// instances that are about to make their first commit. If they stay, or move, such a release is still running.
type oldReleases struct {
	offsets map[Partition]int64
	since   time.Time // when their number last changed
	running bool
}

func (r *oldReleases) permit(plan *Plan, o *Observation, isLocal func(TaskID) bool) sortPermit {
	offsets := map[Partition]int64{}
	for p, m := range o.marks {
		if !m.foreign || isLocal(plan.taskOf(p)) {
			continue
		}
		before, known := r.offsets[p]
		hasMoved := known && before != m.committed.offset
		offsets[p], r.running = m.committed.offset, r.running || hasMoved
	}
	if len(offsets) != len(r.offsets) {
		r.since = o.at
	}
	r.offsets = offsets
	if len(offsets) == 0 {
		r.running = false
		return sortAllowed
	}
	if r.running = r.running || o.at.Sub(r.since) > plan.settings.SessionTimeout; !r.running {
		return sortUndecided
	}
	return sortForbidden
}
