package order

import (
	"slices"
	"time"
)

// Watch passes an instance's observations to its tasks. Only one observation may be under way.
type Watch struct {
	plan        *Plan
	sweeps      map[*Source][]*sweep // those that are not complete, oldest first
	begunAt     time.Time
	streamTimes map[*Task]int64 // at that time
	oldReleases oldReleases
	hurried     bool // a task of the application is about to pause
}

// NewWatch returns a watch for the observations of a plan.
func NewWatch(plan *Plan) *Watch { return &Watch{plan: plan, sweeps: map[*Source][]*sweep{}} }

// Plan returns the plan of the watch.
func (w *Watch) Plan() *Plan { return w.plan }

const (
	minInterval, hurriedInterval = 10 * time.Millisecond, 100 * time.Millisecond
	// progressInterval is about how much later a live result comes for each repartition topic.
	progressInterval = 250 * time.Millisecond
	// restingInterval is the time between observations while no task of the instance waits for one.
	restingInterval = time.Second
	// intervalPerInput limits what an instance reads in a second, because an observation has all inputs of the application.
	intervalPerInput = time.Millisecond
)

func (w *Watch) forSize(interval time.Duration) time.Duration {
	return max(interval, time.Duration(len(w.plan.Inputs))*intervalPerInput)
}

// Due returns when the next observation should begin.
func (w *Watch) Due(tasks []*Task) time.Time {
	interval := restingInterval
	for _, t := range tasks {
		if t.awaitsUpstream() || t.lead.needsNews() {
			interval = min(max(w.plan.settings.CommitInterval/5, minInterval), hurriedInterval)
		} else if t.hasUpstream && (w.plan.settings.IdleTimeout > 0 || t.AwaitsClock) {
			interval = min(interval, progressInterval)
		}
	}
	return w.begunAt.Add(w.forSize(interval))
}

// ProgressInterval returns how often the tasks should publish their progress. In a hurry, some task will pause otherwise.
func (w *Watch) ProgressInterval(tasks []*Task) (interval time.Duration, hurry bool) {
	if w.hurried || slices.ContainsFunc(tasks, func(t *Task) bool { return t.lead.isLarge() }) {
		return hurriedInterval, true
	}
	return w.forSize(progressInterval), false
}

// Begin is called before the app reads the commits for an observation.
func (w *Watch) Begin(tasks []*Task, now time.Time) {
	w.begunAt, w.streamTimes = now, map[*Task]int64{}
	for _, t := range tasks {
		w.streamTimes[t] = t.operators.StreamTime()
		if t.lead != nil {
			t.lead.observable = t.lead.published
		}
	}
}

// Apply passes on the observation that was begun last. isLocal also knows the instance's tasks that are still starting.
func (w *Watch) Apply(o *Observation, tasks []*Task, isLocal func(TaskID) bool, now time.Time) {
	o.at = w.begunAt
	for _, source := range w.plan.awaited {
		w.advance(source, o, tasks)
	}
	w.hurried = false
	for _, m := range o.marks {
		w.hurried = w.hurried || m.ahead
	}
	readersTimes := map[int]int64{}
	for subtopology, readers := range w.plan.readers {
		readersTimes[subtopology] = o.timeOf(readers)
	}
	peersTimes := map[int]int64{}
	for subtopology := range w.plan.peers {
		peersTimes[subtopology] = o.peersTime(w.plan, subtopology)
	}
	sorting := w.oldReleases.permit(w.plan, o, isLocal)
	for _, t := range tasks {
		t.observed, t.sorting, t.peersTime = o, sorting, peersTimes[t.id.Subtopology]
		if t.lead != nil {
			t.lead.confirm(readersTimes[t.id.Subtopology], now)
		}
	}
}

// maxSweeps limits the sweeps of a source. The oldest one stays, so one completes however slow the upstream tasks are.
const maxSweeps = 5

// advance gives the tasks that read a source their next frontier.
func (w *Watch) advance(source *Source, o *Observation, tasks []*Task) {
	var open []*sweep
	var complete *sweep // the latest
	var watermark, closable int64
	for _, s := range append(w.sweeps[source], newSweep(w.plan, source, o, w.streamTimes)) {
		at, until := s.advance(w.plan, o)
		watermark, closable = max(watermark, at), max(closable, until)
		if s.laggard == nil {
			complete, open = s, nil
		} else {
			open = append(open, s)
		}
	}
	if len(open) > maxSweeps {
		isAtOrigins := func(s *sweep) bool { return !w.plan.byTopic[s.laggard.Input.Topic].isRepartition() }
		dropped := 1 + max(slices.IndexFunc(open[1:], isAtOrigins), 0) // the others are nearer to their end
		open = slices.Delete(open, dropped, dropped+1)
	}
	w.sweeps[source] = open
	held := o.holdBefore(source)
	for _, t := range tasks {
		for _, q := range t.inputs {
			u := q.upstream
			if u == nil || w.plan.byTopic[q.Topic] != source {
				continue
			}
			f := frontier{end: o.ends[q.Partition], observed: o, time: watermark, horizon: closable - source.Holdback}
			if complete != nil {
				f.horizon = max(f.horizon, complete.streamTimes[t])
				f.cleared, f.clearedAt, u.sweptAt = complete.ends, complete.begunAt, complete.begunAt
			}
			f.released, f.held = min(f.horizon, held.time), held.time
			u.add(f)
			t.noteHold(q, held, o.at)
			u.laggard = nil
			if len(open) > 0 {
				u.laggard = open[0].laggard
			}
		}
	}
}
