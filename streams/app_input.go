package streams

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/follow"
)

// The client never moves to another offset by itself. The app compares each position with its log, when a task starts and
// after a failed fetch, and reports the difference as a gap.

// A GapError reports input that has vanished: records were deleted before the app read them, a log was truncated, or a
// topic was deleted and created again. The stores keep what they have made of the earlier records.
type GapError struct {
	Topic     string
	Partition int32 // -1 if the topic was created again
	Records   int64 // how many offsets were deleted unread, or 0 if that is not known

	event follow.Event
}

// Error implements error.
func (e *GapError) Error() string { return e.event.Error() }

// reportGaps logs and counts gaps. It returns an error if the application wants to stop.
func (a *App) reportGaps(events ...follow.Event) error {
	for _, e := range events {
		gap := &GapError{Topic: e.Topic, Partition: e.Partition, Records: e.Records(), event: e}
		a.gaps.Add(e)
		a.logger.Warn("the input has a gap", "error", gap)
		if ask := a.config.Errors.OnGap; ask != nil && ask(gap) == Fail {
			return fmt.Errorf("streams: %w: to go on, let ErrorHandlers.OnGap return Skip, or %s", gap, resetAdvice(a.config.ApplicationID))
		}
	}
	return nil
}

// clientChooses reports whether Config.ClientOptions says where a topic without a commit starts.
func (a *App) clientChooses(topic string) bool {
	chosen := a.brokers.client.OptValue(kgo.ConsumeStartOffset) != kgo.NewOffset().AtStart()
	return chosen && a.member == nil && !a.layout.Load().fromEnd[topic]
}

// place moves a task's inputs from their committed offsets to where they continue.
func (a *App) place(ctx context.Context, t *runningTask, inputs []partition) error {
	for _, p := range inputs {
		q := t.queues[p]
		if q.committed < 0 && a.clientChooses(p.topic) {
			continue
		}
		next, gaps, err := a.locator.locate(ctx, p.topic, map[int32]int64{p.number: q.committed})
		if err != nil {
			return err
		}
		if err := a.reportGaps(gaps...); err != nil {
			return err
		}
		q.first = next[p.number]
		if q.first != q.committed {
			q.moveTo(q.first)
			t.moved = true
		}
	}
	return nil
}

// locateTimeout limits how long one input can hold up the others.
const locateTimeout = 5 * time.Second

// startOffsets makes the client of a classic group start where the tasks do. If that fails, it starts at the commit or
// at the beginning, and the task drops the records before its own start.
func (a *App) startOffsets(ctx context.Context, offsets follow.Offsets) (follow.Offsets, error) {
	ctx, cancel := context.WithTimeout(ctx, locateTimeout)
	defer cancel()
	for topic, partitions := range offsets {
		if a.clientChooses(topic) {
			continue
		}
		committed := map[int32]int64{}
		for n, o := range partitions {
			committed[n] = o.EpochOffset().Offset
		}
		next, _, _ := a.locator.locate(ctx, topic, committed)
		for n, offset := range next {
			partitions[n] = kgo.NewOffset().At(offset)
		}
	}
	return offsets, nil
}

// take passes the result of a fetch to its task.
func (a *App) take(ctx context.Context, f kgo.FetchTopicPartition) {
	a.counts.polled += int64(len(f.Records))
	if isMissing(f.Err) {
		a.brokers.requestTopicCheck()
	}
	a.placements.observe(f.Topic, f.Records)
	p := partition{f.Topic, f.Partition}
	id, ok := a.layout.Load().taskOf(p)
	if t := a.tasks[id]; ok && t != nil && t.queues[p] != nil {
		a.deliver(ctx, t, t.queues[p], f.FetchPartition)
	} else if len(f.Records) > 0 || errors.Is(f.Err, kerr.OffsetOutOfRange) {
		a.keepEarly(p, f.FetchPartition)
	}
}

func isMissing(err error) bool {
	return errors.Is(err, kerr.UnknownTopicID) || errors.Is(err, kerr.UnknownTopicOrPartition) ||
		errors.Is(err, kerr.InconsistentTopicID)
}

func (a *App) deliver(ctx context.Context, t *runningTask, q *inputQueue, f kgo.FetchPartition) {
	q.missing = isMissing(f.Err)
	if loss, ok := errors.AsType[*kgo.ErrDataLoss](f.Err); ok { // the client has compared leader epochs (KIP-320)
		gap := follow.Event{Kind: follow.CutBack, Topic: q.topic, Partition: q.number, From: loss.ConsumedTo, To: loss.ResetTo}
		a.seek(ctx, t, q, gap.To, gap)
		return
	}
	// The client repeats this error, so the records before the gap can be processed first.
	if errors.Is(f.Err, kerr.OffsetOutOfRange) && len(q.waiting) == 0 && !a.reconnected.Load() {
		asking, cancel := context.WithTimeout(ctx, locateTimeout)
		defer cancel()
		if next, gaps, err := a.locator.locate(asking, q.topic, map[int32]int64{q.number: q.fetched}); err == nil {
			a.seek(ctx, t, q, next[q.number], gaps...)
		}
		return
	}
	if errors.Is(f.Err, kerr.KafkaStorageError) {
		a.warnings.log("an input cannot be read", "topic", q.topic, "partition", q.number, "offset", q.fetched, "error", f.Err)
	}
	if len(f.Records) == 0 {
		return
	}
	// If the client is given an offset before it knows the partition, it moves the offset into the log without an error.
	if start := min(f.LogStartOffset, f.Records[0].Offset); q.first >= 0 && q.fetched < start {
		gap := follow.Event{Kind: follow.Vanished, Topic: q.topic, Partition: q.number, From: q.fetched, To: start}
		a.commitAndFail(ctx, a.reportGaps(gap))
	}
	if q.isFull() && !q.paused {
		q.paused = true
		a.client.PauseFetchPartitions(map[string][]int32{q.topic: {q.number}})
	}
	q.end = f.HighWatermark
	added := q.push(f.Records)
	t.buffered += added
	t.endsKnown = t.endsKnown && added == 0
}

// seek makes an input continue at an offset, unless the application wants to stop at the gaps before it.
func (a *App) seek(ctx context.Context, t *runningTask, q *inputQueue, offset int64, gaps ...follow.Event) {
	if err := a.reportGaps(gaps...); err != nil {
		a.commitAndFail(ctx, err)
		return
	}
	q.moveTo(offset)
	t.moved, t.endsKnown = true, false
	a.client.SetOffsets(map[string]map[int32]kgo.EpochOffset{q.topic: {q.number: {Epoch: -1, Offset: offset}}})
}

// keepEarly keeps a fetch for a task that is still starting. After the second one, it pauses the partition.
func (a *App) keepEarly(p partition, f kgo.FetchPartition) {
	a.early[p] = append(a.early[p], f)
	if len(a.early[p]) > 1 {
		a.client.PauseFetchPartitions(map[string][]int32{p.topic: {p.number}})
	}
}

// deliverEarly passes the fetches of keepEarly to their task, once the task is ready.
func (a *App) deliverEarly(ctx context.Context, t *runningTask) {
	for p, q := range t.queues {
		q.paused = q.paused || len(a.early[p]) > 1
		for _, f := range a.early[p] {
			a.deliver(ctx, t, q, f)
		}
		delete(a.early, p)
	}
}
