package streamsreset

// This file writes the small topics with one partition that a reset works with: the manifest, the positions and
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
	"github.com/gregorhq/gregor/internal/service/streamsapp"
)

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
	t, err := streamsapp.LedTopic(ctx, c.admin, topic)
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
