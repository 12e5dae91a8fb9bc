package brokers

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// trimWaitMs is how long a leader waits for its followers to delete records. They do so later anyway.
const trimWaitMs = 3000

// Trim deletes the records before the given offsets, and returns the partitions for which that has succeeded. Its error is one that
// is not retriable, if there is any.
//
// The records bypass Gregor's trash, where they would push out the entries that users need. Trim finds the leaders itself, because the
// client's own routing would drop the tag for that.
func (b *Client) Trim(ctx context.Context, offsets map[partition]int64) (done []partition, err error) {
	numbers := ByTopic(slices.Collect(maps.Keys(offsets)))
	topics, err := b.Admin.ListTopics(ctx, slices.Collect(maps.Keys(numbers))...)
	if err != nil {
		return nil, err
	}
	byLeader := map[int32][]partition{}
	for p := range offsets {
		if detail, exists := topics[p.Topic].Partitions[p.Number]; exists && detail.Leader >= 0 {
			byLeader[detail.Leader] = append(byLeader[detail.Leader], p)
		} else {
			err = fmt.Errorf("topic %s: %w", p.Topic, cmp.Or[error](topics[p.Topic].Err, kerr.LeaderNotAvailable))
		}
	}
	var mu sync.Mutex
	var requests sync.WaitGroup
	for leader, partitions := range byLeader {
		requests.Go(func() {
			trimmed, failure := b.trimAt(ctx, leader, partitions, offsets)
			mu.Lock()
			defer mu.Unlock()
			done, err = append(done, trimmed...), worseOf(err, failure)
		})
	}
	requests.Wait()
	return done, err
}

func worseOf(err, other error) error {
	if other != nil && (err == nil || IsRetriable(err)) {
		return other
	}
	return err
}

func (b *Client) trimAt(ctx context.Context, leader int32, partitions []partition, offsets map[partition]int64) (done []partition, err error) {
	req := &kmsg.DeleteRecordsRequest{TimeoutMillis: trimWaitMs}
	wire.SetTag(&req.UnknownTags, wire.PermanentTag, true)
	for topic, numbers := range ByTopic(partitions) {
		asked := kmsg.DeleteRecordsRequestTopic{Topic: topic}
		for _, n := range numbers {
			offset := offsets[partition{Topic: topic, Number: n}]
			asked.Partitions = append(asked.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: n, Offset: offset})
		}
		req.Topics = append(req.Topics, asked)
	}
	resp, err := req.RequestWith(ctx, b.Kafka.Broker(int(leader)))
	if err != nil {
		return nil, err
	}
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			if refusal := kerr.ErrorForCode(p.ErrorCode); refusal != nil {
				err = worseOf(err, fmt.Errorf("topic %s: %w", topic.Topic, refusal))
			} else {
				done = append(done, partition{Topic: topic.Topic, Number: p.Partition})
			}
		}
	}
	return done, err
}
