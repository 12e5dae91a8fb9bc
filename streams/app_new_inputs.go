package streams

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/streams/internal/balancer"
)

// Producers can write to a new partition, or to a new topic that matches a pattern, long before the app's periodic check finds
// it. Meanwhile, time would pass behind the repartition topics, and the new records would be late there.
//
// So each observation ends with a look at the inputs' metadata, and counts only if the layout has all their partitions.
// Otherwise, the instance checks its topics at once, which makes the group assign them. In the new layout, they have a backlog
// and no commit, and the sweeps wait for them as for any slow task.
//
// The readers of a repartition topic with one writer have no horizon, and may make no observations. They look at the metadata
// after each fetch instead, before they process its records. If the input has grown, the session ends, and they start again
// with a horizon.

// timePerListedPartition limits how much metadata an instance reads in a second, because a pattern needs that of all topics.
const timePerListedPartition = 100 * time.Microsecond

// requireKnownInputs returns an error if time depends on a partition that the layout lacks. It also returns how many
// partitions it has listed.
func (in *instance) requireKnownInputs(ctx context.Context, layout *topicLayout) (listed int, err error) {
	awaited := slices.DeleteFunc(slices.Clone(layout.topology.nodes), func(n *node) bool { return !n.awaited })
	sources := layout.topology.inputsReaching(awaited...)
	known := layout.inputsOf(sources)
	asked := known
	if slices.ContainsFunc(sources, func(n *node) bool { return n.pattern != nil }) {
		asked = nil
	}
	existing, err := in.brokers.CurrentTopics(ctx, asked)
	if err != nil {
		return 0, err
	}
	for _, detail := range existing {
		listed += len(detail.Partitions)
	}
	changed, err := layout.newMatches(sources, existing)
	for _, topic := range known {
		detail := existing[topic]
		if len(detail.Partitions) > int(layout.partitions[topic]) {
			changed = append(changed, topic)
		} else if !errors.Is(detail.Err, kerr.UnknownTopicOrPartition) {
			err = errors.Join(err, detail.Err)
		}
	}
	if len(changed) == 0 {
		return listed, err
	}
	in.brokers.RequestTopicCheck()
	const waits = "inputs have new partitions, so windows and joins wait until their tasks have caught up"
	if in.warnings.IsDue(waits) {
		in.logger.Info(waits, "topics", changed)
	}
	return listed, fmt.Errorf("the new partitions of %v have no tasks yet", changed)
}

// newMatches returns the topics that the patterns of some sources match, but that the layout lacks.
func (d *topicLayout) newMatches(sources []*node, existing kadm.TopicDetails) (topics []string, err error) {
	added := &topicLayout{sources: slices.Clip(d.sources), globals: d.globals, matched: map[*node][]string{},
		topics: map[int][]string{}, subtopologyOf: map[string]int{}, fromEnd: map[string]bool{}}
	err = added.matchPatterns(d.topology, existing)
	for _, n := range sources {
		topics = append(topics, added.matched[n]...)
	}
	return topics, err
}

// checkSingleWriters lets tasks process what they have fetched from repartition topics with one writer. It returns false if
// these may have more by now. It releases w.mu while it waits for the brokers.
func (w *upstreamWatch) checkSingleWriters(ctx context.Context) bool {
	layout := w.layout.Load()
	fetched := w.uncheckedInputs(layout)
	if len(fetched) == 0 {
		return true
	}
	w.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, endsTimeout)
	defer cancel()
	askedAt := time.Now()
	_, err := w.requireKnownInputs(ctx, layout)
	w.mu.Lock()
	if err == nil {
		w.uncheckedSince = time.Time{}
		for q, offset := range fetched {
			q.stopAt = offset
		}
	} else if w.uncheckedSince.IsZero() {
		w.uncheckedSince = askedAt
	} else if time.Since(w.uncheckedSince) > endsTimeout {
		w.warnings.Log("cannot tell whether all inputs have tasks, so records wait behind repartition topics", "error", err)
	}
	return err == nil
}

// uncheckedInputs returns the fetched offsets of such inputs, if they have new records or may be about to close idle windows.
func (w *upstreamWatch) uncheckedInputs(layout *topicLayout) map[*inputQueue]int64 {
	fetched, now := map[*inputQueue]int64{}, time.Now()
	for _, t := range w.tasks {
		mayBeIdle := w.config.IdleTimeout > 0 && t.order.Buffered() == 0 && t.order.NeedsEnds(now)
		for _, q := range t.inputs {
			if !layout.plan.HasOneWriter(q.Topic) {
				continue
			}
			if q.stopAt == math.MaxInt64 { // the task has just started
				q.stopAt = 0
			}
			if q.Fetched > q.stopAt || mayBeIdle {
				fetched[q] = q.Fetched
			}
		}
	}
	return fetched
}

// gainsWriters reports whether a repartition topic with one writer has several in the next layout.
func (d *topicLayout) gainsWriters(next *topicLayout) bool {
	return slices.ContainsFunc(d.sources, func(topic string) bool {
		return d.plan.HasOneWriter(topic) && !next.plan.HasOneWriter(topic)
	})
}

// checkGroupInputs checks the topics if another member of a classic group knows more partitions. The leader has to know them
// before it can assign them, and makes no observations if it is paused or has no tasks. The caller holds mu.
func (w *upstreamWatch) checkGroupInputs(g *balancer.GroupInfo) {
	if g != w.checkedGroup && g.Inputs > len(w.layout.Load().plan.Inputs) {
		w.brokers.RequestTopicCheck()
	}
	w.checkedGroup = g
}
