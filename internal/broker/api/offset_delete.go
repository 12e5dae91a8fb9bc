package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleOffsetDelete deletes a group's committed offsets (KIP-496).
func handleOffsetDelete(a *API, r *request) {
	req := r.body.(*kmsg.OffsetDeleteRequest)
	if r.refused(auth.Delete, auth.Group, req.Group) {
		return
	}
	var refused []kmsg.OffsetDeleteResponseTopic
	req.Topics = permitted(a, req.Topics, func(t *kmsg.OffsetDeleteRequestTopic) bool {
		return r.may(auth.Read, auth.Topic, t.Topic)
	}, func(t *kmsg.OffsetDeleteRequestTopic) {
		topic := kmsg.OffsetDeleteResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition, ErrorCode: kafka.TopicAuthorizationFailed.Code()})
		}
		refused = append(refused, topic)
	})
	a.Groups.OffsetDelete(req, func(resp *kmsg.OffsetDeleteResponse) {
		if resp.ErrorCode == 0 {
			resp.Topics = append(resp.Topics, refused...)
		}
		r.reply(resp)
	})
}
