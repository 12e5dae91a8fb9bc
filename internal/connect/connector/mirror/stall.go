package mirror

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/kit/transfer"
)

// stallCheckTimeout is short, because the task copies nothing during a check.
const stallCheckTimeout = 3 * time.Second

// stall reports a task that has lag and gets no records, although the source answers other requests. That happens if
// something in between cuts large responses. The consumer retries without an error.
type stall struct {
	wait host.Contact
	idle transfer.Stopwatch // since the task last had records, or no lag
}

func (s *stall) end() {
	s.wait.Answered()
	s.idle.Restart()
}

func (c *copier) watchProgress() {
	c.stall.wait.Host, c.stall.idle = c.host, transfer.Start(c.consumer)
	c.closers = append(c.closers, c.stall.end)
	interval := c.host.Silence() / 3
	c.repeat("check the progress", interval, func(ctx context.Context) ([]connect.SourceRecord, error) {
		patience := interval
		if transfer.IsReceiving(c.consumer) { // the task may have been idle for two intervals before this response
			patience = 3 * interval
		}
		if c.stall.idle.Waited() > patience {
			c.checkLag(ctx)
		}
		return nil, nil
	})
}

// checkLag begins the stall if the source has records to copy, and ends it if the source has none. sourceContact reports
// a source that does not answer.
func (c *copier) checkLag(ctx context.Context) {
	var topics []string
	for p := range c.reading {
		topics = append(topics, p.Topic)
	}
	if len(topics) == 0 || c.consumer.BufferedFetchRecords() > 0 {
		c.stall.end()
		return
	}
	slices.Sort(topics)
	ctx, cancel := context.WithTimeout(ctx, stallCheckTimeout)
	defer cancel()
	ends, err := kadm.NewClient(c.source).ListCommittedOffsets(ctx, slices.Compact(topics)...)
	for p := range c.reading {
		end, _ := ends.Lookup(p.Topic, p.Partition)
		lag := kit.Range{TopicPartition: p, From: c.reached[p].next, To: end.Offset}
		if lag.From < lag.To && c.hasRecords(ctx, lag) {
			source := c.config[sourceServers]
			c.stall.wait.Lost(fmt.Sprintf("the source cluster at %s to send the records of %s-%d", source, p.Topic, p.Partition))
			return
		}
	}
	if err == nil {
		c.stall.end()
	}
}

// hasRecords is false for offsets that compaction has emptied.
func (c *copier) hasRecords(ctx context.Context, lag kit.Range) bool {
	unread, err := kit.Unread(ctx, c.source, []kit.Range{lag}, true)
	return err != nil || len(unread) > 0
}
