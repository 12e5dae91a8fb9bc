package brokers

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/kit/transfer"
	"github.com/gregorhq/gregor/streams/internal/buffers"
)

// NewStoreReader returns a client whose fetches fill stores, within the application's buffers.
func (b *Client) NewStoreReader(options ...kgo.Opt) (*kgo.Client, error) {
	return b.Buffers.NewReader(buffers.Stores, b.Kafka, options...)
}

// NewRestoreClient returns a client that reads changelogs.
func (b *Client) NewRestoreClient(from map[string]map[int32]kgo.Offset, options ...kgo.Opt) (*kgo.Client, error) {
	return b.NewStoreReader(b.restoreOptions(from, options...)...)
}

func (b *Client) restoreOptions(from map[string]map[int32]kgo.Offset, options ...kgo.Opt) []kgo.Opt {
	return slices.Concat([]kgo.Opt{kgo.SeedBrokers(b.config.Brokers...), kgo.ConsumePartitions(from),
		b.Isolation(), kgo.KeepControlRecords(),
		kgo.AlwaysRetryEOF(), kgo.FetchMaxWait(FetchMaxWait), kgo.FetchMaxBytes(restoreFetchBytes),
		kgo.FetchMaxPartitionBytes(restoreFetchBytes)}, options, b.config.ClientOptions)
}

// Unread contains the part of each partition that still has to be read.
type Unread map[partition]kit.Range

// Add adds the offsets [from, to), if there are any.
func (u Unread) Add(p partition, from, to int64) {
	if from < to {
		u[p] = kit.Range{TopicPartition: kit.TopicPartition{Topic: p.Topic, Partition: p.Number}, From: from, To: to}
	}
}

// Advance marks all offsets up to and including r.Offset as read.
func (u Unread) Advance(r *kgo.Record) {
	p := partition{Topic: r.Topic, Number: r.Partition}
	left := u[p]
	if left.From = r.Offset + 1; left.From < left.To {
		u[p] = left
	} else {
		delete(u, p)
	}
}

// Offsets returns the number of offsets that still have to be read.
func (u Unread) Offsets() (n int64) {
	for _, r := range u {
		n += r.To - r.From
	}
	return n
}

// FetchMaxWait is how long brokers may wait for new records before they answer a fetch. It also delays PollUnread: when
// PollUnread asks a broker whether there are more records, the broker first answers the pending fetch.
const FetchMaxWait = 500 * time.Millisecond

// PollUnread fetches records. If none arrive for a second, it checks which partitions have no more records, and removes
// those partitions from the unread set. This is necessary because retention or compaction may have deleted the last
// records of a partition, in which case no fetched record would show that the end has been reached.
func (b *Client) PollUnread(ctx context.Context, client *kgo.Client, left Unread) kgo.Fetches {
	wait, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	fetches := client.PollFetches(wait)
	if fetches.Empty() && ctx.Err() == nil && !transfer.ExpectsRecords(client) {
		b.DropHollow(ctx, client, left)
	}
	return fetches
}

// DropHollow removes the ranges of which the brokers confirm that they have no records.
func (b *Client) DropHollow(ctx context.Context, client *kgo.Client, left Unread) {
	if len(left) == 0 {
		return
	}
	ranges, err := kit.Unread(ctx, client, slices.Collect(maps.Values(left)), b.ReadsCommitted())
	if err != nil {
		return
	}
	clear(left)
	for _, r := range ranges {
		left[partition{Topic: r.Topic, Number: r.Partition}] = r
	}
}

// restoreFetchBytes is the maximum size of a changelog fetch, before decompression. It limits the memory that restoring
// needs in addition to the state itself.
const restoreFetchBytes = 2 << 20

// readTimeout limits how long ReadPartition waits for the brokers.
const readTimeout = time.Minute

// ReadPartition passes the records from an offset to the end to visit, until that returns false.
func (b *Client) ReadPartition(ctx context.Context, p partition, from int64, visit func(*kgo.Record) bool, options ...kgo.Opt) error {
	describing, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	s, err := b.Describe(describing, follow.Cursor{Topic: p.Topic, Next: map[int32]int64{p.Number: 0}, Fixed: true})
	log := s.Logs[p.Number]
	if from = max(from, log.Start); err != nil || from >= log.End {
		return err
	}
	client, err := b.NewRestoreClient(follow.Offsets{p.Topic: {p.Number: kgo.NewOffset().At(from)}}, options...)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel = transfer.WithTimeout(ctx, client, readTimeout)
	defer cancel()
	left := Unread{}
	left.Add(p, from, log.End)
	for len(left) > 0 {
		fetches := b.PollUnread(ctx, client, left)
		if err := errors.Join(ctx.Err(), FirstFatalError(fetches)); err != nil {
			return err
		}
		for r := range fetches.RecordsAll() {
			if !r.Attrs.IsControl() && !visit(r) {
				return nil
			}
			left.Advance(r)
		}
	}
	return nil
}
