package connector

import (
	"context"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// examplesOf returns the value of cluster.Example. It waits until the cluster's client knows a topic that has just been created,
// since that client has cached its absence.
func examplesOf(change host.QueryChange, cluster *tables.Cluster) func(context.Context, string) wire.Example {
	if change.IsTrial || change.Example == nil {
		return change.Example
	}
	return func(ctx context.Context, topic string) wire.Example {
		example := change.Example(ctx, topic)
		ctx, cancel := context.WithTimeout(ctx, cluster.Timeout)
		defer cancel()
		for pauses := backoff.New(20*time.Millisecond, time.Second); example.Topic != ""; {
			if _, err := cluster.Admin().FreshTopics(ctx, example.Topic); err == nil || pauses.Wait(ctx) != nil {
				break // a later step reports a topic that is still missing
			}
		}
		return example
	}
}
