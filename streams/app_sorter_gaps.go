package streams

import (
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A sorter that has skipped records leaves gaps, which only this library can resume from. Mostly, the records in them wait
// for updates of other keys. They can then go ahead without changing a result, so that the next commit is a plain offset,
// and Java or an earlier release could take over.

// maxGapSearch limits the work in each round. A sorter with more records works off a backlog.
const maxGapSearch = 10_000

// inputWithHarmlessGaps returns an input whose batch closes its gaps, or nil. The task has nothing else to process.
func (t *runningTask) inputWithHarmlessGaps() *inputQueue {
	for _, q := range t.inputs {
		s := q.sorter
		onlyLooksUp := q.source.node.looksUp && !q.source.node.fillsTable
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

// waitingKeys returns the keys of the records of all inputs but q. They are not known while more can be on their way.
func (t *runningTask) waitingKeys(q *inputQueue) (keys map[string]bool, known bool) {
	keys = map[string]bool{}
	for _, other := range t.inputs {
		if other == q {
			continue
		}
		if other.upstream != nil || other.sorter != nil || !t.endsKnown || other.isBehind() || len(other.waiting) > maxGapSearch {
			return nil, false
		}
		for _, r := range other.waiting {
			keys[string(r.Key)] = true
		}
	}
	return keys, true
}

func (s *sorter) hasInGaps(keys map[string]bool) bool {
	return slices.ContainsFunc(s.held, func(r *kgo.Record) bool { return r.Offset < s.highest && keys[string(r.Key)] })
}

// startGapBatch hands out all records before the highest offset that is done.
func (s *sorter) startGapBatch() {
	s.earlier, s.current = s.current, cut{s.highest + 1, math.MaxInt64}
	s.fillBatch()
	s.cursor = s.batch[0].Offset
}

func (q *inputQueue) hasGaps() bool {
	return q.sorter != nil && q.sorter.highest >= max(q.next, q.committed)
}

// warnOfGaps is called for a task that stops. Config.IgnoreUpstreamTime is how users prepare to go back.
func (a *App) warnOfGaps(t *runningTask) {
	if a.config.IgnoreUpstreamTime && slices.ContainsFunc(t.inputs, (*inputQueue).hasGaps) {
		a.logger.Warn("a task stops before it has caught up with the records that it took out of turn: "+
			"Java or an earlier release would repeat them, so run this version until it has no lag", "task", t.id)
	}
}

// sortPermit says whether every instance could take over a task with gaps.
type sortPermit int

const (
	sortUndecided sortPermit = iota // lookups wait
	sortAllowed
	sortForbidden
)

// foreigners follows the inputs whose last commit is from Java or an earlier release. Right after an upgrade, these belong to
// instances that are about to make their first commit. If they stay, or move, such a release is still running.
type foreigners struct {
	offsets map[partition]int64
	since   time.Time // when their number last changed
	running bool
}

func (a *App) sortPermit(w *upstreamWatch, o *observation) sortPermit {
	f, offsets := &w.foreigners, map[partition]int64{}
	for p, m := range o.marks {
		id, _ := w.plan.layout.taskOf(p)
		if !m.foreign || a.isLocal(id) {
			continue
		}
		before, known := f.offsets[p]
		hasMoved := known && before != m.offset
		offsets[p], f.running = m.offset, f.running || hasMoved
	}
	if len(offsets) != len(f.offsets) {
		f.since = time.Now()
	}
	f.offsets = offsets
	if len(offsets) == 0 {
		f.running = false
		return sortAllowed
	}
	if f.running = f.running || time.Since(f.since) > a.config.SessionTimeout; !f.running {
		return sortUndecided
	}
	if slices.ContainsFunc(a.allTasks(), func(t *runningTask) bool { return t.looksUp }) {
		a.warnings.log("until every task runs with this release, records from a backlog can be joined with later rows of a table")
	}
	return sortForbidden
}
