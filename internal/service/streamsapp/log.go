package streamsapp

// This file reads an application's small topics with one partition, such as the manifest and the positions.

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
)

const retryPause = 100 * time.Millisecond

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
	for _, committed := range []bool{true, false} {
		for {
			records, next, err := fetch(ctx, c, topic, offset, committed)
			if err != nil {
				return nil, fmt.Errorf("read offset %d of %s: %w", offset, name, admin.Explain(err, ""))
			}
			for _, r := range records {
				if committed || !r.Attrs.IsTransactional() {
					last[string(r.Key)] = r
				}
			}
			if next <= offset {
				break
			}
			offset = next
		}
	}
	return last, nil
}

// fetch returns some records from an offset on, and the offset after them.
func fetch(ctx context.Context, c *admin.Client, t admin.Topic, offset int64, committed bool) ([]*kgo.Record, int64, error) {
	const maxBytes = 1 << 20
	id, _ := kafka.ParseTopicID(t.ID) // an old broker has no ids
	request, partition := kmsg.NewFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	partition.FetchOffset, partition.PartitionMaxBytes = offset, maxBytes
	request.MaxBytes = maxBytes
	request.Topics = []kmsg.FetchRequestTopic{{Topic: t.Name, TopicID: id, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	options := kgo.ProcessFetchPartitionOpts{Topic: t.Name, Offset: offset}
	if committed {
		request.IsolationLevel, options.IsolationLevel = 1, kgo.ReadCommitted()
	}
	answer, err := c.FetchPartition(ctx, t.Partitions[0].Leader, request)
	if err != nil {
		return nil, offset, err
	}
	fetched, next := kgo.ProcessFetchPartition(options, answer, kgo.DefaultDecompressor(), nil)
	return fetched.Records, next, fetched.Err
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
