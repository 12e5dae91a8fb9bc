package streams

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/kit"
)

// newRestoreClient returns a client that reads changelogs.
func (b *brokers) newRestoreClient(from map[string]map[int32]kgo.Offset, options ...kgo.Opt) (*kgo.Client, error) {
	return kit.NewClient(slices.Concat([]kgo.Opt{kgo.SeedBrokers(b.config.Brokers...), kgo.ConsumePartitions(from),
		b.config.isolation(), kgo.KeepControlRecords(),
		kgo.AlwaysRetryEOF(), kgo.FetchMaxWait(fetchMaxWait), kgo.FetchMaxBytes(restoreFetchBytes),
		kgo.FetchMaxPartitionBytes(restoreFetchBytes)}, options, b.config.ClientOptions)...)
}

// unread contains the part of each partition that still has to be read.
type unread map[partition]kit.Range

// add adds the offsets [from, to), if there are any.
func (u unread) add(p partition, from, to int64) {
	if from < to {
		u[p] = kit.Range{TopicPartition: kit.TopicPartition{Topic: p.topic, Partition: p.number}, From: from, To: to}
	}
}

// advance marks all offsets up to and including r.Offset as read.
func (u unread) advance(r *kgo.Record) {
	p := partition{r.Topic, r.Partition}
	left := u[p]
	if left.From = r.Offset + 1; left.From < left.To {
		u[p] = left
	} else {
		delete(u, p)
	}
}

// offsets returns the number of offsets that still have to be read.
func (u unread) offsets() (n int64) {
	for _, r := range u {
		n += r.To - r.From
	}
	return n
}

// fetchMaxWait is how long brokers may wait for new records before they answer a fetch. It also delays pollUnread: when
// pollUnread asks a broker whether there are more records, the broker first answers the pending fetch.
const fetchMaxWait = 500 * time.Millisecond

// pollUnread fetches records. If none arrive for a second, it checks which partitions have no more records, and removes
// those partitions from the unread set. This is necessary because retention or compaction may have deleted the last
// records of a partition, in which case no fetched record would show that the end has been reached.
func (b *brokers) pollUnread(ctx context.Context, client *kgo.Client, left unread) kgo.Fetches {
	wait, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	fetches := client.PollFetches(wait)
	if fetches.Empty() && ctx.Err() == nil {
		b.dropHollow(ctx, client, left)
	}
	return fetches
}

// dropHollow removes the ranges of which the brokers confirm that they have no records.
func (b *brokers) dropHollow(ctx context.Context, client *kgo.Client, left unread) {
	if len(left) == 0 {
		return
	}
	ranges, err := kit.Unread(ctx, client, slices.Collect(maps.Values(left)), b.readsCommitted())
	if err != nil {
		return
	}
	clear(left)
	for _, r := range ranges {
		left[partition{r.Topic, r.Partition}] = r
	}
}

// restoreFetchBytes is the maximum size of a changelog fetch, before decompression. It limits the memory that restoring
// needs in addition to the state itself.
const restoreFetchBytes = 2 << 20
