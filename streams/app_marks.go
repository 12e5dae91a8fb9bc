package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/streams/internal/layout"
)

// A task tells the others how far it has come by entries in the metadata of its commits. Java keeps entries that it does
// not know, also when they have gone stale. So they count only if they name the offset that they are committed with.
const (
	markOffset  = operatorTimePrefix + "at"
	markTime    = operatorTimePrefix + "time"
	markHorizon = operatorTimePrefix + "horizon"
	markDrained = operatorTimePrefix + "drained"
	markAhead   = operatorTimePrefix + "ahead"
)

// mark is what a commit says of one input of a task.
type mark struct {
	offset     int64 // everything before it has been processed, and the results are written
	streamTime int64
	time       int64 // see outputTime
	horizon    int64 // see task_horizon.go; results for later times may still be held back
	ahead      bool  // the task is about to pause; see app_lead.go
	foreign    bool  // Java or an earlier release has committed this
}

// marksOf returns the entries to commit with an offset.
func (t *runningTask) marksOf(q *inputQueue, offset int64) map[string]int64 {
	entries := map[string]int64{markOffset: offset, markTime: t.outputTime(), markHorizon: t.heldTime()}
	if q.head() == nil && q.hollow > q.fetched {
		entries[markDrained] = q.hollow
	}
	if t.lead.isLarge() {
		entries[markAhead] = 1
	}
	q.sorter.describe(entries, offset)
	return entries
}

// outputTime returns the time from which the task expects to write its next records.
func (t *runningTask) outputTime() int64 {
	if t.hasUpstream {
		return t.watermark - t.recent.shift()
	}
	return t.recent.ofInput() - t.recent.shift()
}

// parseMarks returns the entries of a commit, or nil if it has none that count.
func parseMarks(offset int64, metadata layout.OffsetMetadata) map[string]int64 {
	if at, ok := metadata.Emitted[markOffset]; !ok || at != offset {
		return nil
	}
	return metadata.Emitted
}

// resumeMarks restores what marksOf has committed for an input.
func (t *runningTask) resumeMarks(q *inputQueue) {
	metadata, hasTime := layout.ParseOffsetMetadata(q.metadata)
	entries := parseMarks(q.committed, metadata)
	q.sorter = resumeSorter(entries)
	if entries != nil {
		t.config.horizon.Raise(entries[markHorizon])
		t.watermark = entries[markTime]
	} else if hasTime {
		t.config.horizon.Raise(metadata.Time)
		t.watermark = t.streamTime
		t.moved = true // commit at once, because other tasks wait to see that this release has taken over
	}
	t.recent.timestamps = [2]int64{t.watermark, t.watermark}
}

// observation is the state of the whole application. The commits were read before the ends.
type observation struct {
	at    time.Time
	marks map[partition]mark
	ends  map[partition]int64
}

// observe reads the commits and the ends of all inputs.
func (a *App) observe(ctx context.Context, plan *timePlan, clientChooses map[string]bool) (*observation, error) {
	ctx, cancel := context.WithTimeout(ctx, endsTimeout)
	defer cancel()
	commits, err := a.brokers.admin.FetchOffsets(ctx, a.config.ApplicationID)
	if err := cmp.Or(err, commits.Error()); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, err
	}
	o := &observation{at: time.Now(), marks: map[partition]mark{}}
	if o.ends, err = a.endsOf(ctx, plan); err != nil {
		return nil, err
	}
	streamTimes := map[TaskID]int64{}
	entries := map[partition]map[string]int64{}
	for _, p := range plan.inputs {
		m := mark{}
		if commit, ok := commits.Lookup(p.topic, p.number); ok && commit.At >= 0 {
			metadata, hasTime := layout.ParseOffsetMetadata(commit.Metadata)
			entries[p] = parseMarks(commit.At, metadata)
			m = mark{offset: max(commit.At, entries[p][markDrained]), ahead: entries[p][markAhead] > 0, foreign: hasTime && entries[p] == nil}
			if id, _ := plan.layout.taskOf(p); hasTime {
				streamTimes[id] = max(streamTimes[id], metadata.Time)
			}
		} else if clientChooses[p.topic] { // it may start at the end, and then commits nothing until a record comes
			m.offset = o.ends[p]
		}
		o.marks[p] = m
	}
	for p, m := range o.marks {
		id, _ := plan.layout.taskOf(p)
		m.streamTime, m.time, m.horizon = streamTimes[id], streamTimes[id], streamTimes[id]
		if own := entries[p]; own != nil {
			m.time, m.horizon = max(own[markTime], 0), max(own[markHorizon], 0)
		}
		o.marks[p] = m
	}
	return o, nil
}

// endsOf returns the ends of all inputs. For a repartition topic, that includes open transactions: a commit can be visible
// before the records that belong to it.
func (a *App) endsOf(ctx context.Context, plan *timePlan) (map[partition]int64, error) {
	var stable, all []partition
	for _, p := range plan.inputs {
		if a.brokers.readsCommitted() && !plan.layout.repartition[p.topic] {
			stable = append(stable, p)
		} else {
			all = append(all, p)
		}
	}
	ends := map[partition]int64{}
	a.brokers.addEnds(ctx, ends, stable, true)
	a.brokers.addEnds(ctx, ends, all, false)
	for _, p := range plan.inputs {
		if _, known := ends[p]; !known {
			return nil, fmt.Errorf("%s-%d: %w", p.topic, p.number, kerr.LeaderNotAvailable)
		}
	}
	return ends, nil
}

// Commits carry the tasks' times, so they must not be rare. Only a task with caches notices them, because they flush. It
// keeps its interval, unless some task is about to pause.
const markInterval, hurriedMarkInterval = time.Second, 100 * time.Millisecond

// commitInterval returns the time between commits of all tasks.
func (a *App) commitInterval(w *upstreamWatch) time.Duration {
	interval := a.config.CommitInterval
	if !w.isNeeded() {
		return interval
	}
	hurried, hasCaches := w.hurried, false
	for _, t := range a.tasks {
		hurried, hasCaches = hurried || t.lead.isLarge(), hasCaches || t.hasCaches
	}
	switch {
	case hurried:
		return min(interval, hurriedMarkInterval)
	case hasCaches:
		return interval
	}
	return min(interval, markInterval)
}

// commitMarks commits the tasks without caches, between the commits of all tasks. In a transaction, that would not help:
// their records become visible only with those of the others.
func (a *App) commitMarks(ctx context.Context, w *upstreamWatch, committedAll time.Time) error {
	isDue := time.Since(committedAll) >= markInterval && time.Since(w.markedAt) >= markInterval
	if !isDue || !w.isNeeded() || a.config.ExactlyOnce {
		return nil
	}
	defer func() { w.markedAt = time.Now() }()
	return a.commitTasks(ctx, slices.DeleteFunc(a.allTasks(), func(t *runningTask) bool { return t.hasCaches }))
}
