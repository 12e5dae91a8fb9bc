package streams

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/internal/buffers"
	"github.com/gregorhq/gregor/streams/internal/deploy"
	"github.com/gregorhq/gregor/streams/internal/order"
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

// reportGaps logs and counts gaps. It returns an error unless the application wants to continue.
func (in *instance) reportGaps(events ...follow.Event) error {
	for _, e := range events {
		gap := &GapError{Topic: e.Topic, Partition: e.Partition, Records: e.Records(), event: e}
		in.gaps.Add(e)
		in.logger.Warn("the input has a gap", "error", gap)
		if ask := in.config.Errors.OnGap; ask == nil || ask(gap) == Fail {
			remedy := "to continue, let ErrorHandlers.OnGap return Skip, or " + deploy.ResetAdvice(in.config.ApplicationID, "--accept-loss")
			return streamhook.Advise(fmt.Errorf("streams: %w", gap), remedy)
		}
	}
	return nil
}

// reportRepairedGap is for a gap after which the app rebuilds the affected state. It stops only if a handler asks for that.
func (in *instance) reportRepairedGap(e follow.Event) error {
	err := in.reportGaps(e)
	if in.config.Errors.OnGap == nil {
		return nil
	}
	return err
}

// clientChooses reports whether Config.ClientOptions says where a topic without a commit starts.
func (s *session) clientChooses(topic string) bool {
	chosen := s.brokers.Kafka.OptValue(kgo.ConsumeStartOffset) != kgo.NewOffset().AtStart()
	return chosen && s.member == nil && !s.layout.Load().fromEnd[topic]
}

// place moves a task's inputs from their committed offsets to where they continue.
func (s *session) place(ctx context.Context, t *runningTask, inputs []partition) error {
	for _, p := range inputs {
		q := t.queues[p]
		if q.committed < 0 && s.clientChooses(p.Topic) {
			continue
		}
		next, gaps, err := s.locator.Locate(ctx, p.Topic, map[int32]int64{p.Number: q.committed})
		if err != nil {
			return err
		}
		if err := s.reportGaps(gaps...); err != nil {
			return err
		}
		q.First = next[p.Number]
		if q.First != q.committed {
			t.order.Move(q.Queue, q.First)
			t.moved = true
		}
	}
	return nil
}

// locateTimeout limits how long one input can hold up the others.
const locateTimeout = 5 * time.Second

// startOffsets makes the client of a classic group start where the tasks do. If that fails, it starts at the commit or
// at the beginning, and the task drops the records before its own start.
func (s *session) startOffsets(ctx context.Context, offsets follow.Offsets) (follow.Offsets, error) {
	ctx, cancel := context.WithTimeout(ctx, locateTimeout)
	defer cancel()
	for topic, partitions := range offsets {
		if s.clientChooses(topic) {
			continue
		}
		committed := map[int32]int64{}
		for n, o := range partitions {
			committed[n] = o.EpochOffset().Offset
		}
		next, _, _ := s.locator.Locate(ctx, topic, committed)
		for n, offset := range next {
			partitions[n] = kgo.NewOffset().At(offset)
		}
	}
	return offsets, nil
}

// take passes the result of a fetch to its task.
func (s *session) take(ctx context.Context, f kgo.FetchTopicPartition) {
	s.counts.polled += int64(len(f.Records))
	if brokers.IsMissing(f.Err) {
		s.brokers.RequestTopicCheck()
	}
	if s.buffers != nil {
		buffers.Detach(f.Records)
	}
	s.placements.Observe(f.Topic, f.Records)
	p := partition{Topic: f.Topic, Number: f.Partition}
	id, ok := s.layout.Load().taskOf(p)
	if t := s.tasks[id]; ok && t != nil && t.queues[p] != nil {
		s.deliver(ctx, t, t.queues[p], f.FetchPartition)
	} else if len(f.Records) > 0 || errors.Is(f.Err, kerr.OffsetOutOfRange) {
		s.flow.keepEarly(p, f.FetchPartition)
	}
}

func (s *session) deliver(ctx context.Context, t *runningTask, q *inputQueue, f kgo.FetchPartition) {
	q.missing = brokers.IsMissing(f.Err)
	if loss, ok := errors.AsType[*kgo.ErrDataLoss](f.Err); ok { // the client has compared leader epochs (KIP-320)
		gap := follow.Event{Kind: follow.CutBack, Topic: q.Topic, Partition: q.Number, From: loss.ConsumedTo, To: loss.ResetTo}
		s.seek(ctx, t, q, gap.To, gap)
		return
	}
	// The client repeats this error, so the records before the gap can be processed first.
	if errors.Is(f.Err, kerr.OffsetOutOfRange) && !q.HasUnsorted() && !s.reconnected.Load() {
		asking, cancel := context.WithTimeout(ctx, locateTimeout)
		defer cancel()
		if next, gaps, err := s.locator.Locate(asking, q.Topic, map[int32]int64{q.Number: q.Fetched}); err == nil {
			s.seek(ctx, t, q, next[q.Number], gaps...)
		}
		return
	}
	if errors.Is(f.Err, kerr.KafkaStorageError) {
		s.warnings.Log("an input cannot be read", "topic", q.Topic, "partition", q.Number, "offset", q.Fetched, "error", f.Err)
	}
	if len(f.Records) == 0 {
		return
	}
	// If the client is given an offset before it knows the partition, it moves the offset into the log without an error.
	if start := min(f.LogStartOffset, f.Records[0].Offset); q.First >= 0 && q.Fetched < start && len(q.withheld) == 0 {
		gap := follow.Event{Kind: follow.Vanished, Topic: q.Topic, Partition: q.Number, From: q.Fetched, To: start}
		s.commitAndFail(ctx, s.reportGaps(gap))
	}
	if (q.IsFull() || len(q.withheld) > 0) && !q.paused {
		s.flow.pause(q)
	}
	q.End = f.HighWatermark
	s.pushBeforeEnd(t, q, f.Records)
	s.flow.pauseAtLimit(q, f)
}

// inputFlow pauses the inputs whose tasks have no room or are still starting, and keeps what was fetched for those. The
// instance's lock guards it.
type inputFlow struct {
	client  *kgo.Client    // the session's
	buffers *buffers.Share // may be nil
	early   map[partition][]kgo.FetchPartition
}

func (flow *inputFlow) pause(q *inputQueue) {
	q.paused = true
	flow.client.PauseFetchPartitions(map[string][]int32{q.Topic: {q.Number}})
}

// resumeInputs resumes fetching the inputs that have room again.
func (flow *inputFlow) resumeInputs(t *runningTask) {
	for _, q := range t.inputs {
		if q.paused && q.HasRoom() && len(q.withheld) == 0 {
			q.paused = false
			flow.resume(q.Partition)
		}
	}
}

// seek makes an input continue at an offset, unless the application stops at the gaps before it.
func (s *session) seek(ctx context.Context, t *runningTask, q *inputQueue, offset int64, gaps ...follow.Event) {
	if err := s.reportGaps(gaps...); err != nil {
		s.commitAndFail(ctx, err)
		return
	}
	t.order.Move(q.Queue, offset)
	t.moved, q.withheld = true, nil
	s.client.SetOffsets(map[string]map[int32]kgo.EpochOffset{q.Topic: {q.Number: {Epoch: -1, Offset: offset}}})
}

// keepEarly keeps a fetch for a task that is still starting. After the second one, it pauses the partition.
func (flow *inputFlow) keepEarly(p partition, f kgo.FetchPartition) {
	flow.early[p] = append(flow.early[p], f)
	if len(flow.early[p]) > 1 {
		flow.client.PauseFetchPartitions(map[string][]int32{p.Topic: {p.Number}})
	}
}

// deliverEarly passes the fetches of keepEarly to their task, once the task is ready.
func (s *session) deliverEarly(ctx context.Context, t *runningTask) {
	for p, q := range t.queues {
		q.paused = q.paused || len(s.flow.early[p]) > 1 || s.buffers != nil // see pauseUntilReady
		for _, f := range s.flow.early[p] {
			s.deliver(ctx, t, q, f)
		}
		delete(s.flow.early, p)
	}
}

// position moves a task's inputs to their committed offsets and restores the committed times.
func (in *instance) position(ctx context.Context, client *kgo.Client, t *runningTask, inputs []partition) error {
	var committed map[partition]kmsg.OffsetFetchResponseGroupTopicPartition
	err := in.brokers.Retry(ctx, func() (err error) {
		committed, err = in.locator.CommittedOffsets(ctx, client, inputs)
		if brokers.IsMissing(err) {
			in.brokers.RequestTopicCheck()
		}
		return err
	})
	if err != nil {
		return err
	}
	clear(t.committedTimes) // a standby has those of an earlier commit
	hasNewInput := false
	for _, p := range inputs {
		q := t.queues[p]
		o, ok := committed[p]
		if !ok || o.Offset < 0 {
			hasNewInput = true
			continue
		}
		commit := order.Commit{Offset: o.Offset, Metadata: q.metadata}
		if o.Metadata != nil {
			commit.Metadata = *o.Metadata
		}
		hasMarks := t.resume(q, commit)
		t.moved = t.moved || !hasMarks && in.layout.Load().plan.HasWaits()
	}
	if hasNewInput { // its records can be of any time, so the task promises none to its readers
		t.trace.NoteInput(0)
	}
	return nil
}

// resume makes an input go on after its commit, with the times that the task had then. See order.Task.Resume for the result.
func (t *runningTask) resume(q *inputQueue, c order.Commit) (hasMarks bool) {
	q.committed, q.metadata = c.Offset, c.Metadata
	t.resumeFrom(q.Topic, c.Metadata)
	horizon, hasMarks := t.order.Resume(q.Queue, c)
	t.config.horizon.Raise(min(horizon, t.clockAt(t.now)))
	return hasMarks
}

// resume resumes fetching a partition when its task stops or restarts. The client remembers paused partitions, so
// otherwise the next task that reads the partition on this instance would get no records.
func (flow *inputFlow) resume(p partition) {
	flow.client.ResumeFetchPartitions(map[string][]int32{p.Topic: {p.Number}})
}
