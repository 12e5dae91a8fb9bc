package browse

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/admin"
)

// maxLookups limits the number of offsets that a histogram looks up by time, because each lookup reads a batch.
const maxLookups = 3000

// Histogram counts the offsets in ranges by the time of their records, in intervals of equal length between the oldest
// record and now. It uses fewer intervals than asked for if there are many ranges. It returns no counts if the ranges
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
	intervals = min(intervals, max(maxLookups/len(ranges), 4))
	if oldest < 0 || oldest > now.UnixMilli()-int64(intervals) {
		oldest = now.UnixMilli() - int64(intervals)
	}
	counts = make([]int64, intervals)
	// Halving finds the empty stretches of a topic with few lookups.
	var divide func(i, j int, low, high int64) error
	divide = func(i, j int, low, high int64) error {
		if low == high || j-i == 1 {
			counts[i] = high - low
			return nil
		}
		middle := (i + j) / 2
		n, _, err := s.before(ctx, ranges, oldest+(now.UnixMilli()-oldest)*int64(middle)/int64(intervals))
		if n = min(max(n, low), high); err == nil {
			err = divide(i, middle, low, n)
		}
		if err == nil {
			err = divide(middle, j, n, high)
		}
		return err
	}
	return time.UnixMilli(oldest).UTC(), counts, divide(0, intervals, 0, Length(ranges))
}

// Length returns the number of offsets in ranges.
func Length(ranges []admin.Range) (n int64) {
	for _, r := range ranges {
		n += max(r.To-r.From, 0)
	}
	return n
}

// before returns how many offsets of the ranges lie before a time, and the first timestamp at or after it, or -1.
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
