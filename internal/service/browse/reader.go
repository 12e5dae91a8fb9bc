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
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/kit/transfer"
)

// Query defines what to read. If it has an end, times in From and To select each record by its own timestamp. Otherwise,
// and in a group, whose commits would pass the other records, a time stands for the first offset at or after it.
type Query struct {
	Topics     []string
	Partitions []int32 // of each topic; nil for all
	From       admin.Position
	To         *admin.Position // where to stop reading each partition; nil to wait for more records
	Committed  bool            // skip records from open or aborted transactions
	// Resume is where to resume in the query's only topic. If it is set, From only limits the timestamps. Partitions
	// without an offset are new, and are read from offset 0.
	Resume *follow.Cursor
	// Group is the consumer group to join; "" for none. The caller commits the offsets.
	Group string
	// CommitsAtEnd means that the group's offsets do not show how far this reader has come.
	CommitsAtEnd bool
	// Rack is the reader's rack, or empty. A query with an end ignores it, because a follower may not have the end yet.
	Rack    string
	Timeout time.Duration // how long brokers may take to answer
}

// Reader reads records. It is not safe for concurrent use.
type Reader struct {
	// Cursors contains where reading starts in each topic.
	Cursors []follow.Cursor
	// Missed contains what has happened to the topic since Query.Resume, or the deleted records after an offset in
	// Query.From. The caller must report it before it reads.
	Missed []follow.Event
	// HeldUp contains what a query with an end leaves out because of open transactions. Without an end, Poll reports them.
	HeldUp []follow.Event

	follower   *follow.Follower              // set by Open
	begun      map[admin.TopicPartition]bool // a poll has returned records of the partition
	unreadable map[admin.TopicPartition]error
	holds      *holdWatch // nil unless the reader waits for committed records
	query      Query
	period     Period
	unread     map[admin.TopicPartition]admin.Range // what is left to read; only used if the query has an end
	wait       time.Duration                        // how long brokers wait for more records
	idle       transfer.Stopwatch                   // since records last arrived
}

// Plan looks up the offsets at which to start and stop reading.
func Plan(ctx context.Context, brokers *admin.Client, q Query) (*Reader, error) {
	var period Period
	if q.To != nil && q.Group == "" {
		period, q.To = PeriodOf(q.From, q.To)
	}
	r := &Reader{query: q, period: period, unread: map[admin.TopicPartition]admin.Range{}, unreadable: map[admin.TopicPartition]error{},
		begun: map[admin.TopicPartition]bool{}, wait: 500 * time.Millisecond}
	if q.To != nil {
		r.wait = 100 * time.Millisecond
	}
	topics, err := brokers.FreshTopics(ctx, q.Topics...)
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
	ranges, err := r.ranges(ctx, brokers, partitions)
	if err != nil {
		return nil, err
	}
	next := map[string]map[int32]int64{}
	for _, t := range topics {
		c := NewCursor(t, ranges, q.Partitions != nil || q.To != nil)
		c.Latest = q.From.Kind == admin.Latest
		if q.Resume != nil {
			if err := r.resume(ctx, brokers, &c); err != nil {
				return nil, err
			}
		}
		r.Cursors = append(r.Cursors, c)
		next[t.Name] = c.Next
	}
	for _, one := range ranges {
		r.checkStart(one)
		one.From = next[one.Topic][one.Partition]
		// A group resumes from its committed offsets, which may be lower than one.From. With a group, any non-empty
		// partition may therefore have unread records.
		if q.To != nil && (one.From < one.To || q.Group != "" && one.To > 0) {
			r.unread[one.TopicPartition] = one
		}
	}
	return r, nil
}

func (r *Reader) ranges(ctx context.Context, brokers *admin.Client, partitions []admin.TopicPartition) ([]admin.Range, error) {
	q := r.query
	if !q.Committed || q.To == nil {
		if q.Committed {
			r.holds = &holdWatch{partitions: partitions}
		}
		return brokers.Ranges(ctx, partitions, q.From, q.To, q.Committed)
	}
	ranges, hidden, err := brokers.CommittedRanges(ctx, partitions, q.From, q.To, admin.TransactionWait)
	for _, one := range hidden {
		r.HeldUp = append(r.HeldUp, heldUp(one))
	}
	return ranges, err
}

// Finished reports whether everything before the end of the query has been read.
func (r *Reader) Finished() bool { return r.query.To != nil && len(r.unread) == 0 }

// Open calls dial to create the Kafka client. The caller must close r.Client().
func (r *Reader) Open(dial func(...kgo.Opt) (*kgo.Client, error), options ...kgo.Opt) (err error) {
	options = append(options, kgo.FetchMaxWait(r.wait))
	if r.query.Committed {
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	if r.query.To == nil && r.query.Rack != "" {
		options = append(options, kgo.Rack(r.query.Rack))
	}
	if r.query.Group != "" {
		options = append(options, kgo.ConsumeTopics(r.query.Topics...))
	}
	o := follow.Options{Dial: dial, Client: options, Group: r.query.Group, Latest: r.query.From.Kind == admin.Latest}
	if o.Latest {
		o.Assigned = r.startAsPlanned
	}
	if r.follower, err = follow.Open(o, r.Cursors...); err != nil {
		return err
	}
	r.idle = transfer.Start(r.Client())
	return nil
}

// startAsPlanned starts the partitions without a committed offset at the ends that Plan has found. A member can get a
// partition much later, or a second time, and the end at that moment would skip the records in between.
func (r *Reader) startAsPlanned(_ context.Context, _ *kgo.Client, offsets follow.Offsets) error {
	for _, c := range r.Cursors {
		for partition, offset := range offsets[c.Topic] { // any order
			end, planned := c.Next[partition]
			if planned && offset.EpochOffset().Offset < 0 {
				offsets[c.Topic][partition] = kgo.NewOffset().At(end)
			}
		}
	}
	return nil
}

// Client returns the Kafka client of an open reader. Poll may replace it.
func (r *Reader) Client() *kgo.Client { return r.follower.Client() }

// TopicID returns the id of the topic that Poll returns records from.
func (r *Reader) TopicID(topic string) follow.ID { return r.follower.ID(topic) }

// Verify returns a follow.Event if a topic is no longer the one that Poll has returned records from.
func (r *Reader) Verify(ctx context.Context, topic string) error {
	return r.follower.Verify(ctx, topic)
}

// Batch contains records from one partition, in offset order. Some may be control records, which mark the end of
// transactions.
type Batch struct {
	admin.TopicPartition
	Records []*kgo.Record
	// Next is the offset after the records, including those that the query's times leave out. It is 0 if there were none.
	Next int64
}

// Poll returns what has happened to the topics, and the records that have arrived after that. If there is nothing, it
// waits for a while. A query with an end fails with a follow.Event if an unfinished topic is deleted.
func (r *Reader) Poll(ctx context.Context) ([]follow.Event, []Batch, error) {
	poll, cancel := context.WithTimeout(ctx, 2*r.wait)
	before := r.Client()
	events, fetches := r.follower.Poll(poll, 0)
	cancel()
	if r.Client() != before {
		r.idle = transfer.Start(r.Client())
	}
	if err := cmp.Or(FetchError(ctx, r.Client(), fetches), ctx.Err()); err != nil {
		return nil, nil, err
	}
	ExplainEvents(ctx, r.Client(), events)
	events, err := r.withinQuery(events)
	if err != nil {
		return nil, nil, err
	}
	if r.holds != nil {
		events = append(events, r.holds.poll(ctx, admin.New(r.Client(), explainTimeout))...)
	}
	var batches []Batch
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if len(p.Records) == 0 {
			return
		}
		r.idle.Restart()
		b := Batch{TopicPartition: admin.TopicPartition{Topic: p.Topic, Partition: p.Partition}, Records: p.Records}
		if r.query.To != nil {
			end := r.unread[b.TopicPartition].To // 0 if the partition has already been read to the end
			if i := slices.IndexFunc(b.Records, func(one *kgo.Record) bool { return one.Offset >= end }); i >= 0 {
				b.Records = b.Records[:i]
			}
			r.advance(b.TopicPartition, p.Records[len(p.Records)-1].Offset+1)
		}
		if n := len(b.Records); n > 0 {
			b.Next = b.Records[n-1].Offset + 1
		}
		if !r.period.IsAll() {
			b.Records = slices.DeleteFunc(b.Records, r.isOutsidePeriod)
		}
		batches = append(batches, b)
	})
	return events, batches, nil
}

func (r *Reader) isOutsidePeriod(k *kgo.Record) bool {
	return !r.period.Has(k.Timestamp.UnixMilli()) && !k.Attrs.IsControl()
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
	delete(r.unreadable, tp)
	left, unread := r.unread[tp]
	if unread && next < left.To {
		left.From = next
		r.begun[tp] = true
		r.unread[tp] = left
		return
	}
	delete(r.unread, tp)
	r.Client().PauseFetchPartitions(map[string][]int32{tp.Topic: {tp.Partition}})
}

// CheckEnd must be called after a Poll that returned nothing. It reports whether every partition has been read to the
// end of the query. When no more records arrive, it asks the brokers whether any are left: compaction may have deleted
// the final records, or other members of the group may have read them. It returns an error if nothing has arrived for
// too long.
func (r *Reader) CheckEnd(ctx context.Context) (bool, error) {
	if r.query.To == nil || len(r.unread) == 0 || r.idle.Waited() < 2*r.wait {
		return r.Finished(), nil
	}
	check, cancel := transfer.WithTimeout(ctx, r.Client(), r.query.Timeout-r.idle.Waited())
	defer cancel()
	if left, err := r.left(check); err == nil {
		clear(r.unread)
		for _, one := range left {
			r.unread[one.TopicPartition] = one
		}
	}
	if len(r.unread) > 0 && r.idle.Waited() > r.query.Timeout {
		for tp := range r.unread {
			if err := r.unreadable[tp]; err != nil {
				return false, err
			}
		}
		partitions := "1 partition has"
		if n := len(r.unread); n > 1 {
			partitions = fmt.Sprintf("%d partitions have", n)
		}
		return false, fmt.Errorf("received nothing for %v, but %s not been read to the end", r.query.Timeout, partitions)
	}
	return r.Finished(), nil
}

// left returns the ranges that may still contain records.
func (r *Reader) left(ctx context.Context) ([]admin.Range, error) {
	brokers := admin.New(r.Client(), r.query.Timeout)
	left := slices.Collect(maps.Values(r.unread))
	if r.query.Group != "" {
		committed, err := brokers.Groups.Committed(ctx, r.query.Group)
		if err != nil {
			return nil, err
		}
		for i, one := range left {
			isAhead := r.query.CommitsAtEnd && r.begun[one.TopicPartition]
			if offset, ok := committed[one.TopicPartition]; ok && !isAhead {
				left[i].From = offset
			}
		}
	}
	hasOffsets := slices.ContainsFunc(left, func(one admin.Range) bool { return one.From < one.To })
	hasTime := r.idle.Waited() < r.query.Timeout/2
	if hasOffsets && hasTime && transfer.ExpectsRecords(r.Client()) {
		return slices.Collect(maps.Values(r.unread)), nil
	}
	unread, err := brokers.Unread(ctx, left, r.query.Committed)
	if err != nil {
		return nil, err
	}
	return unread, r.checkNoGap(ctx, brokers, left)
}
