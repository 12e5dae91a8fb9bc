package streamsapp

// This file reads an application's small topics with one partition, such as the manifest and the positions.

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit/direct"
)

const (
	retryPause = 100 * time.Millisecond
	fetchBytes = 1 << 20
)

// LastRecords returns the last committed record of each key in a topic's first partition. It does not wait for an open
// transaction: after the start of one, it takes only the records that are outside of transactions.
func LastRecords(ctx context.Context, c *admin.Client, name string) (map[string]*kgo.Record, error) {
	for {
		last, err := readOnce(ctx, c, name)
		if !kerr.IsRetriable(err) || ctx.Err() != nil { // the leader of a topic that has just been restored may not be ready
			return last, err
		}
		time.Sleep(retryPause)
	}
}

func readOnce(ctx context.Context, c *admin.Client, name string) (map[string]*kgo.Record, error) {
	topic, err := LedTopic(ctx, c, name)
	if err != nil {
		return nil, err
	}
	starts, err := c.StartOffsets(ctx, name)
	if err != nil {
		return nil, err
	}
	offset, err := starts.Of(name, 0)
	if err != nil {
		return nil, err
	}
	last := map[string]*kgo.Record{}
	// With direct.PastOpen, the result could have half of a transaction that commits meanwhile.
	for _, isolation := range []direct.Isolation{direct.Committed, direct.Uncommitted} {
		reader := c.PartitionReader(topic.Locate(0), isolation, fetchBytes)
		offset, err = reader.ReadToEnd(ctx, offset, func(r *kgo.Record) {
			if isolation == direct.Committed || !r.Attrs.IsTransactional() {
				last[string(r.Key)] = r
			}
		})
		if err != nil {
			return nil, fmt.Errorf("read offset %d of %s: %w", offset, name, admin.Explain(err, ""))
		}
	}
	return last, nil
}

// LedTopic returns a topic whose first partition has a leader.
func LedTopic(ctx context.Context, c *admin.Client, name string) (admin.Topic, error) {
	topics, err := c.FreshTopics(ctx, name)
	if err != nil {
		return admin.Topic{}, err
	}
	if len(topics[0].Partitions) == 0 || topics[0].Partitions[0].Leaderless() {
		return admin.Topic{}, kerr.LeaderNotAvailable
	}
	return topics[0], nil
}
