package brokers

import (
	"context"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/service/kit/transfer"
)

// StallTime is how long a partition stands still before Stalls first asks whether it has more records.
const StallTime = 250 * time.Millisecond

// maxStallTime limits the time between two such questions.
const maxStallTime = 8 * time.Second

// Stalls finds the ends of partitions whose last records are gone, for a client that also follows busy partitions. PollUnread cannot
// do that, because it waits for a poll without any records.
type Stalls map[partition]stall

type stall struct {
	offset int64
	dueAt  time.Time
	pauses backoff.Backoff
}

// SkipHollow returns, for the ranges that the reader has stopped advancing in, the offsets up to which they have no records.
func (s Stalls) SkipHollow(ctx context.Context, b *Client, reader *kgo.Client, left Unread) (skips map[partition]int64) {
	maps.DeleteFunc(s, func(p partition, at stall) bool { return left[p].From != at.offset || left[p].To == 0 })
	now, due := time.Now(), Unread{}
	for p, rest := range left {
		switch at, isKnown := s[p]; {
		case !isKnown:
			s[p] = stall{rest.From, now.Add(StallTime), backoff.New(2*StallTime, maxStallTime)}
		case now.After(at.dueAt) && !transfer.IsReceiving(reader):
			at.dueAt = now.Add(at.pauses.Next()) // each question downloads a batch, if there is one
			s[p], due[p] = at, rest
		}
	}
	if len(due) == 0 {
		return nil
	}
	ctx, cancel := transfer.WithTimeout(ctx, b.Kafka, maxStallTime)
	defer cancel()
	unread := maps.Clone(due)
	b.DropHollow(ctx, b.Kafka, unread)
	skips = map[partition]int64{}
	for p, before := range due {
		if rest, hasMore := unread[p]; !hasMore {
			skips[p] = before.To
		} else if rest.From > before.From {
			skips[p] = rest.From
		}
	}
	return skips
}
