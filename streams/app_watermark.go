package streams

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// How time crosses a repartition topic
//
// Each partition of a repartition topic interleaves the records of all upstream tasks. When these work off a backlog, one
// can be hours ahead of another. If the highest timestamp were the reader's time, the slower task's records would all be
// late. So the reader needs a watermark: a time before which no more records will come.
//
// The topic cannot carry it, because Java would not understand such a record. But each task commits its time with its
// offsets (app_marks.go), after its results are written. So an instance reads the group's commits, and then the ends of all
// topics. That gives a frontier: once the reader has come to the repartition topic's end as it was then, nothing can follow
// that is earlier than the slowest upstream task with a backlog.
//
// "Backlog" needs care. A busy input always has some, and its clock may be days off; it must not hold up the others for
// ever. A sweep therefore fixes the ends of the inputs, and waits only for the tasks that have not come that far. Whatever
// is written later is taken to be later. Where one repartition topic feeds another, its ends are fixed once its own
// writers are done. When all are done, the sweep is complete: everything that was there at its start has arrived, whatever
// its timestamp, and a new sweep begins. An idle input is done at once. Each observation also makes a sweep of its own,
// which is what keeps a live application's delay to one commit.
//
// Three things follow from the watermark:
//   - Windows close and rows expire only up to it (task_horizon.go). Their records need not wait, and keep their order.
//   - A task's other inputs wait for it, and the records that are joined with a table are sorted (app_order_held.go).
//   - A task that gets far ahead of its readers' time pauses (app_lead.go).

// A frontier is a promise about a partition of a repartition topic. It counts once the records before end are consumed.
type frontier struct {
	end int64
	// No later record comes from an input before this time. That is said only to the records that the observation has seen:
	// after a wrong timestamp, or for a backfill, the next promise is lower.
	time     int64
	observed *observation
	// horizon is lower than time if upstream operators hold results back, like the final result of a window.
	horizon int64
	// cleared is set by a complete sweep: the task's records before these offsets need not wait for any other.
	cleared map[partition]int64
}

// sweep follows the input that existed at one moment on its way to a repartition topic.
type sweep struct {
	source      *node
	ends        map[partition]int64
	streamTimes map[*runningTask]int64        // of this instance's tasks, at the start
	existed     int64                         // the highest timestamp that is known to have been in the inputs at the start
	laterEnds   map[*node]map[partition]int64 // of the repartition topics on the way whose writers are done
	reached     map[partition]int64           // the stream time of a task when it had come to the end of an input

	slowest      partition
	slowestMark  mark
	slowestSince time.Time
}

func newSweep(plan *timePlan, source *node, o *observation, streamTimes map[*runningTask]int64) *sweep {
	s := &sweep{source: source, ends: o.ends, streamTimes: streamTimes, laterEnds: map[*node]map[partition]int64{},
		reached: map[partition]int64{}}
	for _, origin := range originsOfSource(source) {
		for _, p := range plan.partitions[origin] {
			s.existed = max(s.existed, o.marks[p].time)
		}
	}
	return s
}

// unfinished returns the inputs from which records of the sweep have yet to reach a repartition topic.
func (s *sweep) unfinished(plan *timePlan, o *observation, source *node) (inputs []partition) {
	for _, f := range source.feeders {
		if f.internal && s.laterEnds[f] == nil {
			if earlier := s.unfinished(plan, o, f); len(earlier) > 0 {
				inputs = append(append(inputs, earlier...), o.busy(plan.partitions[f])...)
				continue
			}
			s.laterEnds[f] = o.ends
		}
		ends := s.ends
		if f.internal {
			ends = s.laterEnds[f]
		}
		for _, p := range plan.partitions[f] {
			m := o.marks[p]
			if !f.internal && m.offset < ends[p] {
				s.existed = max(s.existed, m.time)
			}
			if !s.isDone(p, m, ends[p]) {
				inputs = append(inputs, p)
			}
		}
	}
	return inputs
}

// isDone reports whether a task has processed an input up to an end, and its horizon holds no result of that back.
func (s *sweep) isDone(p partition, m mark, end int64) bool {
	if m.offset < end {
		return false
	}
	if _, known := s.reached[p]; !known {
		s.reached[p] = m.streamTime
	}
	return m.horizon >= s.reached[p]
}

// busy returns the inputs whose tasks have records to process, or results to release.
func (o *observation) busy(inputs []partition) []partition {
	return slices.DeleteFunc(slices.Clone(inputs), func(p partition) bool {
		m := o.marks[p]
		return m.offset >= o.ends[p] && m.horizon >= m.streamTime
	})
}

// advance gives the tasks that read the sweep's topic their next frontier. It reports whether the sweep is complete.
func (s *sweep) advance(plan *timePlan, o *observation, tasks map[TaskID]*runningTask) (complete bool) {
	unfinished := s.unfinished(plan, o, s.source)
	complete = len(unfinished) == 0
	watermark := s.existed
	if !complete {
		slowest := slices.MinFunc(unfinished, func(x, y partition) int { return cmp.Compare(o.marks[x].time, o.marks[y].time) })
		watermark = min(watermark, o.marks[slowest].time)
		if slowest != s.slowest || o.marks[slowest] != s.slowestMark {
			s.slowest, s.slowestMark, s.slowestSince = slowest, o.marks[slowest], time.Now()
		}
	}
	for _, p := range plan.partitions[s.source] {
		t := tasks[TaskID{s.source.subtopology, p.number}]
		if t == nil || t.queues[p] == nil {
			continue
		}
		f := frontier{end: o.ends[p], observed: o, time: watermark, horizon: watermark - s.source.holdback}
		if complete {
			f.horizon, f.cleared = max(f.horizon, s.streamTimes[t]), s.ends
		}
		t.queues[p].upstream.add(f)
	}
	return complete
}

// upstream is what a task knows of the tasks that write to one of its inputs. It is nil if the task does not wait for them.
type upstream struct {
	frontier               // all promises that count
	pending     []frontier // ordered by their ends
	interleaved bool
	idle        bool // the last sweep was complete
}

// maxPendingFrontiers limits the memory of a task that is far behind. Its time then moves in larger steps.
const maxPendingFrontiers = 256

func (u *upstream) add(f frontier) {
	if u == nil {
		return
	}
	u.idle = f.cleared != nil
	if n := len(u.pending); n > 0 && u.pending[n-1].end >= f.end {
		u.pending[n-1].include(f)
		return
	}
	if len(u.pending) == maxPendingFrontiers {
		for i := range maxPendingFrontiers / 2 {
			u.pending[2*i+1].include(u.pending[2*i])
			u.pending[i] = u.pending[2*i+1]
		}
		u.pending = u.pending[:maxPendingFrontiers/2]
	}
	u.pending = append(u.pending, f)
}

// include adds the promise of a frontier whose end is no later.
func (f *frontier) include(other frontier) {
	isNewer := f.observed == nil || other.observed.at.After(f.observed.at)
	if isNewer || other.observed == f.observed && other.time > f.time {
		f.time, f.observed = other.time, other.observed
	}
	if other.cleared != nil && (other.observed == f.observed || f.cleared == nil) {
		f.cleared = other.cleared
	}
	f.horizon = max(f.horizon, other.horizon)
}

// countFrontiers accepts the promises whose records have been processed or sorted.
func (q *inputQueue) countFrontiers() {
	position := max(q.fetched, q.hollow)
	if len(q.waiting) > 0 {
		position = q.waiting[0].Offset
	} else if q.first < 0 { // the client has chosen to start at the end
		position = math.MaxInt64
	}
	u := q.upstream
	for len(u.pending) > 0 && u.pending[0].end <= position {
		u.include(u.pending[0])
		u.pending = u.pending[1:]
	}
}
