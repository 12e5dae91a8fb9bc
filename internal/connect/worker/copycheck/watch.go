// Package copycheck finds out whether a sink that keeps one row for each key would lack rows or deletions.
//
// Compaction may remove a tombstone delete.retention.ms after it was written, and leaves only a hole in the offsets. A copy that
// has not read it by then keeps a deleted row. But holes are normal, since compaction also removes old values, and transactions
// abort. So a position says when the copy last lacked nothing, and a hole stops the copy only if that is too long ago. To keep that
// time current, a task notes where its partitions end, and waits until it gets there.
//
// A new copy needs no tombstone that was removed before it began. It needs the topic's start instead; see start.go.
package copycheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit"
)

const (
	// surveyInterval is how often a task notes the ends of its partitions.
	surveyInterval = 10 * time.Second
	// leastRetention applies to a task that keeps up, because it is only as current as its surveys.
	leastRetention = 3 * surveyInterval
	// usualRetention stands in for delete.retention.ms if the task may not read it.
	usualRetention = 24 * time.Hour
)

// Mark is what a sink stores with its position in a partition.
type Mark struct {
	// WholeAt is when the copy last lacked no tombstone, in Unix milliseconds.
	WholeAt int64 `json:"whole_at,omitempty"`
	// WholeTo is an offset below which the copy needs no tombstone that compaction has removed.
	WholeTo int64 `json:"whole_to,omitempty"`
}

// NewMark returns the mark of a copy that is whole by definition, given the end of its partition.
func NewMark(end int64) Mark { return Mark{WholeAt: kit.Now().UnixMilli(), WholeTo: end} }

// Watch follows the partitions of a task. Its zero value is ready. It must not be used concurrently.
type Watch struct {
	topics map[string]*topic
	due    time.Time
}

type topic struct {
	isKnown     bool // a survey has read its configuration
	isCompacted bool
	retention   int64 // delete.retention.ms
	partitions  map[int32]*partition
}

type partition struct {
	Mark
	next   int64 // the position
	opened int64 // the end of the log when the task got the partition

	isSurveyed    bool
	end, lastNext int64 // at the last survey
	goal, goalAt  int64 // an end and its time, which becomes WholeAt once the position is there
}

func (p *partition) hasReached(offset int64) bool { return max(p.next, p.WholeTo) >= offset }

// Add begins to watch a partition at the position next. end is that of its log. A survey must precede the next call of Check.
func (w *Watch) Add(name string, number int32, next, end int64, mark Mark) {
	if w.topics == nil {
		w.topics = map[string]*topic{}
	}
	if w.topics[name] == nil {
		w.topics[name] = &topic{partitions: map[int32]*partition{}}
	}
	w.topics[name].partitions[number] = &partition{Mark: mark, next: next, opened: end, end: end}
	w.due = time.Time{}
}

// Remove ends the watch of some partitions, or of all if none is named.
func (w *Watch) Remove(name string, numbers ...int32) {
	t := w.topics[name]
	if t == nil {
		return
	}
	for _, number := range numbers {
		delete(t.partitions, number)
	}
	if len(numbers) == 0 || len(t.partitions) == 0 {
		delete(w.topics, name)
	}
}

// find returns a nil partition if it is not watched.
func (w *Watch) find(name string, number int32) (*topic, *partition) {
	t := w.topics[name]
	if t == nil {
		return nil, nil
	}
	return t, t.partitions[number]
}

// Advance moves a position.
func (w *Watch) Advance(name string, number int32, next int64) {
	if _, p := w.find(name, number); p != nil {
		p.next = next
	}
}

// Mark returns what to store with a partition's position.
func (w *Watch) Mark(name string, number int32) (_ Mark, isWatched bool) {
	if _, p := w.find(name, number); p != nil {
		return p.Mark, true
	}
	return Mark{}, false
}

// IsCompacted is false for a topic that is not watched.
func (w *Watch) IsCompacted(name string) bool {
	return w.topics[name] != nil && w.topics[name].isCompacted
}

// IsWorthStoring reports whether a WholeAt has advanced so far that an idle sink should store it.
func (w *Watch) IsWorthStoring(name string, stored, current int64) bool {
	return w.topics[name] != nil && current-stored > w.topics[name].retention/10
}

// Accept makes a copy whole by definition, after the user has accepted that it may have missed tombstones.
func (w *Watch) Accept(name string) {
	for _, p := range w.topics[name].partitions {
		p.Mark = NewMark(p.end)
	}
}

// Check reports whether a tombstone before or between the fetched records may have been removed before the task could read it.
func (w *Watch) Check(fetched kgo.FetchTopicPartition) (hasMissed bool) {
	t, p := w.find(fetched.Topic, fetched.Partition)
	if p == nil || !t.isCompacted {
		return false
	}
	next := p.next
	for _, record := range fetched.Records {
		if record.Offset > next && t.mayHideTombstone(p, record.Offset-1) {
			return true
		}
		next = record.Offset + 1
	}
	return false
}

func (t *topic) mayHideTombstone(p *partition, hole int64) bool {
	retention := t.retention
	if hole >= p.opened {
		retention = max(retention, leastRetention.Milliseconds())
	}
	return hole >= p.WholeTo && kit.Now().UnixMilli()-p.WholeAt > retention
}

// IsDue reports whether it is time for a survey.
func (w *Watch) IsDue() bool { return len(w.topics) > 0 && !time.Now().Before(w.due) }

// Survey advances the marks, and checks the holes that no record follows. It returns the partitions that may have
// missed tombstones there. After an error, the task must not read on.
func (w *Watch) Survey(ctx context.Context, brokers *admin.Client) (missed []admin.TopicPartition, _ error) {
	w.due = time.Now().Add(surveyInterval)
	now, names := kit.Now().UnixMilli(), slices.Collect(maps.Keys(w.topics))
	if err := w.readConfigs(ctx, brokers, names); err != nil {
		return nil, fmt.Errorf("check for missed tombstones: %w", err)
	}
	ends, _ := brokers.StableOffsets(ctx, names...) // without an end, a mark stays, which is the safe side
	var stalled []admin.Range
	for name, t := range w.topics {
		for number, p := range t.partitions {
			if from, to := t.survey(p, ends.Known(name, number), now); from < to {
				id := admin.TopicPartition{Topic: name, Partition: number}
				stalled = append(stalled, admin.Range{TopicPartition: id, From: from, To: to})
			}
		}
	}
	for i, records := range brokers.CountRanges(ctx, stalled, true) {
		rest := stalled[i]
		switch t, p := w.find(rest.Topic, rest.Partition); {
		case records.Unknown || records.N > 0:
		case t.mayHideTombstone(p, rest.To-1):
			missed = append(missed, rest.TopicPartition)
		default:
			p.WholeTo = rest.To
		}
	}
	return missed, nil
}

// readConfigs returns an error only if a topic's configuration stays unknown.
func (w *Watch) readConfigs(ctx context.Context, brokers *admin.Client, names []string) error {
	var resources []admin.Resource
	for _, name := range names {
		resources = append(resources, admin.TopicResource(name))
	}
	var refusal error
	failure := brokers.EachConfigs(ctx, resources, func(resource admin.Resource, configs []admin.Config, err error) {
		t := w.topics[resource.Name()]
		if errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.isKnown, t.isCompacted, t.retention = true, true, usualRetention.Milliseconds()
		} else if errors.Is(err, kerr.UnknownTopicOrPartition) { // the task's reader reports that
			t.isKnown = true
		} else if err != nil {
			refusal = err
		} else {
			t.configure(configs)
		}
	})
	if slices.ContainsFunc(names, func(name string) bool { return !w.topics[name].isKnown }) {
		return cmp.Or(failure, refusal)
	}
	return nil
}

func (t *topic) configure(configs []admin.Config) {
	t.isKnown = true
	for _, c := range configs {
		switch {
		case c.Value == nil:
		case c.Key == "cleanup.policy":
			t.isCompacted = strings.Contains(*c.Value, "compact")
		case c.Key == "delete.retention.ms":
			t.retention, _ = strconv.ParseInt(*c.Value, 10, 64) // 0 is the safe side
		}
	}
}

// survey takes the end of a partition at a time, or nil. It returns the unread offsets if the position has not moved meanwhile.
func (t *topic) survey(p *partition, end *int64, now int64) (stalledFrom, stalledTo int64) {
	if isInterrupted := !p.isSurveyed && now-p.WholeAt > max(t.retention, leastRetention.Milliseconds()); isInterrupted {
		p.WholeTo = min(p.WholeTo, p.next) // the rows that it has read so far may have lost their tombstones
	}
	if end == nil {
		return 0, 0
	}
	if t.isCompacted && p.isSurveyed && p.next == p.lastNext && !p.hasReached(p.end) {
		stalledFrom, stalledTo = p.next, p.end
	}
	p.isSurveyed, p.end, p.lastNext = true, *end, p.next
	if p.hasReached(p.goal) {
		p.WholeAt = max(p.WholeAt, p.goalAt)
		p.goal, p.goalAt = p.end, now
	}
	if p.hasReached(p.end) || !t.isCompacted {
		p.WholeAt = now
	}
	return stalledFrom, stalledTo
}
