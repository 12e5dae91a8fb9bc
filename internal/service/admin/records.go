package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/kit/direct"
)

// sortByPartition sorts a list by topic and partition.
func sortByPartition[T any](list []T, key func(T) TopicPartition) {
	slices.SortFunc(list, func(a, b T) int {
		x, y := key(a), key(b)
		return cmp.Or(cmp.Compare(x.Topic, y.Topic), cmp.Compare(x.Partition, y.Partition))
	})
}

// Offsets contains an offset for each partition, or the reason why it is not known.
type Offsets struct{ listed kadm.ListedOffsets }

// Of returns a partition's offset, or an error that explains why it is not known.
func (o Offsets) Of(topic string, partition int32) (int64, error) {
	l, ok := o.listed.Lookup(topic, partition)
	switch {
	case !ok:
		return 0, errors.New("its leader did not respond")
	case l.Err != nil:
		return 0, Explain(l.Err, "")
	}
	return l.Offset, nil
}

// Known returns a partition's offset, or nil if it is not known.
func (o Offsets) Known(topic string, partition int32) *int64 {
	n, err := o.Of(topic, partition)
	if err != nil {
		return nil
	}
	return &n
}

func listed(offsets kadm.ListedOffsets, err error) (Offsets, error) {
	return Offsets{offsets}, ignorePartialFailure(err)
}

// StartOffsets returns the first offset of each partition of the topics.
func (c *Client) StartOffsets(ctx context.Context, topics ...string) (Offsets, error) {
	return listed(c.admin.ListStartOffsets(ctx, topics...))
}

// EndOffsets returns the offset after the last record of each partition.
func (c *Client) EndOffsets(ctx context.Context, topics ...string) (Offsets, error) {
	return listed(c.admin.ListEndOffsets(ctx, topics...))
}

// StableOffsets returns the last stable offset of each partition: no transaction below it is open.
func (c *Client) StableOffsets(ctx context.Context, topics ...string) (Offsets, error) {
	return listed(c.admin.ListCommittedOffsets(ctx, topics...))
}

// OffsetsAt returns, for each partition, the offset of the first record with a timestamp of at least ms (in
// milliseconds since 1970), or the end offset if there is no such record.
func (c *Client) OffsetsAt(ctx context.Context, ms int64, topics ...string) (Offsets, error) {
	offsets, err := c.admin.ListOffsetsAfterMilli(ctx, ms, topics...)
	offsets.Each(func(l kadm.ListedOffset) {
		l.Err = c.ExplainRead(ctx, TopicPartition{Topic: l.Topic, Partition: l.Partition}, l.Err)
		offsets[l.Topic][l.Partition] = l
	})
	return listed(offsets, err)
}

// UpdateCursor compares a cursor with its topic. See follow.Cursor.Update.
func (c *Client) UpdateCursor(ctx context.Context, cursor *follow.Cursor) (follow.State, []follow.Event, error) {
	state, err := follow.Describe(ctx, c.kafka, *cursor)
	if err != nil {
		return state, nil, err
	}
	return state, cursor.Update(state), nil
}

// PositionKind determines how Position.N is interpreted.
type PositionKind int

const (
	Earliest  PositionKind = iota // the first record
	Latest                        // after the last record
	AtOffset                      // offset N
	FromEnd                       // N records before the end
	FromGroup                     // N records after the group's committed offset, or before it if N is negative
	AtTime                        // the first record with a timestamp of at least N, in ms since 1970
)

// Position specifies an absolute or relative offset in a partition.
type Position struct {
	Kind PositionKind
	N    int64
}

// span holds the start and end offsets of a set of topics. For an AtTime position, it also holds the offsets that
// correspond to the timestamp.
type span struct{ starts, ends, times Offsets }

func (c *Client) span(ctx context.Context, at Position, topics []string) (s span, err error) {
	if s.starts, err = c.StartOffsets(ctx, topics...); err != nil {
		return s, err
	}
	if s.ends, err = c.EndOffsets(ctx, topics...); err != nil {
		return s, err
	}
	if at.Kind == AtTime {
		s.times, err = c.OffsetsAt(ctx, at.N, topics...)
	}
	return s, err
}

// resolve returns a partition's start and end offsets, and the offset that a position refers to. The offset may lie
// outside the partition. For FromGroup, the caller has to compute it from the committed offset.
func (s span) resolve(at Position, topic string, partition int32) (start, offset, end int64, err error) {
	if start, err = s.starts.Of(topic, partition); err == nil {
		end, err = s.ends.Of(topic, partition)
	}
	if err != nil {
		return 0, 0, 0, fmt.Errorf("offsets of %s-%d: %w", topic, partition, err)
	}
	switch at.Kind {
	case Earliest:
		return start, start, end, nil
	case AtOffset:
		return start, at.N, end, nil
	case FromEnd:
		return start, end - at.N, end, nil
	case AtTime:
		if n, err := s.times.Of(topic, partition); err != nil {
			return 0, 0, 0, fmt.Errorf("look up the time in %s-%d: %w", topic, partition, err)
		} else if n >= 0 {
			return start, n, end, nil
		}
	}
	return start, end, end, nil
}

// Trim describes the deletion of a partition's oldest records.
type Trim struct {
	Topic     string          `json:"topic"`
	Partition int32           `json:"partition"`
	Before    int64           `json:"before"` // the old start offset
	After     int64           `json:"after"`  // the new start offset
	Records   diagnose.Amount `json:"-"`      // between the two offsets
	Error     string          `json:"error,omitempty"`

	forbidden bool // the broker answered POLICY_VIOLATION
}

func (t *Trim) fail(err error) {
	t.Error, t.forbidden = Explain(err, "").Error(), errors.Is(err, kerr.PolicyViolation)
}

// PlanTrim returns the start offsets that the partitions would have if the records before the given position were
// deleted. It deletes nothing.
func (c *Client) PlanTrim(ctx context.Context, partitions []TopicPartition, before Position) ([]Trim, error) {
	s, err := c.span(ctx, before, topicsOf(partitions))
	if err != nil {
		return nil, err
	}
	plan, beyond := []Trim{}, 0
	for _, p := range partitions {
		start, offset, end, err := s.resolve(before, p.Topic, p.Partition)
		if err != nil {
			return nil, err
		}
		if offset > end {
			beyond++
		}
		plan = append(plan, Trim{Topic: p.Topic, Partition: p.Partition, Before: start, After: min(max(offset, start), end)})
	}
	if before.Kind == AtOffset && beyond > 0 && beyond == len(partitions) {
		return nil, beyondEnd(before.N, partitions, s)
	}
	deleted := make([]Range, len(plan))
	for i, t := range plan {
		deleted[i] = Range{TopicPartition: partitions[i], From: t.Before, To: t.After}
	}
	for i, records := range c.CountRanges(ctx, deleted, true) {
		plan[i].Records = records
	}
	return plan, nil
}

// Trim deletes the records before the offsets in plan. The returned plan includes any per-partition errors.
func (c *Client) Trim(ctx context.Context, plan []Trim) ([]Trim, error) {
	offsets := kadm.Offsets{}
	for _, t := range plan {
		if t.After > t.Before {
			offsets.AddOffset(t.Topic, t.Partition, t.After, -1)
		}
	}
	answers, err := c.admin.DeleteRecords(ctx, offsets)
	if err = ignorePartialFailure(err); err != nil {
		return nil, fmt.Errorf("delete records: %w", Explain(err, ""))
	}
	done := slices.Clone(plan)
	for i := range done {
		t := &done[i]
		if t.After <= t.Before {
			continue
		}
		answer, ok := answers.Lookup(t.Topic, t.Partition)
		switch {
		case !ok:
			t.Error = "its leader did not respond"
		case answer.Err != nil:
			t.fail(answer.Err)
		default:
			t.After = answer.LowWatermark
		}
	}
	c.explainForbidden(ctx, done)
	return done, nil
}

// beyondEnd returns the error for an offset that lies beyond the end of every partition.
func beyondEnd(offset int64, partitions []TopicPartition, s span) error {
	p := partitions[0]
	end := s.ends.Known(p.Topic, p.Partition)
	return withCode(kerr.OffsetOutOfRange, "offset %d is beyond the end of %s-%d, which is at %d", offset, p.Topic,
		p.Partition, *end)
}

func topicsOf(partitions []TopicPartition) []string {
	var topics []string
	for _, p := range partitions {
		topics = append(topics, p.Topic)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// Ranges returns the offsets at which to start and stop reading partitions. If the to argument is nil, Range.To is the
// current end. If committed is true, the current end is the last stable offset, because consumers that read only
// committed records cannot read further.
func (c *Client) Ranges(ctx context.Context, partitions []TopicPartition, from Position, to *Position, committed bool) ([]Range, error) {
	ranges, _, err := c.rangesAndEnds(ctx, partitions, from, to, committed)
	return ranges, err
}

// rangesAndEnds also returns where each range would end without open transactions.
func (c *Client) rangesAndEnds(ctx context.Context, partitions []TopicPartition, from Position, to *Position, committed bool) (
	_ []Range, ends []int64, _ error,
) {
	topics := topicsOf(partitions)
	begin, err := c.span(ctx, from, topics)
	readable := begin.ends
	if err == nil && committed {
		readable, err = c.StableOffsets(ctx, topics...)
	}
	if err != nil {
		return nil, nil, err
	}
	stop, written := begin, begin.ends
	stop.ends = readable
	if from.Kind == Latest || from.Kind == FromEnd {
		begin.ends = readable
	}
	if to != nil && to.Kind == AtTime {
		if stop.times, err = c.OffsetsAt(ctx, to.N, topics...); err != nil {
			return nil, nil, err
		}
	}
	whole := stop
	whole.ends = written
	ranges, beyond := []Range{}, 0
	for _, p := range partitions {
		start, offset, end, err := begin.resolve(from, p.Topic, p.Partition)
		if err != nil {
			return nil, nil, err
		}
		if offset > end {
			beyond++
		}
		_, last, limit, err := stop.resolve(*cmp.Or(to, &Position{Kind: Latest}), p.Topic, p.Partition)
		if err != nil {
			return nil, nil, err
		}
		ranges = append(ranges, Range{TopicPartition: p, From: min(max(offset, start), end), To: min(last, limit)})
		if _, last, limit, err = whole.resolve(*cmp.Or(to, &Position{Kind: Latest}), p.Topic, p.Partition); err != nil {
			return nil, nil, err
		}
		ends = append(ends, min(last, limit))
	}
	if from.Kind == AtOffset && beyond > 0 && beyond == len(partitions) {
		return nil, nil, beyondEnd(from.N, partitions, begin)
	}
	return ranges, ends, nil
}

// Unread returns the ranges that still contain records. See kit.Unread.
func (c *Client) Unread(ctx context.Context, ranges []Range, committed bool) ([]Range, error) {
	return kit.Unread(ctx, c.kafka, ranges, committed)
}

// BatchAt returns the records of the batch that contains an offset, from that offset on. The record at the offset
// itself is missing if it has been deleted. BatchAt also returns the id of the topic that it has read.
func (c *Client) BatchAt(ctx context.Context, tp TopicPartition, offset int64) ([]*kgo.Record, follow.ID, error) {
	fail := func(err error) ([]*kgo.Record, follow.ID, error) {
		return nil, follow.ID{}, fmt.Errorf("read offset %d of %s-%d: %w", offset, tp.Topic, tp.Partition, Explain(err, ""))
	}
	topics, err := c.admin.ListTopics(ctx, tp.Topic)
	t := topics[tp.Topic]
	if err = cmp.Or(err, t.Err); err != nil {
		return fail(err)
	}
	partition := direct.Partition{Topic: tp.Topic, TopicID: t.ID, Number: tp.Partition, Leader: t.Partitions[tp.Partition].Leader}
	fetched, err := c.PartitionReader(partition, direct.Uncommitted, direct.OneBatch).Fetch(ctx, offset)
	if errors.Is(err, kerr.OffsetOutOfRange) {
		return nil, follow.ID(t.ID), nil
	} else if err != nil {
		return fail(err)
	}
	records, _, err := fetched.Records()
	if err != nil {
		return fail(err)
	}
	return records, follow.ID(t.ID), nil
}

// Locate returns where to read or write a partition. One that the topic lacks has no leader.
func (t Topic) Locate(partition int32) direct.Partition {
	id, _ := kafka.ParseTopicID(t.ID) // an old broker has no ids
	located := direct.Partition{Topic: t.Name, TopicID: id, Number: partition, Leader: -1}
	if i := slices.IndexFunc(t.Partitions, func(p Partition) bool { return p.Partition == partition }); i >= 0 {
		located.Leader = t.Partitions[i].Leader
	}
	return located
}
