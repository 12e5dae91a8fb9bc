package browse

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/follow"
)

// TopicID returns the id of a topic, or zero if the brokers have no topic ids.
func TopicID(t admin.Topic) follow.ID {
	id, _ := kafka.ParseTopicID(t.ID)
	return follow.ID(id)
}

// NewCursor returns a cursor at the start of the topic's ranges. See follow.Cursor.Fixed.
func NewCursor(t admin.Topic, ranges []admin.Range, fixed bool) follow.Cursor {
	c := follow.Cursor{Topic: t.Name, Fixed: fixed}
	c.Update(follow.State{ID: TopicID(t), Partitions: int32(len(t.Partitions))})
	for _, one := range ranges {
		if one.Topic == t.Name {
			c.Next[one.Partition] = one.From
		}
	}
	return c
}

// checkStart notes a gap if the query starts at an offset that has been deleted. Offset 0 means the first record that
// is left, because that is how scripts use it.
func (r *Reader) checkStart(planned admin.Range) {
	q := r.query
	hasOwnPosition := q.Resume != nil || q.Group != ""
	if hasOwnPosition || q.From.Kind != admin.AtOffset || q.From.N == 0 {
		return
	}
	if end := min(planned.From, planned.To); q.From.N < end {
		gap := follow.Event{Kind: follow.Vanished, Topic: planned.Topic, Partition: planned.Partition, From: q.From.N, To: end}
		r.Missed = append(r.Missed, gap)
	}
}

// resume moves a cursor to Query.Resume, and then past what has happened since.
func (r *Reader) resume(ctx context.Context, brokers *admin.Client, c *follow.Cursor) (err error) {
	c.ID = r.query.Resume.ID
	for partition := range c.Next {
		c.Next[partition] = r.query.Resume.Next[partition]
	}
	_, r.Missed, err = brokers.UpdateCursor(ctx, c)
	return err
}

// ExplainEvents asks the leaders why records are unreadable, and stores their answers in the events.
func ExplainEvents(ctx context.Context, client *kgo.Client, events []follow.Event) {
	for i, e := range events {
		if e.Kind != follow.Unreadable {
			continue
		}
		tp := admin.TopicPartition{Topic: e.Topic, Partition: e.Partition}
		cause := admin.New(client, explainTimeout).ExplainRead(ctx, tp, e.Cause)
		events[i].Cause = admin.Explain(cause, `a disk has failed, or records are missing between the tiers; run "gregor status"`)
	}
}

// withinQuery returns the events that concern what is left of the query, and adjusts what is left.
func (r *Reader) withinQuery(events []follow.Event) (within []follow.Event, err error) {
	if r.query.To == nil {
		return events, nil
	}
	for _, e := range events {
		tp := admin.TopicPartition{Topic: e.Topic, Partition: e.Partition}
		left, unread := r.unread[tp]
		switch {
		case e.EndsTopic() && r.isUnfinished(e.Topic):
			return nil, fmt.Errorf("%w before it was read to the end", e)
		case e.EndsTopic(): // the caller may have uncommitted offsets
		case !unread:
			continue
		case e.Moves():
			e.To = min(e.To, left.To)
			r.advance(tp, e.To)
			r.idle.Restart()
			if e.Kind == follow.Vanished && e.Records() <= 0 {
				continue
			}
		default:
			r.unreadable[tp] = e
		}
		within = append(within, e)
	}
	return within, nil
}

func (r *Reader) isUnfinished(topic string) bool {
	for tp := range r.unread {
		if tp.Topic == topic {
			return true
		}
	}
	return false
}

// checkNoGap fails if a range starts at a gap. Such a range may have no records left, but it is not finished until
// Poll has reported the gap.
func (r *Reader) checkNoGap(ctx context.Context, brokers *admin.Client, ranges []admin.Range) error {
	next := map[string]map[int32]int64{}
	for _, one := range ranges {
		if next[one.Topic] == nil {
			next[one.Topic] = map[int32]int64{}
		}
		next[one.Topic][one.Partition] = one.From
	}
	for topic, offsets := range next {
		c := follow.Cursor{Topic: topic, ID: r.TopicID(topic), Next: offsets, Fixed: true}
		state, events, err := brokers.UpdateCursor(ctx, &c)
		switch {
		case err != nil:
			return err
		case len(events) > 0:
			return events[0]
		case len(state.Logs) < len(offsets):
			return errors.New("a leader did not respond")
		}
	}
	return nil
}

// outOfRange reports why the leader has refused the offset "from", and returns where a scan up to "to" continues.
func (s *Source) outOfRange(ctx context.Context, partition int32, from, to int64) (next int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	c := follow.Cursor{Topic: s.topic, ID: s.id, Next: map[int32]int64{partition: from}, Fixed: true, Latest: true}
	_, events, err := s.brokers.UpdateCursor(ctx, &c)
	if err != nil {
		return from, err
	}
	if len(events) == 0 {
		return from, fmt.Errorf("%s-%d: offset %d is out of range; try again", s.topic, partition, from)
	}
	e := events[0]
	switch e.Kind {
	case follow.Vanished:
		e.To = min(e.To, to)
		next = e.To
	case follow.CutBack:
		next = to
	default:
		return from, e
	}
	if s.Gap != nil {
		err = s.Gap(e)
	}
	return next, err
}
