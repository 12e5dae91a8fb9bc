package direct

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// OneBatch is a limit in bytes under which a broker returns exactly one batch, however large.
const OneBatch = 1

// Want asks for a partition's batches from an offset on.
type Want struct {
	Partition
	Offset   int64
	MaxBytes int32
	// Epoch makes the fetch fail unless the broker leads in that epoch (KIP-320). It may be nil.
	Epoch *int32
}

// Fetched is a leader's answer for one partition.
type Fetched struct {
	*kmsg.FetchResponseTopicPartition
	// Again is set if a PastOpen reader has changed its isolation level. Discard the answer, and fetch the same offset.
	Again bool

	want      Want
	committed bool
}

var decompressor = kgo.DefaultDecompressor()

// Records decodes the records from the wanted offset on, and returns the offset after the last whole batch. It leaves
// out transaction markers, and aborted records if the fetch was for committed ones.
func (f Fetched) Records() (_ []*kgo.Record, next int64, _ error) {
	options := kgo.ProcessFetchPartitionOpts{Topic: f.want.Topic, Partition: f.want.Number, Offset: f.want.Offset}
	if f.committed {
		options.IsolationLevel = kgo.ReadCommitted()
	}
	decoded, next := kgo.ProcessFetchPartition(options, f.FetchResponseTopicPartition, decompressor, nil)
	return decoded.Records, next, decoded.Err
}

// end returns the offset up to which the fetch could have read.
func (f Fetched) end() int64 {
	if f.committed {
		return f.LastStableOffset
	}
	return f.HighWatermark
}

// FetchCommitted sends one request for different partitions with the same leader, and returns the answers by their
// index in wants. It neither waits nor retries, so an empty answer proves nothing.
func FetchCommitted(ctx context.Context, client *kgo.Client, wants []Want, maxBytes int32) (map[int]Fetched, error) {
	return fetch{wants: wants, maxBytes: maxBytes, committed: true}.send(ctx, client)
}

// fetch describes a request. It only inspects its topics, so it does not count as a use of them.
type fetch struct {
	wants     []Want // at least one
	maxBytes  int32
	waitMs    int32
	committed bool
}

func (f fetch) request() *kmsg.FetchRequest {
	request := kmsg.NewPtrFetchRequest()
	wire.SetTag(&request.UnknownTags, wire.InspectTag, true)
	request.MaxBytes = f.maxBytes
	if f.waitMs > 0 {
		request.MinBytes, request.MaxWaitMillis = 1, f.waitMs
	}
	if f.committed {
		request.IsolationLevel = 1
	}
	places := map[string]int{}
	for _, w := range f.wants {
		if _, listed := places[w.Topic]; !listed {
			places[w.Topic] = len(request.Topics)
			request.Topics = append(request.Topics, kmsg.FetchRequestTopic{Topic: w.Topic, TopicID: w.TopicID})
		}
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.Partition, partition.FetchOffset, partition.PartitionMaxBytes = w.Number, w.Offset, w.MaxBytes
		if w.Epoch != nil {
			partition.CurrentLeaderEpoch = *w.Epoch
		}
		topic := &request.Topics[places[w.Topic]]
		topic.Partitions = append(topic.Partitions, partition)
	}
	return request
}

// send returns at least one answer, or an error.
func (f fetch) send(ctx context.Context, client *kgo.Client) (map[int]Fetched, error) {
	raw, err := f.wants[0].ask(ctx, client, f.request())
	if err != nil {
		return nil, err
	}
	response := raw.(*kmsg.FetchResponse)
	asked := map[Partition]int{}
	for i, w := range f.wants { // a response has either names or ids (KIP-516)
		asked[Partition{Topic: w.Topic, Number: w.Number}] = i
		asked[Partition{TopicID: w.TopicID, Number: w.Number}] = i
	}
	answers := map[int]Fetched{}
	for _, topic := range response.Topics {
		for j := range topic.Partitions {
			answer := &topic.Partitions[j]
			if i, ok := asked[Partition{Topic: topic.Topic, TopicID: topic.TopicID, Number: answer.Partition}]; ok {
				answers[i] = Fetched{FetchResponseTopicPartition: answer, want: f.wants[i], committed: f.committed}
			}
		}
	}
	if len(answers) == 0 {
		return nil, fmt.Errorf("%w (error code %d)", ErrNoPartition, response.ErrorCode)
	}
	return answers, nil
}
