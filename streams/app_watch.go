package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/streams/internal/balancer"
	"github.com/gregorhq/gregor/streams/internal/order"
)

// The main loop observes the whole application in the background, and passes the results to package order.

// observed is the result of observe. The observation counts only if err is nil.
type observed struct {
	*order.Observation
	listed int // the partitions whose metadata it has read
	err    error
}

// upstreamWatch makes the observations of one session. Only the main loop uses it.
type upstreamWatch struct {
	*instance
	tasks         taskSet
	background    *sync.WaitGroup // has the observations
	isLocal       func(taskID) bool
	clientChooses func(topic string) bool

	*order.Watch // nil before the first turn
	askedAt      time.Time
	failingSince time.Time
	answer       chan observed // nil unless an observation is under way

	// See app_new_inputs.go.
	restsUntil     time.Time
	uncheckedSince time.Time
	checkedGroup   *balancer.GroupInfo
}

func (w *upstreamWatch) isNeeded() bool { return w.Watch != nil && w.Plan().HasWaits() }

func (tasks taskSet) ordered() []*order.Task {
	ordered := make([]*order.Task, 0, len(tasks))
	for _, t := range tasks {
		ordered = append(ordered, t.order)
	}
	return ordered
}

// takeObservation applies an observation, if one has arrived.
func (w *upstreamWatch) takeObservation() {
	select {
	case o := <-w.answer:
		w.applyObservation(o)
	default:
	}
}

func (w *upstreamWatch) applyObservation(o observed) {
	w.answer, w.restsUntil = nil, w.askedAt.Add(time.Duration(o.listed)*timePerListedPartition)
	switch {
	case o.err == nil:
		w.failingSince = time.Time{}
		w.Apply(o.Observation, w.tasks.ordered(), w.isLocal, time.Now())
	case w.failingSince.IsZero(): // brokers may not know a new topic yet
		w.failingSince = time.Now()
	case time.Since(w.failingSince) > endsTimeout:
		w.warnings.Log("cannot tell how far the other tasks are, so time stands still behind repartition topics", "error", o.err)
	}
	for _, t := range w.tasks {
		w.logWait(t)
		w.logUnordered(t)
	}
}

// planObservation starts an observation if one is due. It returns how long the main loop may sleep.
func (w *upstreamWatch) planObservation(ctx context.Context, longest time.Duration) (sleep time.Duration) {
	layout := w.layout.Load()
	if w.answer != nil {
		return min(max(time.Since(w.askedAt), shortPoll), roundTime)
	}
	if w.Watch == nil || w.Plan() != layout.plan {
		w.Watch = order.NewWatch(layout.plan)
	}
	if !w.isNeeded() || len(w.tasks) == 0 {
		return longest
	}
	if left := max(time.Until(w.Due(w.tasks.ordered())), time.Until(w.restsUntil)); left > 0 {
		return min(max(left, shortPoll), longest)
	}
	w.startObservation(ctx, layout)
	return shortPoll
}

func (w *upstreamWatch) startObservation(ctx context.Context, layout *topicLayout) {
	answer := make(chan observed, 1)
	w.askedAt, w.answer = time.Now(), answer
	w.Begin(w.tasks.ordered(), w.askedAt)
	w.background.Go(func() { answer <- w.observe(ctx, layout) })
}

// observe looks for new inputs last, so that it knows of all that had records when it read the ends.
func (w *upstreamWatch) observe(ctx context.Context, layout *topicLayout) (o observed) {
	ctx, cancel := context.WithTimeout(ctx, endsTimeout)
	defer cancel()
	if o.Observation, o.err = w.readProgress(ctx, layout); o.err == nil {
		o.listed, o.err = w.requireKnownInputs(ctx, layout)
	}
	return o
}

// readProgress reads the commits and the high watermarks of all inputs. Last stable offsets would hide a backlog, and in a repartition
// topic also the records of a commit that is already visible.
func (w *upstreamWatch) readProgress(ctx context.Context, layout *topicLayout) (*order.Observation, error) {
	fetched, err := w.brokers.Admin.FetchOffsets(ctx, w.config.ApplicationID)
	if err := cmp.Or(err, fetched.Error()); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, err
	}
	ends, err := w.endsOf(ctx, layout.plan.Inputs, false)
	if err != nil {
		return nil, err
	}
	commits := map[partition]order.Commit{}
	var unchosen []partition
	for _, p := range layout.plan.Inputs {
		if commit, ok := fetched.Lookup(p.Topic, p.Number); ok && commit.At >= 0 {
			commits[p] = order.Commit{Offset: commit.At, Metadata: commit.Metadata}
		} else if w.clientChooses(p.Topic) { // it may start at the end, and then commits nothing until a record comes
			unchosen = append(unchosen, p)
		}
	}
	starts, err := w.endsOf(ctx, unchosen, w.brokers.ReadsCommitted())
	if err != nil {
		return nil, err
	}
	for p, start := range starts {
		commits[p] = order.Commit{Offset: min(start, ends[p])}
	}
	return order.NewObservation(layout.plan, commits, ends), nil
}

// endsOf returns the last stable offsets or the high watermarks of all of some inputs.
func (in *instance) endsOf(ctx context.Context, inputs []partition, stable bool) (map[partition]int64, error) {
	ends := map[partition]int64{}
	in.brokers.AddEnds(ctx, ends, inputs, stable)
	for _, p := range inputs {
		if _, known := ends[p]; !known {
			return nil, fmt.Errorf("%s-%d: %w", p.Topic, p.Number, kerr.LeaderNotAvailable)
		}
	}
	in.shorten(ends)
	return ends, nil
}
