package kit

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/kit/direct"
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
// until it finds a record. A range whose leader does not respond, or waits for the bucket, counts as unread. So do the
// remaining ones once the client, as a consumer, has records to poll.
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
		reader := direct.Reader{Client: client, MaxBytes: direct.OneBatch,
			Partition: direct.Partition{Topic: r.Topic, TopicID: t.ID, Number: r.Partition, Leader: t.Partitions[r.Partition].Leader}}
		if committed {
			reader.Isolation = direct.Committed
		}
		if client.BufferedFetchRecords() == 0 {
			r.From, _ = reader.SkipEmpty(ctx, r.From, r.To) // after an error, the rest counts as unread
		}
		if r.From < r.To {
			unread = append(unread, r)
		}
	}
	return unread, nil
}
