// Package browse reads and decodes topic records for people and for programs that do not speak the Kafka protocol. It
// is a Kafka client.
package browse

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/admin"
)

// Query defines what to read.
type Query struct {
	Topics     []string
	Partitions []int32 // of each topic; nil for all
	From       admin.Position
	To         *admin.Position // where to stop reading each partition; nil to wait for more records
	Committed  bool            // skip records from open or aborted transactions
	// Resume contains the offsets at which to resume, by partition. If it is set, From has no effect. Partitions
	// without an offset are new, and are read from offset 0.
	Resume map[int32]int64
	// Group is the consumer group to join; "" for none. The caller commits the offsets.
	Group   string
	Timeout time.Duration // how long brokers may take to answer
}

// Reader reads records. It is not safe for concurrent use.
type Reader struct {
	Client *kgo.Client // set by Open
	// Ranges contains, for each partition, where reading starts and, if the query has an end, where it stops.
	Ranges []admin.Range

	query      Query
	unread     map[admin.TopicPartition]admin.Range // what is left to read; only used if the query has an end
	wait       time.Duration                        // how long brokers wait for more records
	progressed time.Time                            // when records last arrived
}

// Plan looks up the offsets at which to start and stop reading.
func Plan(ctx context.Context, brokers *admin.Client, q Query) (*Reader, error) {
	r := &Reader{query: q, unread: map[admin.TopicPartition]admin.Range{}, wait: 500 * time.Millisecond}
	if q.To != nil {
		r.wait = 100 * time.Millisecond
	}
	topics, err := brokers.Topics(ctx, q.Topics...)
	if err != nil {
		return nil, err
	}
	var partitions []admin.TopicPartition
	for _, t := range topics {
		some, err := ChoosePartitions(t, q.Partitions)
		if err != nil {
			return nil, err
		}
		partitions = append(partitions, some...)
	}
	if r.Ranges, err = brokers.Ranges(ctx, partitions, q.From, q.To, q.Committed); err != nil {
		return nil, err
	}
	for i := range r.Ranges {
		one := &r.Ranges[i]
		if q.Resume != nil {
			one.From = q.Resume[one.Partition]
		}
		// A group resumes from its committed offsets, which may be lower than one.From. With a group, any non-empty
		// partition may therefore have unread records.
		if q.To != nil && (one.From < one.To || q.Group != "" && one.To > 0) {
			r.unread[one.TopicPartition] = *one
		}
	}
	return r, nil
}

// Finished reports whether everything before the end of the query has been read.
func (r *Reader) Finished() bool { return r.query.To != nil && len(r.unread) == 0 }

// Open calls dial to create the Kafka client, and stores it in r.Client. The caller must close the client.
func (r *Reader) Open(dial func(...kgo.Opt) (*kgo.Client, error), options ...kgo.Opt) (err error) {
	options = append(options, kgo.KeepControlRecords(), kgo.FetchMaxWait(r.wait))
	if r.query.Committed {
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	if r.query.Group == "" {
		from := map[string]map[int32]kgo.Offset{}
		for _, one := range r.Ranges {
			if from[one.Topic] == nil {
				from[one.Topic] = map[int32]kgo.Offset{}
			}
			from[one.Topic][one.Partition] = kgo.NewOffset().At(one.From)
		}
		options = append(options, kgo.ConsumePartitions(from))
	}
	r.progressed = time.Now()
	r.Client, err = dial(options...)
	return err
}

// Batch contains records from one partition, in offset order. Some may be control records, which mark the end of
// transactions.
type Batch struct {
	admin.TopicPartition
	Records []*kgo.Record
}

// Poll returns the records that have arrived. If there are none, it waits for a while.
func (r *Reader) Poll(ctx context.Context) ([]Batch, error) {
	poll, cancel := context.WithTimeout(ctx, 2*r.wait)
	fetches := r.Client.PollFetches(poll)
	cancel()
	if err := cmp.Or(FetchError(ctx, r.Client, fetches), ctx.Err()); err != nil {
		return nil, err
	}
	var batches []Batch
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if len(p.Records) == 0 {
			return
		}
		r.progressed = time.Now()
		b := Batch{admin.TopicPartition{Topic: p.Topic, Partition: p.Partition}, p.Records}
		if r.query.To != nil {
			end := r.unread[b.TopicPartition].To // 0 if the partition has already been read to the end
			if i := slices.IndexFunc(b.Records, func(one *kgo.Record) bool { return one.Offset >= end }); i >= 0 {
				b.Records = b.Records[:i]
			}
			r.advance(b.TopicPartition, p.Records[len(p.Records)-1].Offset+1)
		}
		batches = append(batches, b)
	})
	return batches, nil
}

// explainTimeout limits the search for the cause of an error.
const explainTimeout = 5 * time.Second

// FetchError returns the first error in the result of a client's poll. It ignores timeouts and cancellation.
func FetchError(ctx context.Context, client *kgo.Client, fetches kgo.Fetches) error {
	for _, e := range fetches.Errors() {
		if errors.Is(e.Err, context.DeadlineExceeded) || errors.Is(e.Err, context.Canceled) {
			continue
		}
		if e.Topic == "" {
			return e.Err
		}
		tp := admin.TopicPartition{Topic: e.Topic, Partition: e.Partition}
		return PartitionError(e.Topic, e.Partition, admin.New(client, explainTimeout).ExplainRead(ctx, tp, e.Err))
	}
	return nil
}

// PartitionError wraps err with the topic and partition that it concerns.
func PartitionError(topic string, partition int32, err error) error {
	return fmt.Errorf("%s-%d: %w", topic, partition, admin.Explain(err, ""))
}

// advance updates unread after a partition has been read up to offset next. It stops fetching a partition that has been
// read to its end.
func (r *Reader) advance(tp admin.TopicPartition, next int64) {
	left, unread := r.unread[tp]
	if unread && next < left.To {
		left.From = next
		r.unread[tp] = left
		return
	}
	delete(r.unread, tp)
	r.Client.PauseFetchPartitions(map[string][]int32{tp.Topic: {tp.Partition}})
}

// CheckEnd must be called after a Poll that returned nothing. It reports whether every partition has been read to the
// end of the query. When no more records arrive, it asks the brokers whether any are left: compaction may have deleted
// the final records, or other members of the group may have read them. It returns an error if nothing has arrived for
// too long.
func (r *Reader) CheckEnd(ctx context.Context) (bool, error) {
	if r.query.To == nil || len(r.unread) == 0 {
		return r.Finished(), nil
	}
	check, cancel := context.WithDeadline(ctx, r.progressed.Add(r.query.Timeout))
	defer cancel()
	if left, err := r.left(check); err == nil {
		clear(r.unread)
		for _, one := range left {
			r.unread[one.TopicPartition] = one
		}
	}
	if len(r.unread) > 0 && time.Since(r.progressed) > r.query.Timeout {
		partitions := "1 partition has"
		if n := len(r.unread); n > 1 {
			partitions = fmt.Sprintf("%d partitions have", n)
		}
		return false, fmt.Errorf("received nothing for %v, but %s not been read to the end", r.query.Timeout, partitions)
	}
	return r.Finished(), nil
}

// left returns the ranges that still contain records.
func (r *Reader) left(ctx context.Context) ([]admin.Range, error) {
	brokers := admin.New(r.Client, r.query.Timeout)
	left := slices.Collect(maps.Values(r.unread))
	if r.query.Group != "" {
		committed, err := brokers.Committed(ctx, r.query.Group)
		if err != nil {
			return nil, err
		}
		for i, one := range left {
			if offset, ok := committed[one.TopicPartition]; ok {
				left[i].From = offset
			}
		}
	}
	return brokers.Unread(ctx, left, r.query.Committed)
}
