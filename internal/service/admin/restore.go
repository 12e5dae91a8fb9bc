package admin

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/kit/tagged"
)

// Import sends batches from a backup to their partition's leader, and waits until they are committed.
func (c *Client) Import(ctx context.Context, batches wire.Import) error {
	for began := time.Now(); ; {
		outcome := wire.Outcome{Again: true, Error: "the partition has no leader"}
		topics, err := c.Topics(ctx, batches.Topic)
		if err == nil && len(topics) == 1 && int(batches.Partition) < len(topics[0].Partitions) && topics[0].Partitions[batches.Partition].Leader >= 0 {
			leader := c.kafka.Broker(int(topics[0].Partitions[batches.Partition].Leader))
			outcome, err = tagged.Send(ctx, leader, importCommand, batches)
		}
		final := err == nil && !outcome.Again || errors.Is(err, tagged.ErrUnknown)
		switch {
		case err == nil && outcome.Error == "":
			return nil
		case final || time.Since(began) > c.timeout || ctx.Err() != nil:
			return cmp.Or(err, errors.New(outcome.Error))
		}
		time.Sleep(100 * time.Millisecond)
	}
}
