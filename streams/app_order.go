package streams

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/service/kit"
)

// A task with several inputs processes their records in the order of their timestamps (KIP-695). If one queue is empty,
// the broker may still have an earlier record for it. So after a fetch, the app asks for the end offsets, and the task
// goes on only while each empty input is at its end. Without an answer, the task waits: an outage must not change the
// result of a join.

// sortInputs orders the inputs for records with equal timestamps: tables before the streams that are joined with them,
// and otherwise as the topology declares them.
func (t *runningTask) sortInputs() {
	for _, q := range t.queues {
		q.source = t.source(q.topic)
	}
	t.inputs = slices.SortedFunc(maps.Values(t.queues), func(x, y *inputQueue) int {
		m, n := x.source.node, y.source.node
		return cmp.Or(cmp.Compare(m.tieRank(), n.tieRank()), cmp.Compare(m.id, n.id), cmp.Compare(x.topic, y.topic))
	})
	t.endsKnown = false
}

func (n *node) tieRank() (rank int) {
	if n.fillsTable {
		rank--
	}
	if n.looksUp {
		rank++
	}
	return rank
}

// nextInput returns the input whose first record has the lowest timestamp (Java's PartitionGroup), or nil if the task has
// to wait. For maxIdle, see Config.MaxTaskIdle.
func (t *runningTask) nextInput(maxIdle time.Duration) (first *inputQueue) {
	waits := false
	for _, q := range t.inputs {
		switch {
		case q.head() == nil:
			waits = t.waitsFor(q, maxIdle) || waits
		case !q.isReady():
			waits = true
		case first == nil || t.headTime(q) < t.headTime(first):
			first = q
		}
	}
	if waits {
		return nil
	}
	return first
}

// waitsFor reports whether the task has to wait for an empty input.
func (t *runningTask) waitsFor(q *inputQueue, maxIdle time.Duration) bool {
	if maxIdle < 0 {
		return false
	}
	if q.idleSince.IsZero() {
		q.idleSince = time.Now()
	}
	return !t.endsKnown || q.isBehind() || maxIdle > 0 && time.Since(q.idleSince) < maxIdle
}

// isReady reports whether the next record can be decoded without waiting.
func (q *inputQueue) isReady() bool {
	return q.source.ready == nil || q.source.ready(q.head().Key, q.head().Value)
}

// isBehind reports whether the broker has records that have not been fetched.
func (q *inputQueue) isBehind() bool { return q.first >= 0 && q.listed > max(q.fetched, q.hollow) }

// headTime returns the timestamp of the first waiting record. It is computed only when the record is first in the
// queue, because a timestamp extractor may depend on the records before it.
func (t *runningTask) headTime(q *inputQueue) int64 {
	if q.sorter != nil { // a repartition topic has no extractor
		return millisOf(q.head())
	}
	if q.timed {
		return q.time
	}
	m := message(q.waiting[0])
	q.time, q.timed = m.Timestamp, true
	if q.source.time != nil {
		q.time = q.source.time(m)
	}
	if t.isFarAhead(q.time) {
		q.time = math.MinInt64 // it will be refused, and must not hold up the records behind it
	}
	return q.time
}

const (
	// endsInterval is how often a task asks again, if it is waiting for records or watching for idle inputs.
	endsInterval = time.Second
	endsTimeout  = 5 * time.Second
)

func (t *runningTask) needsEnds(c *Config) bool {
	due := time.Since(t.endsAskedAt) >= endsInterval
	if t.buffered == 0 {
		return (c.IdleTimeout > 0 || t.isWatched) && due
	}
	return len(t.inputs) > 1 && c.MaxTaskIdle >= 0 && (!t.endsKnown || due)
}

// checkEnds asks for the end offsets of the tasks that need them. It releases a.mu while it waits for the brokers.
func (a *App) checkEnds(ctx context.Context) {
	var tasks []*runningTask
	var inputs []partition
	overdue := unread{} // the inputs whose records should have arrived by now
	for _, t := range a.tasks {
		if !t.needsEnds(&a.config) {
			continue
		}
		tasks = append(tasks, t)
		for _, q := range t.inputs {
			inputs = append(inputs, q.partition)
			if len(q.waiting) == 0 && q.isBehind() && time.Since(t.endsAskedAt) >= endsInterval {
				overdue.add(q.partition, q.fetched, q.listed)
			}
		}
	}
	if len(tasks) == 0 {
		return
	}
	a.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, endsTimeout)
	defer cancel()
	ends := a.brokers.listEnds(ctx, inputs)
	withRecords := maps.Clone(overdue)
	a.brokers.dropHollow(ctx, a.brokers.client, withRecords)
	a.mu.Lock()
	for _, t := range tasks {
		for _, q := range t.inputs {
			if withRecords[q.partition] == (kit.Range{}) {
				q.hollow = max(q.hollow, overdue[q.partition].To)
			}
		}
		t.setEnds(ends)
	}
}

func (t *runningTask) setEnds(ends map[partition]int64) {
	if time.Since(t.endsAskedAt) >= endsInterval {
		t.endsAskedAt = time.Now()
	}
	t.endsKnown = true
	for _, q := range t.inputs {
		end, known := ends[q.partition]
		q.listed = end
		t.endsKnown = t.endsKnown && known
	}
	t.caughtUp = t.endsKnown && t.buffered == 0 && !slices.ContainsFunc(t.inputs, (*inputQueue).isBehind)
	if !t.endsKnown { // producers may be waiting for the same broker
		t.activeAt = time.Now().UnixMilli()
	}
}

func byTopic(partitions []partition) map[string][]int32 {
	numbers := map[string][]int32{}
	for _, p := range partitions {
		numbers[p.topic] = append(numbers[p.topic], p.number)
	}
	return numbers
}
