package direct

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Append sends a batch once, with acks=all. It fails if there is no answer; the caller checks the answer's error code.
// After a failure for which MayBeWritten holds, only an unchanged batch with a producer id is safe to send again.
func Append(ctx context.Context, client *kgo.Client, to Partition, batch []byte, timeout time.Duration) (
	answer kmsg.ProduceResponseTopicPartition, _ error,
) {
	request := kmsg.NewPtrProduceRequest()
	request.Acks, request.TimeoutMillis = -1, int32(timeout.Milliseconds())
	request.Topics = []kmsg.ProduceRequestTopic{{Topic: to.Topic, TopicID: to.TopicID,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: to.Number, Records: batch}}}}
	response, err := to.ask(ctx, client, request)
	if err != nil {
		return answer, err
	}
	topics := response.(*kmsg.ProduceResponse).Topics
	if len(topics) != 1 || len(topics[0].Partitions) != 1 {
		return answer, ErrNoPartition
	}
	return topics[0].Partitions[0], nil
}

// MayBeWritten reports whether an append can have had an effect in spite of its error.
func MayBeWritten(err error) bool {
	if op, is := errors.AsType[*net.OpError](err); is && op.Op == "dial" {
		return false
	}
	switch code, _ := errors.AsType[*kerr.Error](err); code {
	case nil, kerr.UnknownServerError:
		return true
	case kerr.NotEnoughReplicas, kerr.LeaderNotAvailable, kerr.UnknownTopicID:
		return false
	default:
		return code.Retriable // a leader that steps down answers NOT_LEADER_OR_FOLLOWER for what it has appended
	}
}
