package streamsreset

// This file writes the small topics with one partition that a reset works with: the manifest, the positions and
// the journal.

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit/direct"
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
		again, err := c.produce(ctx, topic, batch)
		for again && ctx.Err() == nil {
			time.Sleep(pollInterval)
			again, err = c.produce(ctx, topic, batch)
		}
		if err != nil {
			return fmt.Errorf("write to topic %s: %w", topic, admin.Explain(err, ""))
		}
	}
	return nil
}

// produce sends a batch at most once. It sets again after a temporary failure that has certainly not written the batch.
func (c *Client) produce(ctx context.Context, topic string, batch record.Batch) (again bool, _ error) {
	t, err := streamsapp.LedTopic(ctx, c.admin, topic)
	if err != nil {
		return kerr.IsRetriable(err) || isNotFound(err), err // the topic may be new
	}
	// A leader that is not ready refuses a batch with the same codes as one that has appended it and then stepped down.
	// A fetch finds that out without leaving a doubt.
	probe := direct.Reader{Client: c.kafka, Partition: t.Locate(0), MaxBytes: direct.OneBatch}
	if _, err := probe.Fetch(ctx, 0); kerr.IsRetriable(err) {
		return true, err
	}
	answer, err := direct.Append(ctx, c.kafka, probe.Partition, batch, c.timeout)
	if err == nil {
		err = kerr.ErrorForCode(answer.ErrorCode)
	}
	return kerr.IsRetriable(err) && !direct.MayBeWritten(err), err
}
