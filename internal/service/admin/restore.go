package admin

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Import sends batches from a backup to their partition's leader, and waits until they are committed.
func (c *Client) Import(ctx context.Context, batches wire.Import) error {
	request := kmsg.NewPtrAlterReplicaLogDirsRequest()
	wire.SetTag(&request.UnknownTags, wire.ImportTag, batches)
	request.UnknownTags.Set(wire.ImportDataTag, batches.Batches)
	for began := time.Now(); ; {
		outcome := wire.Outcome{Again: true, Error: "the partition has no leader"}
		topics, err := c.Topics(ctx, batches.Topic)
		if err == nil && len(topics) == 1 && int(batches.Partition) < len(topics[0].Partitions) && topics[0].Partitions[batches.Partition].Leader >= 0 {
			outcome, err = c.Nodes.askTagged(ctx, topics[0].Partitions[batches.Partition].Leader, request, order{tag: wire.ImportTag})
		}
		switch {
		case err == nil && outcome.Error == "":
			return nil
		case err == nil && !outcome.Again || time.Since(began) > c.timeout || ctx.Err() != nil:
			return cmp.Or(err, errors.New(outcome.Error))
		}
		time.Sleep(100 * time.Millisecond)
	}
}
