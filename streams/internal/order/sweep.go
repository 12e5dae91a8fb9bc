package order

import (
	"cmp"
	"slices"
	"time"
)

// sweep follows the input that existed at one moment on its way to a repartition topic.
type sweep struct {
	source      *Source
	begunAt     time.Time
	ends        map[Partition]int64
	streamTimes map[*Task]int64 // of this instance's tasks, at the start

	existed   int64                           // the highest timestamp that is known to have been in the inputs at the start
	inStreams int64                           // the same without the tables on the way, which can be far ahead of the records that pass them
	laterEnds map[*Source]map[Partition]int64 // of the repartition topics on the way whose writers are done
	reached   map[Partition]int64             // the stream time of a task when it had come to the end of an input
	laggard   *Laggard                        // nil once the sweep is complete
}

// Laggard is the slowest of the upstream tasks that have a backlog.
type Laggard struct {
	Task    TaskID
	Input   Partition
	Lag     int64 // offsets
	MovedAt time.Time

	mark mark
}

// backlog is an input from which records of a sweep have yet to arrive.
type backlog struct {
	input Partition
	mark  mark
	// closable is the time of the mark, if that cannot be a table's.
	closable int64
}

func newSweep(plan *Plan, source *Source, o *Observation, streamTimes map[*Task]int64) *sweep {
	s := &sweep{source: source, begunAt: o.at, ends: o.ends, streamTimes: streamTimes,
		laterEnds: map[*Source]map[Partition]int64{}, reached: map[Partition]int64{}}
	// The reader's other repartition topics count too. Otherwise, an idle one would hold its time, and their writers would pause.
	for _, origin := range plan.origins[source.Subtopology] {
		for _, p := range origin.Partitions {
			s.noteExisting(plan, origin, o.marks[p].progress.time)
		}
	}
	return s
}

func (s *sweep) noteExisting(plan *Plan, origin *Source, at int64) {
	s.existed = max(s.existed, at)
	isLookedUp := slices.Contains(plan.origins[s.source.Subtopology], origin) && !slices.Contains(plan.streams[s.source.Subtopology], origin)
	if !isLookedUp {
		s.inStreams = max(s.inStreams, at)
	}
}

// advance applies an observation. It returns the watermark, and up to where windows may close. That never goes back, so no table must move it.
func (s *sweep) advance(plan *Plan, o *Observation) (watermark, closable int64) {
	backlogs := s.backlogs(plan, o, s.source)
	if len(backlogs) == 0 {
		s.laggard = nil
		return s.existed, s.inStreams
	}
	watermark, closable = min(s.existed, slowestOf(backlogs).mark.time), s.inStreams
	for _, b := range backlogs {
		closable = min(closable, b.closable)
	}
	// A task on the way has a lower time than the one that it waits for, but is not the cause.
	atOrigins := slices.DeleteFunc(slices.Clone(backlogs), func(b backlog) bool { return plan.byTopic[b.input.Topic].isRepartition() })
	if len(atOrigins) > 0 {
		backlogs = atOrigins
	}
	slowest, last := slowestOf(backlogs), s.laggard
	s.laggard = &Laggard{Task: plan.taskOf(slowest.input), Input: slowest.input, Lag: max(o.ends[slowest.input]-slowest.mark.offset, 0),
		MovedAt: o.at, mark: slowest.mark}
	if last != nil && last.Input == slowest.input && last.mark == slowest.mark {
		s.laggard.MovedAt = last.MovedAt
	}
	return watermark, closable
}

func slowestOf(backlogs []backlog) backlog {
	return slices.MinFunc(backlogs, func(x, y backlog) int { return cmp.Compare(x.mark.time, y.mark.time) })
}

// backlogs returns those before a repartition topic. The ones that are further upstream come first.
func (s *sweep) backlogs(plan *Plan, o *Observation, source *Source) (all []backlog) {
	for _, f := range source.Feeders {
		ends := s.ends
		if f.isRepartition() {
			if s.laterEnds[f] == nil {
				earlier := s.backlogs(plan, o, f)
				all = append(all, earlier...)
				if len(earlier) == 0 {
					s.laterEnds[f] = o.ends
				}
			}
			ends = s.laterEnds[f]
		}
		for _, p := range f.Partitions {
			m := o.marks[p].towards(source)
			if !f.isRepartition() && m.offset < ends[p] {
				s.noteExisting(plan, f, m.time)
			}
			// A task that has caught up takes its time from all its inputs. That of a table says nothing of the stream's next records.
			closable := m.time
			if f.isRepartition() && f.LooksUp {
				closable = min(m.time, o.marks[p].partitionTime)
			}
			if hasTablesTime := m.time > s.existed; hasTablesTime {
				m.time = closable
			}
			hasBacklog := m.isBusy(o.ends[p])
			if isFixed := ends != nil; isFixed {
				hasBacklog = !s.isDone(p, m, ends[p])
			}
			if hasBacklog {
				all = append(all, backlog{p, m, closable})
			}
		}
	}
	return all
}

// isDone reports whether a task has processed an input up to an end, and its horizon holds no result of that back.
func (s *sweep) isDone(p Partition, m mark, end int64) bool {
	if m.offset < end {
		return false
	}
	if reached, known := s.reached[p]; !known || m.streamTime < reached { // a restart takes progress back
		s.reached[p] = m.streamTime
	}
	return m.horizon >= s.reached[p]
}
