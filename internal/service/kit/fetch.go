package kit

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// A fetch below the high watermark can return neither records nor an error for two reasons. Compaction may have removed
// the rest of the log, or the leader may still be waiting for the bucket. The responses look the same, so the client
// asks where the local log starts (KIP-405).

// SendFetch sends a request for one partition.
// The fetch only inspects the topic, so it does not count as a use.
func SendFetch(ctx context.Context, client *kgo.Client, leader int32, request *kmsg.FetchRequest) (*kmsg.FetchResponseTopicPartition, error) {
	if leader < 0 {
		return nil, kerr.LeaderNotAvailable
	}
	wire.SetTag(&request.UnknownTags, wire.InspectTag, true)
	response, err := request.RequestWith(ctx, client.Broker(int(leader)))
	switch {
	case err != nil:
		return nil, err
	case len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1:
		return nil, fmt.Errorf("the broker's response does not contain the partition (error code %d)", response.ErrorCode)
	}
	p := &response.Topics[0].Partitions[0]
	return p, kerr.ErrorForCode(p.ErrorCode)
}

// AwaitsBucket reports whether the answer to a fetch of one partition is empty because the records are in the bucket.
func AwaitsBucket(ctx context.Context, client *kgo.Client, leader int32, fetch *kmsg.FetchRequest, answer *kmsg.FetchResponseTopicPartition) (bool, error) {
	const earliestLocal, sinceVersion = -4, 8
	offset := fetch.Topics[0].Partitions[0].FetchOffset
	if len(answer.RecordBatches) > 0 || offset >= answer.HighWatermark {
		return false, nil
	}
	request, want := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopicPartition()
	want.Partition, want.Timestamp = answer.Partition, earliestLocal
	request.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: fetch.Topics[0].Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{want}}}
	response, err := request.RequestWith(ctx, client.Broker(int(leader)))
	switch {
	case err != nil || response.Version < sinceVersion:
		return false, err
	case len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1:
		return false, errors.New("the broker's response does not contain the partition")
	}
	local := response.Topics[0].Partitions[0]
	return offset < local.Offset, kerr.ErrorForCode(local.ErrorCode)
}
