package order

import (
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"time"
)

// A task that has processed all its input can still hold results back, such as the unmatched records of a left join. They
// will be written with their old timestamps. So each task's marks have the earliest one that it holds for each repartition
// topic, and each frontier has the earliest of all upstream tasks. Such a record may also be on its way through a
// repartition topic further up. A task that has yet to read it says how far its own input is released.
//
// This limit is apart from the horizon. It can stay an hour behind, and neither sweeps nor lookups should wait that long.

// NothingHeld is the earliest timestamp of no records.
const NothingHeld = math.MaxInt64

// hold is the earliest record that is held back, or still on its way, before a repartition topic.
type hold struct {
	time  int64
	input Partition // of the task that has it
}

const releasedEntry = "released"

// heldEntry returns the name of the mark for a repartition topic. Brokers limit the size of the metadata.
func heldEntry(s *Source) string {
	return fmt.Sprintf("held%08x", crc32.ChecksumIEEE([]byte(s.Partitions[0].Topic)))
}

// holdMarks returns the entries of an input, without a prefix.
func (t *Task) holdMarks(q *Queue) map[string]int64 {
	entries := map[string]int64{}
	if t.plan == nil {
		return entries
	}
	for _, s := range t.plan.awaited {
		if s.FollowsHolder && slices.Contains(s.Feeders, q.source) {
			entries[heldEntry(s)] = t.EarliestHeld(s.Partitions[0].Topic)
			if q.source.FollowsHolder {
				entries[releasedEntry], _ = t.HeldUpstream(q.Topic)
			}
		}
	}
	return entries
}

// holdEntry returns an entry of holdMarks, as it counts for the records of a repartition topic.
func (m inputMarks) holdEntry(name string, s *Source) int64 {
	prefix := entryPrefix
	if _, hasProgress := m.entries[progressOffset]; hasProgress && !s.FollowsCache {
		prefix = progressPrefix
	}
	if at, found := m.entries[prefix+name]; found {
		return at
	}
	return NothingHeld // the task has not begun, or runs with Java or an earlier release
}

func (o *Observation) holdBefore(s *Source) hold {
	earliest := hold{time: NothingHeld}
	if !s.FollowsHolder {
		return earliest
	}
	name := heldEntry(s)
	for _, f := range s.Feeders {
		if further := o.holdBefore(f); further.time < earliest.time {
			earliest = further
		}
		for _, p := range f.Partitions {
			m := o.marks[p]
			at := m.holdEntry(name, s)
			if m.towards(s).offset < o.ends[p] {
				at = min(at, m.holdEntry(releasedEntry, s))
			}
			if at < earliest.time {
				earliest = hold{at, p}
			}
		}
	}
	return earliest
}

// HeldUpstream returns up to where time may pass behind a topic as its records come, and the earliest timestamp that was
// still to come at the last observation.
func (t *Task) HeldUpstream(topic string) (released, earliestHeld int64) {
	i := slices.IndexFunc(t.inputs, func(q *Queue) bool { return q.Topic == topic })
	if i < 0 {
		return -1, 0
	}
	q := t.inputs[i]
	if q.upstream == nil {
		return NothingHeld, NothingHeld
	}
	q.countFrontiers()
	u := q.upstream
	waived := u.holdWait.waived
	if expired := t.waits.expired; expired != nil {
		waived = max(waived, expired.streamTime-q.source.Holdback)
	}
	sorted := q.sorter.lowestTime()
	return min(max(u.released, waived), sorted), min(max(u.held, waived), sorted)
}

// holdWait follows the wait for a task whose held results are older than its operators explain: its input is quiet, or
// its clock is behind.
type holdWait struct {
	since  time.Time // zero if there is none
	until  int64     // the results before this time were needed at its start
	input  Partition
	waived int64 // time may pass up to here because of Settings.MaxUpstreamWait
}

// noteHold applies an observation to the wait of an input.
func (t *Task) noteHold(q *Queue, h hold, now time.Time) {
	if !q.source.FollowsHolder {
		return
	}
	w := &q.upstream.holdWait
	explained := 2 * q.source.Holdback // a join may look for unmatched records a whole window late
	if limit := t.plan.settings.MaxUpstreamWait; limit > 0 && !w.since.IsZero() && now.Sub(w.since) > limit {
		w.since, w.waived = time.Time{}, w.until
		t.waits.unordered.Overdue++
	}
	if h.time >= w.until-explained {
		w.since = time.Time{}
	}
	if at := q.source.SettledBefore(t.operators.PartitionTime(q.Topic)); w.since.IsZero() && max(h.time, w.waived) < at-explained {
		w.since, w.until = now, at
	}
	w.input = h.input
}

// waitForHolder returns a task's wait for held results.
func (t *Task) waitForHolder() (wait Wait, waits bool) {
	for _, q := range t.inputs {
		if u := q.upstream; u != nil && !u.holdWait.since.IsZero() && t.plan.byTopic[u.holdWait.input.Topic] != nil {
			input := u.holdWait.input
			return Wait{u.holdWait.since, Laggard{Task: t.plan.taskOf(input), Input: input, MovedAt: t.now}}, true
		}
	}
	return Wait{}, false
}

// addPeers notes whose time the holders before a source follow when they are quiet: that of all streams that meet their
// results. The rows of a table can be stamped much later than a stream's records, so they do not count.
func (p *Plan) addPeers(s *Source) {
	var peers []*Source
	for _, other := range p.sources {
		if other == s || other.Subtopology == s.Subtopology && !other.isOnlyTable() {
			peers = other.appendStreams(peers)
		}
	}
	peers = slices.DeleteFunc(peers, func(peer *Source) bool { return peer.isRepartition() || peer.isOnlyTable() })
	for _, before := range s.ancestors() {
		p.peers[before.Subtopology] = append(p.peers[before.Subtopology], peers...)
	}
}

// appendStreams appends a source and its ancestors, but not those that reach it only through a table.
func (s *Source) appendStreams(all []*Source) []*Source {
	all = append(all, s)
	for _, f := range s.Feeders {
		if !f.isOnlyTable() && !slices.Contains(all, f) {
			all = f.appendStreams(all)
		}
	}
	return all
}

func (s *Source) isOnlyTable() bool { return (s.FillsTable || s.LoadsFirst) && !s.LooksUp }

// peersTime returns the highest time among the peers of a subtopology, but none beyond a backlog on the way to it.
func (o *Observation) peersTime(plan *Plan, subtopology int) int64 {
	at := int64(-1)
	for _, peer := range plan.peers[subtopology] {
		for _, p := range peer.Partitions {
			at = max(at, min(o.marks[p].partitionTime, o.marks[p].committed.time))
		}
	}
	for _, s := range plan.sources {
		if s.Subtopology == subtopology {
			for _, before := range s.ancestors() {
				at = min(at, o.backlogTime(before.Partitions...))
			}
		}
	}
	return at
}

// backlogTime returns the lowest time of the tasks that have records to process in some inputs.
func (o *Observation) backlogTime(inputs ...Partition) int64 {
	lowest := int64(math.MaxInt64)
	for _, p := range inputs {
		if m := o.marks[p].committed; m.offset < o.ends[p] {
			lowest = min(lowest, m.time)
		}
	}
	return lowest
}

// maxObservationAge is the age from which an observation may hide an outage, in which producers are waiting too.
const maxObservationAge = 5 * time.Second

// OthersTime returns the time that the tasks beside this one have reached, if it has no earlier input, or -1.
func (t *Task) OthersTime() int64 {
	if t.observed == nil || t.now.Sub(t.observed.at) > max(maxObservationAge, 2*time.Duration(len(t.plan.Inputs))*intervalPerInput) {
		return -1
	}
	at := t.peersTime
	for _, q := range t.inputs {
		at = min(at, t.observed.backlogTime(q.Partition))
	}
	return at
}
