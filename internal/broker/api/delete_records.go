package api

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleDeleteRecords deletes records before an offset (KIP-107). It responds once every live or electable replica has
// deleted them, or when the request times out.
func handleDeleteRecords(a *API, r *request) {
	req := r.body.(*kmsg.DeleteRecordsRequest)
	resp := kmsg.NewPtrDeleteRecordsResponse()
	var left atomic.Int64
	left.Store(1) // delays the response until the loop below is done
	done := func() {
		if left.Add(-1) == 0 {
			r.reply(resp)
		}
	}
	var deletions []*replica.Deletion
	for _, t := range req.Topics {
		topic := kmsg.NewDeleteRecordsResponseTopic()
		topic.Topic = t.Topic
		topic.Partitions = make([]kmsg.DeleteRecordsResponseTopicPartition, len(t.Partitions))
		for i, want := range t.Partitions {
			part := &topic.Partitions[i]
			*part = kmsg.NewDeleteRecordsResponseTopicPartition()
			part.Partition, part.LowWatermark = want.Partition, -1
			p, code := r.partition(auth.Delete, t.Topic, want.Partition)
			if code != kafka.TopicAuthorizationFailed && kafka.IsInternal(t.Topic) {
				code = kafka.InvalidTopicException
			}
			if code != kafka.None {
				part.ErrorCode = code.Code()
				continue
			}
			left.Add(1)
			deletions = append(deletions, &replica.Deletion{Partition: p, Offset: want.Offset, Done: func(low int64, code kafka.ErrorCode) {
				part.LowWatermark, part.ErrorCode = low, code.Code()
				done()
			}})
		}
		resp.Topics = append(resp.Topics, topic)
	}
	a.Replicas.DeleteRecords(deletions, time.Duration(max(req.TimeoutMillis, 0))*time.Millisecond)
	done()
}
