package streams

import (
	"context"
	"maps"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/internal/order"
)

// locator decides where the reading of an input continues.
type locator struct {
	group   string
	brokers *brokers.Client
	layout  func() *topicLayout

	// See firstOffset.
	originalInputs map[string]manifest.Input
	latestStarts   sync.Map
}

// setOriginalInputs notes the inputs that are not new. Only the call before the first session counts.
func (l *locator) setOriginalInputs(inputs map[string]manifest.Input) {
	if l.originalInputs == nil {
		l.originalInputs = inputs
	}
}

func (d *topicLayout) cursorAt(topic string, offsets map[int32]int64) follow.Cursor {
	return follow.Cursor{Topic: topic, ID: d.ids[topic], Next: maps.Clone(offsets), Fixed: true}
}

// locate returns where reading continues after the given offsets, which are negative if there is no commit.
func (l *locator) locate(ctx context.Context, topic string, offsets map[int32]int64) (map[int32]int64, []follow.Event, error) {
	c := l.layout().cursorAt(topic, offsets)
	s, err := l.brokers.Describe(ctx, c)
	if err != nil {
		return nil, nil, err
	}
	for n, offset := range offsets {
		if offset < 0 {
			c.Next[n] = l.firstOffset(partition{Topic: topic, Number: n}, s)
		}
	}
	c.Latest = len(l.layout().changelogs) > 0 // after a truncation, stores must not count the whole log again
	gaps := c.Update(s)
	return c.Next, gaps, nil
}

// firstOffset returns where an input without a commit starts. [Latest] skips only what was there before the application.
func (l *locator) firstOffset(p partition, s follow.State) int64 {
	original, seen := l.originalInputs[p.Topic]
	isNew := !seen || follow.FromShort(original.ID).Differs(s.ID) || p.Number >= original.Partitions
	if !l.layout().fromEnd[p.Topic] || isNew {
		return s.Logs[p.Number].Start
	}
	type key struct {
		partition
		id follow.ID
	}
	end, _ := l.latestStarts.LoadOrStore(key{p, s.ID}, s.Logs[p.Number].End) // the task and the client must agree
	return end.(int64)
}

// position moves a task's inputs to their committed offsets and restores the committed times.
func (l *locator) position(ctx context.Context, client *kgo.Client, t *runningTask, inputs []partition) error {
	var committed map[partition]kmsg.OffsetFetchResponseGroupTopicPartition
	err := l.brokers.Retry(ctx, func() (err error) {
		committed, err = l.committedOffsets(ctx, client, inputs)
		if brokers.IsMissing(err) {
			l.brokers.RequestTopicCheck()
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
		t.moved = t.moved || !hasMarks && l.layout().plan.HasWaits()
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
	t.config.horizon.Raise(horizon)
	return hasMarks
}

// committedOffsets returns the committed offsets of the inputs. While the previous owner of an input has an open
// transaction, the broker returns a retriable error.
func (l *locator) committedOffsets(ctx context.Context, client *kgo.Client, inputs []partition) (map[partition]kmsg.OffsetFetchResponseGroupTopicPartition, error) {
	group := kmsg.NewOffsetFetchRequestGroup()
	group.Group = l.group
	for name, numbers := range brokers.ByTopic(inputs) {
		topic := kmsg.NewOffsetFetchRequestGroupTopic()
		topic.Topic, topic.TopicID, topic.Partitions = name, l.layout().ids[name], numbers
		group.Topics = append(group.Topics, topic)
	}
	req := kmsg.NewPtrOffsetFetchRequest()
	req.RequireStable, req.Groups = true, []kmsg.OffsetFetchRequestGroup{group}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	committed := map[partition]kmsg.OffsetFetchResponseGroupTopicPartition{}
	for _, g := range resp.Groups {
		if err := kerr.ErrorForCode(g.ErrorCode); err != nil {
			return nil, err
		}
		for _, topic := range g.Topics {
			for _, p := range topic.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					return nil, err
				}
				committed[partition{Topic: topic.Topic, Number: p.Partition}] = p
			}
		}
	}
	return committed, nil
}
