package connector

// An updating output is right only while each key stays in one partition. Otherwise, compaction removes a tombstone, but leaves the row
// that it has deleted. So the journal keeps the number of partitions that the query has found, and added ones stay empty.

import (
	"context"
	"errors"
	"fmt"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// pinPartitions sets outputPartitions. A topic that has been created again counts with its own.
func (q *query) pinPartitions(ctx context.Context, cluster *tables.Cluster) error {
	if !q.Output.IsUpdating {
		return nil
	}
	topics, err := cluster.Admin().Topics(ctx, q.Output.Topic)
	if _, isMissing := errors.AsType[*admin.NotFoundError](err); isMissing {
		return nil // the first result reports that
	} else if err != nil {
		return err
	}
	output, key := topics[0], partitionsPrefix+q.Output.Topic
	var id string
	entry, _ := q.journal.last(key)
	if _, err := fmt.Sscan(entry, &q.outputPartitions, &id); err == nil && id == output.ID {
		return nil
	} else if isCopy := err == nil && cluster.Admin().Links.IsWholeCopy(ctx, id, output.ID); !isCopy {
		q.outputPartitions = len(output.Partitions)
	}
	return q.journal.write(ctx, cluster, key, fmt.Sprint(q.outputPartitions, " ", output.ID))
}

// partitionOf returns nil where the usual partitioner decides.
func (q *query) partitionOf(r record, partitions int) []int {
	hasGrown := q.outputPartitions > 0 && partitions > q.outputPartitions
	switch {
	case r.Key != nil && hasGrown:
		return []int{int(kafka.PartitionOf(r.Key, q.outputPartitions))}
	case r.Key == nil && r.Value != nil && q.Output.KeepsKey: // spread out, the records of an input partition could be late for the next query
		return []int{int(r.Value.origin()[originPartition].Int()) % partitions}
	}
	return nil
}
