package streams

// With streamhook.Settings.ReadsUntil, an input ends before its log does. The tasks must take that for its real end, or else their windows
// would wait for a backlog that never comes. So later records stay out of the queues, and each listed end is cut short.

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// pushBeforeEnd passes the withheld and the fetched records of an input to its task, as far as they are before its end.
func (in *instance) pushBeforeEnd(t *runningTask, q *inputQueue, records []*kgo.Record) {
	if readsUntil := in.config.hooked().ReadsUntil; readsUntil != nil {
		all, end := append(q.withheld, records...), readsUntil(q.Topic, q.Number)
		n, _ := slices.BinarySearchFunc(all, end, func(r *kgo.Record, end int64) int { return cmp.Compare(r.Offset, end) })
		records, q.withheld = all[:n:n], all[n:]
	}
	if len(records) > 0 {
		t.order.Push(q.Queue, records)
	}
}

// releaseWithheld follows the ends that have moved.
func (s *session) releaseWithheld() {
	for _, t := range s.tasks {
		for _, q := range t.inputs {
			if len(q.withheld) > 0 {
				s.pushBeforeEnd(t, q, nil)
			}
		}
	}
}

// shorten changes listed ends in place.
func (in *instance) shorten(listings ...map[partition]int64) {
	readsUntil := in.config.hooked().ReadsUntil
	for i := 0; i < len(listings) && readsUntil != nil; i++ {
		for p, end := range listings[i] {
			listings[i][p] = min(end, readsUntil(p.Topic, p.Number))
		}
	}
}
