package streams

import (
	"context"
	"time"
)

// The main loop observes the whole application in the background, and passes the results to the sweeps of app_watermark.go.

// observed is the result of App.observe.
type observed struct {
	*observation
	err error
}

// upstreamWatch makes the observations of one session. Only the main loop uses it.
type upstreamWatch struct {
	plan         *timePlan
	sweeps       map[*node]*sweep
	askedAt      time.Time
	markedAt     time.Time // see commitMarks
	failingSince time.Time
	answer       chan observed // nil unless an observation is under way
	// streamTimes are those of the tasks when that observation began.
	streamTimes map[*runningTask]int64
	foreigners  foreigners
	hurried     bool // a task of the application is about to pause
}

func (w *upstreamWatch) isNeeded() bool { return w.plan != nil && len(w.plan.awaited) > 0 }

// slowWatchInterval is the time between observations while no task of the instance waits for one.
const slowWatchInterval = time.Second

// watchInterval returns the time between observations.
func (a *App) watchInterval() time.Duration {
	for _, t := range a.tasks {
		if t.awaitsUpstream() || t.lead.needsNews() {
			return min(max(a.config.CommitInterval/5, 10*time.Millisecond), 100*time.Millisecond)
		}
	}
	return slowWatchInterval
}

// takeObservation applies an observation, if one has arrived.
func (a *App) takeObservation(w *upstreamWatch) {
	select {
	case o := <-w.answer:
		w.answer = nil
		switch {
		case o.err == nil:
			w.failingSince = time.Time{}
			a.applyObservation(w, o.observation)
		case w.failingSince.IsZero(): // brokers may not know a new topic yet
			w.failingSince = time.Now()
		case time.Since(w.failingSince) > endsTimeout:
			a.warnings.log("cannot tell how far the other tasks are, so time stands still behind repartition topics", "error", o.err)
		}
	default:
	}
}

// planObservation starts an observation if one is due. It returns how long the main loop may sleep.
func (a *App) planObservation(ctx context.Context, w *upstreamWatch) (sleep time.Duration) {
	if w.answer != nil {
		return min(max(time.Since(w.askedAt), shortPoll), roundTime)
	}
	if layout := a.layout.Load(); w.plan == nil || w.plan.layout != layout {
		w.plan, w.sweeps = a.topology.planTime(layout, a.config), map[*node]*sweep{}
	}
	if !w.isNeeded() || len(a.tasks) == 0 {
		return roundTime
	}
	if left := a.watchInterval() - time.Since(w.askedAt); left > 0 {
		return min(max(left, shortPoll), roundTime)
	}
	a.startObservation(ctx, w)
	return shortPoll
}

func (a *App) startObservation(ctx context.Context, w *upstreamWatch) {
	w.askedAt, w.answer, w.streamTimes = time.Now(), make(chan observed, 1), map[*runningTask]int64{}
	for _, t := range a.tasks {
		w.streamTimes[t] = t.streamTime
	}
	clientChooses := map[string]bool{}
	for _, topic := range w.plan.layout.sources {
		clientChooses[topic] = a.clientChooses(topic)
	}
	plan, answer := w.plan, w.answer
	a.opening.Go(func() {
		o, err := a.observe(ctx, plan, clientChooses)
		answer <- observed{o, err}
	})
}

// stuckTime is how long a task can have a backlog and commit nothing new, before the tasks that wait for it say so.
const stuckTime = time.Minute

func (a *App) applyObservation(w *upstreamWatch, o *observation) {
	for _, source := range w.plan.awaited {
		if long := w.sweeps[source]; long != nil && long.advance(w.plan, o, a.tasks) {
			delete(w.sweeps, source)
		}
		fresh := newSweep(w.plan, source, o, w.streamTimes)
		if !fresh.advance(w.plan, o, a.tasks) && w.sweeps[source] == nil {
			w.sweeps[source] = fresh
		}
		if s := w.sweeps[source]; s != nil && time.Since(s.slowestSince) > stuckTime+a.config.CommitInterval {
			id, _ := w.plan.layout.taskOf(s.slowest)
			a.warnings.log("windows and joins wait for a task that has a backlog, but does not move: "+
				"see whether it restores, is paused or fails",
				"task", id, "topic", s.slowest.topic, "partition", s.slowest.number, "offset", s.slowestMark.offset, "end", o.ends[s.slowest])
		}
	}
	w.hurried = false
	for _, m := range o.marks {
		w.hurried = w.hurried || m.ahead
	}
	sorting := a.sortPermit(w, o)
	for _, t := range a.tasks {
		t.observedEnds, t.sorting = o.ends, sorting
		t.lead.confirm(o.timeOfReaders(w.plan, t.id.Subtopology))
	}
}
