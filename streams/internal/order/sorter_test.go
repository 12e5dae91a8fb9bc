package order

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Fetches, batches and restarts from a commit come in any order.
func TestSorterHandsOutEachRecordOnceThroughRestarts(t *testing.T) {
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		var log []*kgo.Record
		for offset := range int64(60) {
			log = append(log, &kgo.Record{Offset: offset, Timestamp: time.UnixMilli(offset/2 + random.Int64N(20))})
		}
		processed := make([]int, len(log))
		q := &Queue{End: -1, sorter: newSorter()}
		for q.Next < int64(len(log)) {
			switch s := q.sorter; random.IntN(8) {
			case 0, 1:
				if left := log[q.Fetched:]; len(left) > 0 {
					q.push(slices.Clone(left[:1+random.IntN(min(len(left), 15))]))
				}
			case 2:
				entries := map[string]int64{}
				s.describe(entries, q.Next)
				if q = (&Queue{End: -1, Next: q.Next, Fetched: q.Next, sorter: resumeSorter(entries)}); q.sorter == nil {
					q.sorter = newSorter()
				}
			default:
				if len(s.batch) == 0 {
					q.sortWaiting()
				}
				mayStart := len(s.batch) == 0 && s.held.Len() > 0 && !s.resuming
				if mayStart && s.skipped && s.lowestOffset(s.highest) < s.highest && random.IntN(4) == 0 {
					s.startGapBatch()
				} else if mayStart {
					s.startBatch(q.Fetched, s.lowestTime()+random.Int64N(6))
				}
				if len(s.batch) > 0 {
					processed[q.Head().Offset]++
					q.pop()
				}
			}
			q.settle()
		}
		if slices.Min(processed) != 1 || slices.Max(processed) != 1 {
			t.Fatalf("seed %d: the records were processed %v times", seed, processed)
		}
	}
}
