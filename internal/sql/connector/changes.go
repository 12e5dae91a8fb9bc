package connector

import (
	"context"
	"time"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

// orderCommits keeps a version of a table from being earlier than its key's previous one. The times of commits and snapshots need not
// follow the order of their events, which only the input's partitions have. So this comes before the repartition.
func (q *query) orderCommits(versions *stream, name string) *stream {
	store := streams.NewKVStore(name+"-commits", q.serdes[name].keys, serde.Int64) // the latest time, negated after a deletion
	return step(versions, name+"-order", func(c *stepContext) (func(record) error, error) {
		latest := store.Open(c.ProcessorContext)
		return func(r record) error {
			last, _ := latest.Get(r.Key)
			ms, isDeletion := max(r.Timestamp.UnixMilli(), last, -last), r.Value == nil
			switch {
			case isDeletion && last <= 0: // the tombstone after an event
				return nil
			case isDeletion:
				latest.Put(r.Key, -ms)
			default:
				latest.Put(r.Key, ms)
			}
			r.Timestamp = time.UnixMilli(ms)
			return c.Forward(r)
		}, nil
	}, streams.WithStores(store))
}

// recallSnapshots shows the first records of the inputs to their watches, so that these also know an earlier snapshot after a restart.
func (q *query) recallSnapshots(ctx context.Context, cluster *tables.Cluster, commits map[admin.TopicPartition]int64) error {
	const mostPartitions = 64 // a snapshot shows in each
	for _, s := range q.Sources {
		if s.Snapshots == nil {
			continue
		}
		topic, ranges, err := continuous.Ranges(ctx, cluster, s)
		if err != nil {
			return err
		}
		records := browse.NewSource(cluster.Client, topic, cluster.Timeout)
		for _, r := range ranges[:min(len(ranges), mostPartitions)] {
			if r.To = min(r.To, commits[r.TopicPartition]); r.To > r.From {
				err = q.recallSnapshot(ctx, s, records, r)
			} else if r.To > 0 {
				s.Snapshots.NoteEarlierRows(r.Partition)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (q *query) recallSnapshot(ctx context.Context, s *plan.Source, records *browse.Source, r admin.Range) error {
	decoder, left := tables.NewDecoder(s.Table, nil, false, q.schemas, q.Settings.Zone), tables.WatchedRows
	return records.Scan(ctx, r.Partition, r.From, r.To, func(found *browse.Record) error {
		if found.Transaction != "" {
			return nil
		}
		first := &tables.Record{Partition: r.Partition, Offset: found.Offset, Key: found.Key, Value: found.Value}
		if event, err := decoder.Decode(ctx, first, []value.Value{}); err == nil && event == tables.Row { // the query has met any error
			s.Snapshots.Repeats(decoder, first)
		} else if err == nil {
			s.Snapshots.NoteEarlierRows(r.Partition) // an update or a deletion has followed them
		}
		if left--; left == 0 {
			return browse.ErrStop
		}
		return nil
	})
}
