package kit

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TopicPartition identifies a partition.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// Range is the part of a partition to read. From is inclusive, To is exclusive.
type Range struct {
	TopicPartition
	From, To int64
}

// Unread returns the ranges that still contain records, and moves the start of each one to its first record. Offsets
// alone do not show whether a range contains records: compaction can remove the last records of a range, and the
// markers that end transactions have offsets but are not records. Unread therefore fetches batches from each range
// until it finds a record. A range whose leader does not respond, or waits for the bucket, counts as unread.
func Unread(ctx context.Context, client *kgo.Client, ranges []Range, committed bool) ([]Range, error) {
	var names []string
	for _, r := range ranges {
		names = append(names, r.Topic)
	}
	slices.Sort(names)
	topics, err := kadm.NewClient(client).ListTopicsWithInternal(ctx, slices.Compact(names)...)
	if err != nil {
		return nil, err
	}
	var unread []Range
	for _, r := range ranges {
		t := topics[r.Topic]
		for r.From < r.To {
			next, found := nextRecord(ctx, client, r, t.ID, t.Partitions[r.Partition].Leader, committed)
			stuck := next == r.From
			if r.From = next; found || stuck {
				break
			}
		}
		if r.From < r.To {
			unread = append(unread, r)
		}
	}
	return unread, nil
}

// nextRecord fetches a batch from the start of a range, and returns the offset of the first record in it. If there is
// none, found is false, and next is the offset at which to continue the search. After an error, next is the start of
// the range.
func nextRecord(ctx context.Context, client *kgo.Client, r Range, id kadm.TopicID, leader int32, committed bool) (next int64, found bool) {
	o := kgo.ProcessFetchPartitionOpts{Topic: r.Topic, Partition: r.Partition, Offset: r.From}
	req, topic, partition := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
	if committed {
		o.IsolationLevel, req.IsolationLevel = kgo.ReadCommitted(), 1
	}
	partition.Partition, partition.FetchOffset, partition.PartitionMaxBytes = r.Partition, r.From, 1 // a broker returns at least one whole batch, however large
	topic.Topic, topic.TopicID, topic.Partitions = r.Topic, id, append(topic.Partitions, partition)
	req.MaxBytes, req.Topics = 1, append(req.Topics, topic)
	answer, err := SendFetch(ctx, client, leader, req)
	if errors.Is(err, kerr.OffsetOutOfRange) { // the oldest records have been deleted
		starts, _ := kadm.NewClient(client).ListStartOffsets(ctx, r.Topic) // the leaders of other partitions may be down
		if start, ok := starts.Lookup(r.Topic, r.Partition); ok && start.Err == nil {
			return max(r.From, start.Offset), false
		}
	}
	if err != nil {
		return r.From, false
	}
	if pending, err := AwaitsBucket(ctx, client, leader, req, answer); pending || err != nil {
		return r.From, false
	}
	fetched, next := kgo.ProcessFetchPartition(o, answer, kgo.DefaultDecompressor(), nil)
	switch {
	case fetched.Err != nil:
		return r.From, false
	case len(fetched.Records) > 0:
		return fetched.Records[0].Offset, true
	case len(answer.RecordBatches) == 0: // the end of what consumers can read
		if committed {
			return max(r.From, answer.LastStableOffset), false
		}
		return max(r.From, answer.HighWatermark), false
	}
	return next, false
}
