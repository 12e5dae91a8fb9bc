package streams

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/streams/internal/brokers"
)

// This file does what package order asks for: it reads end offsets, and tells the user of waits and lost order.

const endsTimeout = 5 * time.Second

// checkEnds asks for the end offsets of the tasks that need them. It releases s.mu while it waits for the brokers.
func (s *session) checkEnds(ctx context.Context) {
	if !s.watch.checkSingleWriters(ctx) {
		for _, t := range s.tasks { // none is known to be idle
			t.activeAt = time.Now().UnixMilli()
		}
		return
	}
	var tasks []*runningTask
	var inputs []partition
	overdue, now := brokers.Unread{}, time.Now()
	for _, t := range s.tasks {
		if !t.order.NeedsEnds(now) {
			continue
		}
		tasks = append(tasks, t)
		for _, q := range t.inputs {
			inputs = append(inputs, q.Partition)
			from, to := t.order.Overdue(q.Queue, now)
			overdue.Add(q.Partition, from, to)
		}
	}
	if len(tasks) == 0 {
		return
	}
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, endsTimeout)
	defer cancel()
	ends, highWatermarks := s.listBothEnds(ctx, inputs)
	s.shorten(ends, highWatermarks)
	withRecords := maps.Clone(overdue)
	s.brokers.DropHollow(ctx, s.brokers.Kafka, withRecords)
	s.mu.Lock()
	now = time.Now()
	for _, t := range tasks {
		for _, q := range t.inputs {
			if _, hasRecords := withRecords[q.Partition]; !hasRecords {
				q.SetEmptyUntil(overdue[q.Partition].To)
			}
		}
		if !t.order.SetEnds(ends, highWatermarks, now) { // producers may be waiting for the same broker
			t.activeAt = now.UnixMilli()
		}
		s.logOpenTransactions(t)
	}
}

func (in *instance) logOpenTransactions(t *runningTask) {
	for _, q := range t.inputs {
		if since := q.HiddenSince(); !since.IsZero() && time.Since(since) > stuckTime {
			in.warnings.Log("event time stands still until an open transaction in an input ends", "topic", q.Topic, "partition", q.Number,
				"waited", time.Since(since).Round(time.Second), "remedy", `find its producer with "gregor txn list"`)
		}
	}
}

// listBothEnds returns the offsets up to which inputs can be read, and their high watermarks, as far as their leaders answer.
func (in *instance) listBothEnds(ctx context.Context, inputs []partition) (ends, highWatermarks map[partition]int64) {
	if !in.brokers.ReadsCommitted() {
		ends = in.brokers.ListEnds(ctx, inputs)
		return ends, ends
	}
	var requests sync.WaitGroup
	highWatermarks = map[partition]int64{}
	requests.Go(func() { in.brokers.AddEnds(ctx, highWatermarks, inputs, false) })
	ends = in.brokers.ListEnds(ctx, inputs)
	requests.Wait()
	return ends, highWatermarks
}

// warnOfDisorder names the parts of the topology for which a backlog gives other results than live input.
func (in *instance) warnOfDisorder() {
	if in.config.IgnoreUpstreamTime || in.config.MaxTaskIdle < 0 {
		return
	}
	if topics := in.topology.unorderedOutputs(); len(topics) > 0 {
		in.logger.Warn("windows and joins do not wait for the application's own output, so a backlog can give other results",
			"remedy", "use Repartition instead of writing and reading a topic", "topics", topics)
	}
	var cyclic []string
	for _, n := range in.topology.nodes {
		if n.inCycle {
			cyclic = append(cyclic, in.config.topic(n.topics[0], true))
		}
	}
	if len(cyclic) > 0 {
		in.logger.Warn("windows and joins cannot wait for repartition topics that lead back to their own tasks, so a backlog can give "+
			"other results: this comes from a foreign-key join, or from using one table or stream both before and after a change of key",
			"topics", cyclic)
	}
	for _, name := range slices.Sorted(maps.Keys(in.topology.stores)) {
		if in.config.CacheMaxBytes > 0 && in.topology.isLookedUpBehindCache(name) {
			in.logger.Warn("a cache delays and drops the updates of a table, so lookups can wait for a commit, and miss the row of their time",
				"remedy", "remove WithCaching before the table", "store", name)
		}
	}
}

const (
	// loggedWait is the age from which a wait is logged. That is no warning, because it is normal in a replay.
	loggedWait = 10 * time.Second
	// stuckTime is how long a task can have a backlog and commit nothing new, before the tasks that wait for it warn.
	stuckTime = time.Minute
)

func (in *instance) logWait(t *runningTask) {
	if t.order.CannotSort() {
		in.warnings.Log("until every task runs with this release, records from a backlog can be joined with later rows of a table")
	}
	w, waits := t.order.Wait()
	if !waits || time.Since(w.Since) < loggedWait {
		return
	}
	args := []any{"task", w.Task, "topic", w.Input.Topic, "partition", w.Input.Number, "lag", w.Lag,
		"waiting_task", t.id, "waited", time.Since(w.Since).Round(time.Second)}
	const isBehind = "windows and joins wait for a task that is behind"
	if time.Since(w.MovedAt) > stuckTime+in.config.CommitInterval {
		in.warnings.Log("windows and joins wait for a task that has a backlog, but does not move: see whether it restores, is paused or fails",
			args...)
	} else if in.warnings.IsDue(isBehind) {
		in.logger.Info(isBehind, args...)
	}
}

func (in *instance) logUnordered(t *runningTask) {
	before, now := t.unordered, t.order.Unordered()
	t.unordered = now
	if now.Overflow > before.Overflow {
		in.warnings.Log("too many records wait to be sorted, so some may be joined with a later row of a table",
			"remedy", "fix the task that is behind, and reset the application to compute the results again", "task", t.id, "so_far", now.Total())
	}
	if now.Overdue > before.Overdue {
		in.warnings.Log("records go on out of order or windows close early, because they have waited too long for another task",
			"task", t.id, "so_far", now.Total(), "remedy", "fix the task that is behind, or raise Config.MaxUpstreamWait")
	}
	const overtaken = "records have crossed a repartition topic after later ones had gone on: " +
		"the cause can be a wrong clock, a repeat after a crash, or the limit on waiting for other tasks"
	if now.Overtaken > before.Overtaken && in.warnings.IsDue(overtaken) {
		in.logger.Info(overtaken, "task", t.id, "so_far", now.Total(), "remedy", "check the clocks, and Config.MaxUpstreamWait")
	}
}

// warnOfGaps is called for a task that stops. Config.IgnoreUpstreamTime is how users prepare to go back.
func (in *instance) warnOfGaps(t *runningTask) {
	if in.config.IgnoreUpstreamTime && t.order.HasGaps() {
		in.logger.Warn("a task stops before it has caught up with the records that it took out of turn: "+
			"Java or an earlier release would repeat them, so run this version until it has no lag", "task", t.id)
	}
}
