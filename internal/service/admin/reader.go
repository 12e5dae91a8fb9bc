package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/kit/transfer"
)

// Reader reads topics from the beginning and then follows them. Programs that store their state in compacted topics use
// it to maintain an in-memory copy. It skips records from open and aborted transactions. If a topic is created again,
// the copy no longer belongs to it: the reader applies none of its records, and waiting for them fails.
type Reader struct {
	Cluster *Client // sends other requests to the same cluster

	follower *follow.Follower
	apply    func([]*kgo.Record)

	mu        sync.Mutex
	topics    []string
	positions map[TopicPartition]int64
	ends      map[TopicPartition]int64 // as the last Sync has found them
	advanced  chan struct{}            // closed when a position changes, or when the reader stops
	stopped   bool
	recreated map[string]error // the events of the topics that the reader has given up
}

const (
	// readerTimeout limits how long a reader waits for brokers.
	readerTimeout = 15 * time.Second
	// readerPause is the backoff between retries. It is also how long await waits for records before it asks the
	// brokers whether any are left to read.
	readerPause = 200 * time.Millisecond
)

var errReaderStopped = errors.New("the reader has stopped")

// NewReader returns a reader. It calls apply with new records, from a single goroutine and in offset order within each
// partition.
func NewReader(connect kit.Connect, apply func([]*kgo.Record)) (*Reader, error) {
	follower, err := follow.Open(follow.Options{Dial: connect, Client: []kgo.Opt{kgo.FetchIsolationLevel(kgo.ReadCommitted())}})
	if err != nil {
		return nil, err
	}
	return &Reader{Cluster: New(follower.Client(), readerTimeout), follower: follower, apply: apply,
		positions: map[TopicPartition]int64{}, advanced: make(chan struct{}), recreated: map[string]error{}}, nil
}

// Follow adds topics, which must exist. It does nothing for topics that the reader already follows.
func (r *Reader) Follow(topics ...string) {
	for _, t := range topics {
		r.FollowFrom(follow.Cursor{Topic: t})
	}
}

// FollowFrom is like Follow, but starts at a cursor.
func (r *Reader) FollowFrom(c follow.Cursor) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(r.topics, c.Topic) {
		r.topics = append(r.topics, c.Topic)
		r.follower.Add(c)
	}
}

// Verify returns a follow.Event if a topic is no longer the one that the reader has read.
func (r *Reader) Verify(ctx context.Context, topic string) error {
	return r.follower.Verify(ctx, topic)
}

// Following returns the topics that the reader follows.
func (r *Reader) Following() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.topics)
}

// Run reads until ctx is done. It calls failed after an error, and with the follow.Event of each gap, and then
// continues.
func (r *Reader) Run(ctx context.Context, failed func(error)) {
	defer r.follower.Client().Close()
	for {
		events, fetches := r.follower.Poll(ctx, 0)
		if ctx.Err() != nil {
			r.advance(func() { r.stopped = true })
			return
		}
		for _, e := range events {
			if e.IsGap() {
				failed(e)
			}
			if e.Kind == follow.Recreated {
				r.follower.Client().PauseFetchTopics(e.Topic)
				r.advance(func() { r.recreated[e.Topic] = e })
			} else if e.Moves() {
				r.advance(func() { r.positions[TopicPartition{Topic: e.Topic, Partition: e.Partition}] = e.To })
			}
		}
		for _, e := range fetches.Errors() {
			failed(fmt.Errorf("read %s: %w", e.Topic, e.Err))
			time.Sleep(readerPause)
		}
		if fetches.NumRecords() == 0 {
			continue
		}
		var records []*kgo.Record
		fetches.EachRecord(func(one *kgo.Record) {
			if !one.Attrs.IsControl() {
				records = append(records, one)
			}
		})
		if len(records) > 0 {
			r.apply(records)
		}
		r.advance(func() {
			fetches.EachRecord(func(one *kgo.Record) {
				r.positions[TopicPartition{Topic: one.Topic, Partition: one.Partition}] = one.Offset + 1
			})
		})
	}
}

// advance calls change with r.mu held, and then wakes up the goroutines blocked in await.
func (r *Reader) advance(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
	close(r.advanced)
	r.advanced = make(chan struct{})
}

// Sync waits until the reader has applied everything that was committed when Sync was called.
func (r *Reader) Sync(ctx context.Context) error {
	ctx, cancel := transfer.WithTimeout(ctx, r.Cluster.kafka, readerTimeout)
	defer cancel()
	topics := r.Following()
	for {
		listed, err := r.Cluster.admin.ListCommittedOffsets(ctx, topics...)
		if err == nil {
			err = listed.Error()
		}
		if err == nil {
			ends := map[TopicPartition]int64{}
			for topic, partitions := range listed {
				for id, l := range partitions {
					ends[TopicPartition{Topic: topic, Partition: id}] = l.Offset
				}
			}
			r.mu.Lock()
			r.ends = ends
			r.mu.Unlock()
			return r.await(ctx, ends)
		}
		select { // a new topic may not have leaders yet
		case <-ctx.Done():
			return fmt.Errorf("find the end of %s: %w", strings.Join(topics, ", "), Explain(err, ""))
		case <-time.After(readerPause):
		}
	}
}

// Backlog returns how many offsets the last Sync still has to wait for.
func (r *Reader) Backlog() (offsets int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for tp, end := range r.ends {
		offsets += max(end-r.positions[tp], 0)
	}
	return offsets
}

// AwaitTransactions waits for the transactions that are currently open in a topic to end. Sync stops at the first open
// transaction in each partition, so on its own it can miss committed records that come after such a transaction.
func (r *Reader) AwaitTransactions(ctx context.Context, topic string) error {
	ctx, cancel := context.WithTimeout(ctx, readerTimeout)
	defer cancel()
	var ends kadm.ListedOffsets
	pauses := backoff.New(time.Millisecond, readerPause)
	for {
		var err error
		if ends == nil {
			ends, err = complete(r.Cluster.admin.ListEndOffsets(ctx, topic))
		}
		var stable kadm.ListedOffsets
		if err == nil {
			stable, err = complete(r.Cluster.admin.ListCommittedOffsets(ctx, topic))
		}
		for id, end := range ends[topic] {
			if err == nil && stable[topic][id].Offset < end.Offset {
				err = fmt.Errorf("partition %d has an open transaction at offset %d", id, stable[topic][id].Offset)
			}
		}
		if err == nil {
			return nil
		}
		if pauses.Wait(ctx) != nil {
			return fmt.Errorf("wait for the transactions in %s: %w", topic, Explain(err, ""))
		}
	}
}

// complete returns the listed offsets, or an error if the request or any partition failed.
func complete(listed kadm.ListedOffsets, err error) (kadm.ListedOffsets, error) {
	if err = cmp.Or(err, listed.Error()); err != nil {
		return nil, err
	}
	return listed, nil
}

// AwaitRecords waits until the reader has applied the given records, which must be committed. Call it instead of Sync
// right after a commit, when the brokers may not yet include the records in the offsets that Sync asks for.
func (r *Reader) AwaitRecords(ctx context.Context, records []*kgo.Record) error {
	ctx, cancel := transfer.WithTimeout(ctx, r.Cluster.kafka, readerTimeout)
	defer cancel()
	ends := map[TopicPartition]int64{}
	for _, one := range records {
		tp := TopicPartition{Topic: one.Topic, Partition: one.Partition}
		ends[tp] = max(ends[tp], one.Offset+1)
	}
	return r.await(ctx, ends)
}

// await waits until the reader has reached the given offsets.
func (r *Reader) await(ctx context.Context, ends map[TopicPartition]int64) error {
	for {
		rest, advanced, err := r.unread(ends)
		if len(rest) == 0 || err != nil {
			return err
		}
		select {
		case <-advanced:
		case <-ctx.Done():
			return fmt.Errorf("read %s up to offset %d: %w", rest[0].Topic, rest[0].To, ctx.Err())
		case <-time.After(readerPause):
			if transfer.IsReceiving(r.Cluster.kafka) {
				continue
			}
			// Compaction may have removed the last records, so that the reader never sees the end offset. Ask the
			// brokers whether any records are left.
			if left, err := r.Cluster.Unread(ctx, rest, true); err == nil && len(left) == 0 {
				r.advance(func() {
					for _, one := range rest {
						r.positions[one.TopicPartition] = max(r.positions[one.TopicPartition], one.To)
					}
				})
			}
		}
	}
}

// unread returns the ranges before the given offsets that the reader has not applied yet.
func (r *Reader) unread(ends map[TopicPartition]int64) (rest []Range, advanced <-chan struct{}, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for tp, end := range ends {
		err = cmp.Or(err, r.recreated[tp.Topic])
		if r.positions[tp] < end {
			rest = append(rest, Range{TopicPartition: tp, From: r.positions[tp], To: end})
		}
	}
	if r.stopped {
		err = errReaderStopped
	}
	return rest, r.advanced, err
}
