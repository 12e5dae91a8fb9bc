package order

import (
	"maps"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/streamcommit"
	"github.com/gregorhq/gregor/internal/service/manifest"
)

// A task tells the others how far it has come by entries in the metadata of its commits. Java keeps entries that it does
// not know, also when they have gone stale. So they count only if they name the offset that they are committed with.
//
// A commit flushes the caches, so it must not come more often than the program asks for. In between, a task repeats its
// last commit with further entries: its progress. A restart ignores them, and so do the readers of a topic behind a cache.
const (
	entryPrefix    = "~" // cannot begin the name of a store
	progressPrefix = entryPrefix + "+"

	markOffset   = manifest.OffsetEntry
	markTime     = entryPrefix + "time"
	markHorizon  = entryPrefix + "horizon"
	markDrained  = entryPrefix + "drained"
	markAhead    = entryPrefix + "ahead"
	markRefill   = entryPrefix + "refill"
	markNoClocks = entryPrefix + "noclocks"

	progressOffset     = entryPrefix + "+at"
	progressStreamTime = entryPrefix + "+stream"
	progressTime       = entryPrefix + "+time"
	progressHorizon    = entryPrefix + "+horizon"
)

// mark says how far a task has come in one input.
type mark struct {
	offset     int64 // everything before it has been processed, and the results are written
	streamTime int64
	time       int64 // see outputTime
	horizon    int64 // results for later times may still be held back
}

// isBusy reports whether the task has records to process, or results to release.
func (m mark) isBusy(end int64) bool { return m.offset < end || m.horizon < m.streamTime }

// inputMarks is what a commit says of one input.
type inputMarks struct {
	committed mark
	progress  mark // does not hold for the results in caches
	ahead     bool // the task is about to pause; see lead.go
	noClocks  bool // its horizon holds no results back
	foreign   bool // Java or an earlier release has committed this

	partitionTime int64
	entries       map[string]int64 // nil if they do not count
}

// towards returns the mark that holds for the records of a repartition topic.
func (m inputMarks) towards(s *Source) mark {
	holds := m.progress
	if s.FollowsCache {
		holds = m.committed
	}
	if m.noClocks {
		holds.horizon = holds.streamTime
	}
	return holds
}

// Refill returns the metadata of a commit that moves an input back to an offset. Its records up to the other offset then come
// before those of all other inputs, whatever their timestamps.
func Refill(from, until int64) string {
	return streamcommit.Metadata{Time: -1, Emitted: map[string]int64{markOffset: from, markRefill: until}}.Encode()
}

// Marks returns the entries to commit with an offset, once the caches are flushed.
func (t *Task) Marks(q *Queue, offset int64) map[string]int64 {
	entries := map[string]int64{markOffset: offset, markTime: t.outputTime(), markHorizon: t.operators.PassedTime()}
	if end := q.drained(); end > 0 {
		entries[markDrained] = end
	}
	if offset < q.refillUntil {
		entries[markRefill] = q.refillUntil
	}
	for name, at := range t.holdMarks(q) {
		entries[entryPrefix+name] = at
	}
	q.sorter.describe(entries, offset)
	t.describeWaits(entries)
	return entries
}

// drained returns an offset beyond the fetched ones up to which there is nothing to process, or 0.
func (q *Queue) drained() int64 {
	if q.Head() == nil && q.emptyUntil > q.Fetched {
		return q.emptyUntil
	}
	return 0
}

// publishedWait is the age from which a wait appears in the commits, for the console.
const publishedWait = 3 * time.Second

func (t *Task) describeWaits(entries map[string]int64) {
	delete(entries, markNoClocks)
	delete(entries, markAhead)
	delete(entries, manifest.WaitSinceEntry)
	delete(entries, manifest.WaitTaskEntry)
	if t.hasUpstream && !t.operators.HasClocks() {
		entries[markNoClocks] = 1
	}
	if t.lead.isLarge() {
		entries[markAhead] = 1
	}
	if w, waits := t.Wait(); waits && t.now.Sub(w.Since) >= publishedWait {
		entries[manifest.WaitSinceEntry] = w.Since.UnixMilli()
		entries[manifest.WaitTaskEntry] = int64(w.Task.Subtopology)<<32 | int64(w.Task.Partition)
	}
}

// Commit is a committed offset.
type Commit struct {
	Offset   int64
	Metadata string
}

// parse returns the metadata, and reports whether a stream application has written it, and whether its marks count.
func (c Commit) parse() (metadata streamcommit.Metadata, hasTime, hasMarks bool) {
	metadata, hasTime = streamcommit.Parse(c.Metadata)
	at, found := metadata.Emitted[markOffset]
	return metadata, hasTime, found && at == c.Offset
}

// WithProgress returns the metadata with which to repeat the last commit of an input.
func (t *Task) WithProgress(q *Queue, last Commit) string {
	metadata, _, hasMarks := last.parse()
	if !hasMarks {
		return last.Metadata
	}
	entries := metadata.Emitted
	offset, at, horizon := max(last.Offset, q.Next, q.drained()), t.outputTime(), t.operators.PassedTime()
	_, hasProgress := entries[progressOffset]
	hasMoved := offset != max(last.Offset, entries[markDrained]) || at != entries[markTime] || horizon != entries[markHorizon]
	holds := t.holdMarks(q)
	for name, at := range holds {
		hasMoved = hasMoved || at != entries[entryPrefix+name]
	}
	if hasProgress || hasMoved {
		for name, at := range holds {
			entries[progressPrefix+name] = at
		}
		maps.Copy(entries, map[string]int64{progressOffset: offset, progressStreamTime: t.operators.StreamTime(),
			progressTime: at, progressHorizon: horizon})
	}
	t.describeWaits(entries)
	return metadata.Encode()
}

// Resume makes an input go on after its commit, and returns the horizon that the task had then. If the commit has no marks,
// the task should commit at once, because others wait to see that this release has taken over.
func (t *Task) Resume(q *Queue, c Commit) (horizon int64, hasMarks bool) {
	metadata, hasTime, hasMarks := c.parse()
	q.Fetched, q.sorter, horizon = c.Offset, nil, -1
	if hasMarks {
		q.sorter, q.refillUntil = resumeSorter(metadata.Emitted), metadata.Emitted[markRefill]
		horizon, t.watermark = metadata.Emitted[markHorizon], metadata.Emitted[markTime]
	} else if hasTime {
		horizon, t.watermark = metadata.Time, t.operators.StreamTime()
	}
	t.trace.timestamps = [2]int64{t.watermark, t.watermark}
	return horizon, hasMarks
}

// Observation is the state of the whole application.
type Observation struct {
	at    time.Time // when it began
	marks map[Partition]inputMarks
	ends  map[Partition]int64
}

// Ends returns the ends of all inputs. The caller must not change them.
func (o *Observation) Ends() map[Partition]int64 { return o.ends }

// NewObservation takes the commits and the ends of a plan's inputs. The commits must have been read before the ends.
func NewObservation(plan *Plan, commits map[Partition]Commit, ends map[Partition]int64) *Observation {
	o := &Observation{marks: map[Partition]inputMarks{}, ends: ends}
	streamTimes := map[TaskID]int64{}
	entries := map[Partition]map[string]int64{}
	foreign, partitionTimes := map[Partition]bool{}, map[Partition]int64{}
	for _, p := range plan.Inputs {
		metadata, hasTime, hasMarks := commits[p].parse()
		if id := plan.taskOf(p); hasTime {
			streamTimes[id] = max(streamTimes[id], metadata.Time)
		}
		if hasMarks {
			entries[p] = metadata.Emitted
		}
		foreign[p], partitionTimes[p] = hasTime && !hasMarks, metadata.Time
	}
	for _, p := range plan.Inputs {
		own, streamTime := entries[p], streamTimes[plan.taskOf(p)]
		if _, isCommitted := commits[p]; !isCommitted { // the task does not read it yet, so its time says nothing of it
			streamTime = 0
		}
		committed := mark{commits[p].Offset, streamTime, streamTime, streamTime}
		if own != nil {
			committed = mark{max(commits[p].Offset, own[markDrained]), streamTime, max(own[markTime], 0), max(own[markHorizon], 0)}
		}
		m := inputMarks{committed: committed, progress: committed, ahead: own[markAhead] > 0, foreign: foreign[p]}
		m.noClocks, m.partitionTime, m.entries = own[markNoClocks] > 0, partitionTimes[p], own
		if offset, found := own[progressOffset]; found {
			m.progress = mark{offset, max(own[progressStreamTime], 0), max(own[progressTime], 0), max(own[progressHorizon], 0)}
		}
		o.marks[p] = m
	}
	return o
}
