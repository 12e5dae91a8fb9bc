package gateway

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

const (
	// codeGap is the error code of a stream or consumer that has stopped at a gap.
	codeGap = 41001
	// codeHeldUp is that of a stream whose end is behind an open transaction.
	codeHeldUp = 40904
	// NoticeHeader tells the client of a consumer about a gap. The body is Confluent's, and has no room for that.
	NoticeHeader = "Gregor-Notice"
	// maxNotices limits the number of those headers in a response. Proxies accept only a few kilobytes.
	maxNotices = 4
)

func noticeText(e follow.Event) []byte {
	text, _ := json.Marshal(e.Notice()) // cannot fail: a notice has only numbers and strings
	return text
}

// gapPolicy returns what a stream does at a gap. Only server-sent events have types. The client of another format would
// take a notice for a record, so it gets an error unless it asks for notices.
func (c *call) gapPolicy() (follow.Policy, error) {
	policy, err := follow.ParsePolicy(c.r.URL.Query().Get("on_gap"))
	if err != nil {
		return "", invalid(fmt.Errorf("on_gap: %w", err))
	}
	if policy == "" && !c.wantsEvents() {
		return follow.Stop, nil
	}
	return policy, nil
}

func stoppedAt(e follow.Event) error {
	return httpapi.Errorf(codeGap, "%v; to read past gaps, use on_gap=continue", e)
}

// report tells the client of a stream about an event, or returns the error that ends the stream.
func (c *call) report(e follow.Event, policy follow.Policy, out output) error {
	c.gateway.Gaps.Add(e)
	if policy.StopsAt(e) {
		return stoppedAt(e)
	}
	takesNotices := policy == follow.Continue || e.Kind == follow.HeldUp && policy != follow.Stop
	if !e.IsGap() && !takesNotices {
		return nil
	}
	return out.notice(append(noticeText(e), '\n'))
}

// reportHeldUp ends a stream that lacks records because of open transactions. A client that takes no notices gets an error.
func reportHeldUp(held []follow.Event, policy follow.Policy, out output) error {
	for _, e := range held {
		if policy == follow.Stop {
			return httpapi.Errorf(codeHeldUp, "%v, so the stream lacks them: read again when it has ended, or add isolation=uncommitted", e)
		}
		if err := out.notice(append(noticeText(e), '\n')); err != nil {
			return err
		}
	}
	return nil
}

// A consumer's gap waits among its fetched records, as a placeholder. So the client gets the records before the gap
// first, and the position moves past the gap only when the client has been told.

type gapKey struct{}

func placeholder(e follow.Event) *kgo.Record {
	return &kgo.Record{Topic: e.Topic, Partition: e.Partition, Offset: e.To - 1,
		Context: context.WithValue(context.Background(), gapKey{}, e)}
}

// gapOf returns the gap that a record stands for, if it is a placeholder.
func gapOf(r *kgo.Record) (e follow.Event, ok bool) {
	if r.Context != nil {
		e, ok = r.Context.Value(gapKey{}).(follow.Event)
	}
	return e, ok
}

// limitGaps returns the first records, as far as one response can report the gaps among them. It fails
// if the consumer stands at a gap and its client wants to stop there.
func (s *consumer) limitGaps(records []*kgo.Record) ([]*kgo.Record, error) {
	gaps := 0
	for i, r := range records {
		e, isGap := gapOf(r)
		if !isGap {
			continue
		}
		stops := s.options.onGap.StopsAt(e)
		switch {
		case stops && i == 0 && e.EndsTopic():
			return nil, httpapi.Errorf(codeGap, "%v: subscribe or assign partitions again", e)
		case stops && i == 0:
			return nil, httpapi.Errorf(codeGap, "%v: choose an offset with POST …/positions", e)
		case stops || gaps == maxNotices:
			return records[:i], nil
		}
		gaps++
	}
	return records, nil
}
