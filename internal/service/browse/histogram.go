package browse

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/service/admin"
)

const (
	// A histogram starts with few intervals, and keeps splitting them in half for as long as it expects to finish
	// within histogramTime. Each lookup of an offset by time makes a broker read a batch, which can be large.
	fewIntervals, histogramTime = 8, time.Second
)

// Histogram divides the time between the oldest record and now into equal intervals, and counts how many offsets of the
// given ranges fall into each interval. It may use fewer intervals than asked for. It returns no counts if the ranges
// are empty.
func (s *Source) Histogram(ctx context.Context, ranges []admin.Range, now time.Time, intervals int) (
	from time.Time, counts []int64, err error) {
	ranges = slices.DeleteFunc(slices.Clone(ranges), func(r admin.Range) bool { return r.From >= r.To })
	if len(ranges) == 0 {
		return now, nil, nil
	}
	_, oldest, err := s.before(ctx, ranges, 0)
	if err != nil {
		return now, nil, err
	}
	if oldest < 0 || oldest > now.UnixMilli()-int64(intervals) {
		oldest = now.UnixMilli() - int64(intervals)
	}
	halvings := 0
	for intervals>>(halvings+1) >= fewIntervals {
		halvings++
	}
	counts, parts := []int64{Length(ranges)}, intervals>>halvings
	for began := time.Now(); halvings >= 0 && err == nil && 2*time.Since(began) < histogramTime; halvings-- {
		counts, err = s.divide(ctx, ranges, counts, parts, oldest, now.UnixMilli()-oldest)
		parts = 2
	}
	return Time(oldest), counts, err
}

// divide splits each interval of a histogram into parts. The histogram covers span milliseconds from the time first.
func (s *Source) divide(ctx context.Context, ranges []admin.Range, counts []int64, parts int, first, span int64) (
	finer []int64, err error) {
	done := int64(0)
	for _, n := range counts {
		end := done + n
		for part := 1; part <= parts; part++ {
			upTo := end
			if part < parts && done < end { // empty stretches need no lookups
				at := first + span*int64(len(finer)+1)/int64(len(counts)*parts)
				if upTo, _, err = s.before(ctx, ranges, at); err != nil {
					return nil, err
				}
			}
			upTo = min(max(upTo, done), end)
			finer, done = append(finer, upTo-done), upTo
		}
	}
	return finer, nil
}

// Length returns the number of offsets in ranges.
func Length(ranges []admin.Range) (n int64) {
	for _, r := range ranges {
		n += max(r.To-r.From, 0)
	}
	return n
}

// before returns the number of offsets in the ranges that lie before the time ms. It also returns the first record
// timestamp at or after ms, or -1 if there is none.
func (s *Source) before(ctx context.Context, ranges []admin.Range, ms int64) (n, first int64, err error) {
	request, topic, byNumber := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopic(), map[int32]admin.Range{}
	for _, r := range ranges {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp, byNumber[r.Partition] = r.Partition, ms, r
		topic.Topic, topic.Partitions = s.topic, append(topic.Partitions, p)
	}
	request.Topics = append(request.Topics, topic)
	response, err := request.RequestWith(ctx, s.client)
	if err != nil {
		return 0, 0, err
	}
	n, first = Length(ranges), -1
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err == kerr.RequestTimedOut || err == kerr.UnknownServerError { // from the bucket
				tp := admin.TopicPartition{Topic: s.topic, Partition: p.Partition}
				return 0, 0, PartitionError(s.topic, p.Partition, s.brokers.ExplainRead(ctx, tp, err))
			}
			if r := byNumber[p.Partition]; p.ErrorCode == 0 && p.Offset >= 0 {
				n -= r.To - min(max(p.Offset, r.From), r.To)
				if first < 0 || p.Timestamp < first {
					first = p.Timestamp
				}
			}
		}
	}
	return n, first, nil
}
