package streamsreset

// This file reads and writes the small topics with one partition that a reset works with: the manifest, the positions and
// the journal.

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// lastRecords returns the last committed record of each key in a topic's first partition. It does not wait for an open
// transaction: after the start of one, it takes only the records that are outside of transactions.
func (c *Client) lastRecords(ctx context.Context, name string) (map[string]*kgo.Record, error) {
	for {
		last, err := c.readOnce(ctx, name)
		if !kerr.IsRetriable(err) || ctx.Err() != nil { // the leader of a topic that has just been restored may not be ready
			return last, err
		}
		time.Sleep(pollInterval)
	}
}

func (c *Client) readOnce(ctx context.Context, name string) (map[string]*kgo.Record, error) {
	topic, err := c.ledTopic(ctx, name)
	if err != nil {
		return nil, err
	}
	starts, err := c.admin.StartOffsets(ctx, name)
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
			records, next, err := c.fetch(ctx, topic, offset, committed)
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
func (c *Client) fetch(ctx context.Context, t admin.Topic, offset int64, committed bool) ([]*kgo.Record, int64, error) {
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
	answer, err := c.admin.FetchPartition(ctx, t.Partitions[0].Leader, request)
	if err != nil {
		return nil, offset, err
	}
	fetched, next := kgo.ProcessFetchPartition(options, answer, kgo.DefaultDecompressor(), nil)
	return fetched.Records, next, fetched.Err
}

// write appends records to a topic's first partition, in their order. It does not use the Kafka client's producer: that
// remembers a sequence number for each name, so the broker can take a record for a duplicate of one in a restored topic.
func (c *Client) write(ctx context.Context, topic string, records ...*kgo.Record) error {
	const batchBytes = 256 << 10
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	for len(records) > 0 {
		builder := record.NewBuilder(record.BatchOptions{LeaderEpoch: -1, Producer: kafka.NoProducer, Sequence: record.NoSequence})
		for ; len(records) > 0 && builder.Size() < batchBytes; records = records[1:] {
			builder.Add(time.Now().UnixMilli(), records[0].Key, records[0].Value)
		}
		batch := builder.Build()
		err := c.produce(ctx, topic, batch)
		for (kerr.IsRetriable(err) || isNotFound(err)) && ctx.Err() == nil { // the topic may be new
			time.Sleep(pollInterval)
			err = c.produce(ctx, topic, batch)
		}
		if err != nil {
			return fmt.Errorf("write to topic %s: %w", topic, admin.Explain(err, ""))
		}
	}
	return nil
}

func (c *Client) produce(ctx context.Context, topic string, batch record.Batch) error {
	t, err := c.ledTopic(ctx, topic)
	if err != nil {
		return err
	}
	id, _ := kafka.ParseTopicID(t.ID) // an old broker has no ids
	request := kmsg.NewPtrProduceRequest()
	request.Acks, request.TimeoutMillis = -1, int32(c.timeout.Milliseconds())
	firstPartition := []kmsg.ProduceRequestTopicPartition{{Records: batch}}
	request.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, TopicID: id, Partitions: firstPartition}}
	response, err := request.RequestWith(ctx, c.kafka.Broker(int(t.Partitions[0].Leader)))
	if err != nil {
		return err
	}
	if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return errors.New("the broker's response does not contain the partition")
	}
	return kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
}

// ledTopic returns a topic whose first partition has a leader.
func (c *Client) ledTopic(ctx context.Context, name string) (admin.Topic, error) {
	topics, err := c.admin.FreshTopics(ctx, name)
	if err != nil {
		return admin.Topic{}, err
	}
	if len(topics[0].Partitions) == 0 || topics[0].Partitions[0].Leaderless() {
		return admin.Topic{}, kerr.LeaderNotAvailable
	}
	return topics[0], nil
}
