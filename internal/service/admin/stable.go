package admin

import (
	"context"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
)

// TransactionWait is how long a read with an end waits for open transactions. Connectors and queries nearly always have one,
// but commit it much sooner.
const TransactionWait = time.Second

// CommittedRanges is like Ranges for committed records, but waits for the transactions that are open before the end. It also
// returns the offsets that are still in or behind an open transaction after that time, which the ranges lack.
func (c *Client) CommittedRanges(ctx context.Context, partitions []TopicPartition, from Position, to *Position, wait time.Duration) (
	ranges, hidden []Range, err error,
) {
	ranges, ends, err := c.rangesAndEnds(ctx, partitions, from, to, true)
	if err != nil {
		return nil, nil, err
	}
	pauses := backoff.New(wait/50, wait/4)
	for began := time.Now(); ; {
		hidden = nil
		var topics []string
		for i, r := range ranges {
			if first := max(r.From, r.To); first < ends[i] {
				hidden = append(hidden, Range{TopicPartition: r.TopicPartition, From: first, To: ends[i]})
				topics = append(topics, r.Topic)
			}
		}
		if len(hidden) == 0 || time.Since(began) >= wait {
			return ranges, hidden, nil
		}
		if err := pauses.Wait(ctx); err != nil {
			return nil, nil, err
		}
		stable, err := c.StableOffsets(ctx, slices.Compact(topics)...)
		if err != nil {
			return nil, nil, err
		}
		for i, r := range ranges {
			ranges[i].To = max(r.To, min(OrUnknown(stable.Known(r.Topic, r.Partition)), ends[i]))
		}
	}
}
