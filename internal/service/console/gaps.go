package console

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/follow"
)

// note keeps an event for the client, or returns it if the client wants to stop there. A search reads in chunks, so it
// meets a gap in pieces, which note joins.
func (s *search) note(e follow.Event) error {
	if s.onGap.StopsAt(e) {
		s.Gaps.Add(e)
		return e
	}
	for i := range s.events {
		earlier := &s.events[i]
		if earlier.Kind != e.Kind || earlier.Partition != e.Partition {
			continue
		}
		if e.Kind == follow.CutBack {
			return nil
		}
		if e.From <= earlier.To && earlier.From <= e.To {
			earlier.From, earlier.To = min(earlier.From, e.From), max(earlier.To, e.To)
			return nil
		}
	}
	s.events = append(s.events, e)
	return nil
}

// notices removes and returns the events that have not been sent.
func (s *search) notices() (notices []TopicNotice) {
	for _, e := range s.events {
		s.Gaps.Add(e)
		notices = append(notices, TopicNotice(e.Notice()))
	}
	s.events = nil
	return notices
}

// newRanges moves a live stream to the end of its topic, and returns the offsets that it has passed.
func (s *search) newRanges() ([]admin.Range, error) {
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	brokers := admin.New(s.kafka, timeout)
	state, events, err := brokers.UpdateCursor(ctx, &s.at)
	if err != nil {
		return nil, err
	}
	for _, e := range events {
		ofOneKey := s.key != nil || s.keyOf != ""
		if e.Kind == follow.Recreated && ofOneKey {
			return nil, e // the new topic may have no index, or keep the key in another partition
		}
		if err := s.note(e); err != nil {
			return nil, err
		}
		if e.Kind == follow.Recreated || e.Kind == follow.Grown {
			topics, err := brokers.Topics(ctx, s.name)
			if err != nil {
				return nil, err
			}
			s.source.Locate(topics[0])
		}
	}
	var fresh []admin.Range
	for _, partition := range slices.Sorted(maps.Keys(s.at.Next)) {
		if log, known := state.Logs[partition]; known {
			tp := admin.TopicPartition{Topic: s.name, Partition: partition}
			fresh = append(fresh, admin.Range{TopicPartition: tp, From: s.at.Next[partition], To: log.End})
			s.at.Next[partition] = log.End
		}
	}
	return fresh, nil
}

// isTopicGone reports whether a read has failed because its topic was deleted.
func isTopicGone(err error) bool {
	if e, ok := errors.AsType[follow.Event](err); ok {
		return e.EndsTopic()
	}
	missing, ok := errors.AsType[*admin.NotFoundError](err)
	return ok && missing.Kind == "topic"
}

// gapInCopy handles a gap in a range that is downloaded or replayed. A copy has no place for a notice. If it only lacks
// the start of the range, it is what a later request would get. A hole in its middle is an error by default.
func (c *call) gapInCopy(e follow.Event, r admin.Range, policy follow.Policy) error {
	c.Gaps.Add(e)
	startsLater := e.Kind == follow.Vanished && e.From == r.From
	if policy == follow.Continue || policy == "" && startsLater {
		return nil
	}
	return e
}
