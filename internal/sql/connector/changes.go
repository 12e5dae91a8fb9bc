package connector

import (
	"time"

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
