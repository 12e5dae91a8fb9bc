package streams

import (
	"math"
	"slices"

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
