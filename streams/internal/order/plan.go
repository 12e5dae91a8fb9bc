package order

import (
	"cmp"
	"slices"
	"time"

	"github.com/gregorhq/gregor/streams/internal/engine"
)

// Partition is a partition of a topic.
type Partition = engine.Partition

// TaskID identifies a task.
type TaskID = engine.TaskID

// Source describes a source node of a topology, with its topics in the cluster.
type Source struct {
	Subtopology int
	Partitions  []Partition
	IsPattern   bool // a topic with earlier records can join it at any time

	LooksUp, FillsTable bool // its records reach the stream's or the table's side of a stream-table join
	LoadsFirst          bool // its records come before those of other sources, whatever their timestamps; see tables.go

	// Only the source of a repartition topic has the other fields.
	Feeders        []*Source // the sources whose records are written to it
	NeedsTime      bool      // results behind it depend on its time
	FollowsCache   bool      // a cache can hold its records back until their task commits
	FollowsHolder  bool      // operators before it hold results back, and others behind it wait for them
	CarriesChanges bool      // it has the old and new values of rows
	CarriesBlocks  bool      // each record has rows of many times, so its timestamp does not order them among those of other inputs
	Holdback       int64     // how many milliseconds behind their time the operators before it emit results
	// SettledBefore returns the timestamp before which the operators behind it need all held results at a time.
	SettledBefore func(now int64) int64

	meetsOtherBlocks bool
}

func (s *Source) isRepartition() bool { return len(s.Feeders) > 0 }

// isInterleaved reports whether a partition of a repartition topic has the records of several upstream tasks, or of topics
// that a pattern matches one after the other. The blocks of several inputs are like that too.
func (s *Source) isInterleaved() bool {
	return s.meetsOtherBlocks || slices.ContainsFunc(s.Feeders, func(f *Source) bool {
		hasSeveralTasks := slices.ContainsFunc(f.Partitions, func(p Partition) bool { return p.Number > 0 })
		return hasSeveralTasks || f.IsPattern || f.isInterleaved()
	})
}

func (s *Source) meetsTable() bool { return s.isInterleaved() && (s.LooksUp || s.FillsTable) }

// sorts is false for the changes of rows, which stay in order whatever their timestamps.
func (s *Source) sorts() bool { return s.meetsTable() && !s.CarriesChanges }

// tieRank orders records with equal timestamps: tables come before the streams that are joined with them.
func (s *Source) tieRank() (rank int) {
	if s.FillsTable {
		rank--
	}
	if s.LooksUp {
		rank++
	}
	return rank
}

// ancestors returns the sources whose records reach s.
func (s *Source) ancestors() []*Source {
	all := []*Source{s}
	for i := 0; i < len(all); i++ {
		for _, f := range all[i].Feeders {
			if !slices.Contains(all, f) {
				all = append(all, f)
			}
		}
	}
	return all[1:]
}

// Settings are those of streams.Config.
type Settings struct {
	IgnoreUpstreamTime bool
	MaxTaskIdle        time.Duration
	MaxUpstreamWait    time.Duration
	IdleTimeout        time.Duration
	CommitInterval     time.Duration
	SessionTimeout     time.Duration

	sorterBytes int // tests lower it
}

func (s Settings) ignoresUpstream() bool { return s.IgnoreUpstreamTime || s.MaxTaskIdle < 0 }

// Plan says which tasks wait for which. It is immutable.
type Plan struct {
	Inputs []Partition // all that the group reads

	settings Settings
	sources  []*Source // as the topology declares them
	byTopic  map[string]*Source
	awaited  []*Source // the sources whose tasks wait for those upstream
	// readers has, for each subtopology that reads only external topics, the awaited sources that its records reach.
	readers map[int][]*Source
	origins map[int][]*Source // the external sources that each subtopology waits for
	streams map[int][]*Source // those of its origins that are not only looked up on the way
	peers   map[int][]*Source // see addPeers
	watched map[int]bool      // the subtopologies that wait, or are waited for
}

// NewPlan returns the plan for a topology's sources, without those of global stores.
func NewPlan(sources []*Source, settings Settings) *Plan {
	settings.sorterBytes = cmp.Or(settings.sorterBytes, maxSortedBytes)
	p := &Plan{settings: settings, sources: sources, byTopic: map[string]*Source{}, readers: map[int][]*Source{},
		origins: map[int][]*Source{}, streams: map[int][]*Source{}, peers: map[int][]*Source{}, watched: map[int]bool{}}
	topics, readsRepartition := map[int]int{}, map[int]bool{}
	for _, s := range sources {
		p.Inputs = append(p.Inputs, s.Partitions...)
		readsRepartition[s.Subtopology] = readsRepartition[s.Subtopology] || s.isRepartition()
		for _, in := range s.Partitions {
			if in.Number == 0 {
				p.byTopic[in.Topic] = s
				topics[s.Subtopology]++
			}
		}
	}
	keepsOrder := !settings.ignoresUpstream()
	for _, s := range sources {
		meetsOtherInputs := topics[s.Subtopology] > 1
		s.meetsOtherBlocks = s.CarriesBlocks && s.isRepartition() && meetsOtherInputs
		mayLookIdle := settings.IdleTimeout > 0 // while its writer is still at work
		mayBeOvertaken := meetsOtherInputs || s.isInterleaved() || s.FollowsHolder || mayLookIdle
		if s.NeedsTime && (keepsOrder || s.LoadsFirst) && mayBeOvertaken {
			p.await(s, readsRepartition)
		}
	}
	return p
}

func (p *Plan) await(s *Source, readsRepartition map[int]bool) {
	p.awaited = append(p.awaited, s)
	p.watched[s.Subtopology] = true
	if s.FollowsHolder {
		p.addPeers(s)
	}
	streams := s.appendStreams(nil)
	for _, before := range s.ancestors() {
		g := before.Subtopology
		p.watched[g] = true
		if !before.isRepartition() && !s.LoadsFirst { // its timestamps say nothing of the other inputs
			p.origins[s.Subtopology] = append(p.origins[s.Subtopology], before)
			if slices.Contains(streams, before) {
				p.streams[s.Subtopology] = append(p.streams[s.Subtopology], before)
			}
		}
		if !readsRepartition[g] && !slices.Contains(p.readers[g], s) && !p.loadsTableFor(g, s) {
			p.readers[g] = append(p.readers[g], s)
		}
	}
}

// HasWaits reports whether any task waits for upstream tasks.
func (p *Plan) HasWaits() bool { return len(p.awaited) > 0 }

// HoldsRecords reports whether records wait for upstream tasks, and not only the time of windows.
func (p *Plan) HoldsRecords() bool {
	return slices.ContainsFunc(p.awaited, func(s *Source) bool { return s.LooksUp || s.FillsTable || s.LoadsFirst || !s.isInterleaved() })
}

// WaitsForCaches reports whether any task waits for records that a cache can hold back.
func (p *Plan) WaitsForCaches() bool {
	return slices.ContainsFunc(p.awaited, func(s *Source) bool {
		return s.FollowsCache || slices.ContainsFunc(s.ancestors(), func(before *Source) bool { return before.FollowsCache })
	})
}

// IsWatched reports whether other tasks follow the progress of a subtopology.
func (p *Plan) IsWatched(subtopology int) bool { return p.watched[subtopology] }

// NeedsHorizon reports whether the tasks of a subtopology hold their time back. If each input has only one writer, which holds
// no results back, it is enough to wait for them. The same records are then late in every run, and in Java.
func (p *Plan) NeedsHorizon(subtopology int) bool {
	return slices.ContainsFunc(p.awaited, func(s *Source) bool {
		return s.Subtopology == subtopology && (s.isInterleaved() || s.FollowsHolder)
	})
}

// HasOneWriter reports whether the readers of a repartition topic take their time from its records, which is right only as long
// as they all come from one task.
func (p *Plan) HasOneWriter(topic string) bool {
	s := p.byTopic[topic]
	return s != nil && s.NeedsTime && !p.settings.ignoresUpstream() && !s.isInterleaved()
}

// FeedsRepartition reports whether the records of a topic are written to a repartition topic.
func (p *Plan) FeedsRepartition(topic string) bool {
	return slices.ContainsFunc(p.sources, func(s *Source) bool { return slices.Contains(s.Feeders, p.byTopic[topic]) })
}

func (p *Plan) taskOf(in Partition) TaskID {
	return TaskID{Subtopology: p.byTopic[in.Topic].Subtopology, Partition: in.Number}
}

// writersOf returns how many tasks can have a lead over a source.
func (p *Plan) writersOf(s *Source) int {
	tasks := map[TaskID]bool{}
	for _, before := range s.ancestors() {
		for _, in := range before.Partitions {
			if !before.isRepartition() {
				tasks[p.taskOf(in)] = true
			}
		}
	}
	return len(tasks)
}
