package admin

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Delayed describes the delayed records of a partition that are not due yet.
type Delayed struct {
	Pending int64      `json:"pending"`
	NextDue *time.Time `json:"next_due"` // nil if no record is pending
}

// Delayed returns the delayed records of a topic by partition. It omits the partitions whose leaders do not respond or
// are still counting their delayed records. If the cluster is not a Gregor cluster, the result is empty.
func (c *Client) Delayed(ctx context.Context, topic Topic) map[int32]Delayed {
	request := kmsg.NewPtrListOffsetsRequest()
	request.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic.Name}}
	for _, p := range topic.Partitions {
		want := kmsg.NewListOffsetsRequestTopicPartition()
		want.Partition, want.Timestamp = p.Partition, kafka.PendingTimestamp
		request.Topics[0].Partitions = append(request.Topics[0].Partitions, want)
	}
	all := map[int32]Delayed{}
	response, _ := request.RequestWith(ctx, c.kafka) // if a leader fails, the others' answers are still returned
	if response == nil {
		return all
	}
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			d := Delayed{Pending: p.Offset}
			if p.Timestamp >= 0 {
				d.NextDue = new(time.UnixMilli(p.Timestamp).UTC())
			}
			if p.ErrorCode == 0 {
				all[p.Partition] = d
			}
		}
	}
	return all
}
