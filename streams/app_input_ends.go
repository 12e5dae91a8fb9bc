package streams

// With streamhook.Settings.ReadsUntil, an input ends before its log does, and later records stay out of the queues. They count as a backlog,
// so that no window closes over them. But records can wait for that backlog too, as in a join. An application that has to finish those sets
// LeastTime: each listed end is then cut short, and the horizons stand still instead.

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

// nextHorizon returns up to where a task's time may pass.
func (t *runningTask) nextHorizon() int64 {
	if t.config.hooks.LeastTime != nil {
		return -1
	}
	return t.order.Horizon()
}

// shorten changes listed ends in place.
func (in *instance) shorten(listings ...map[partition]int64) {
	hooks := in.config.hooked()
	for i := 0; i < len(listings) && hooks.LeastTime != nil; i++ {
		for p, end := range listings[i] {
			listings[i][p] = min(end, hooks.ReadsUntil(p.Topic, p.Number))
		}
	}
}
