package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleAlterShareGroupOffsets sets the start offsets of a share group, which must have no members (KIP-932).
func handleAlterShareGroupOffsets(a *API, r *request) {
	req := r.body.(*kmsg.AlterShareGroupOffsetsRequest)
	if r.refused(auth.Read, auth.Group, req.GroupID) {
		return
	}
	var refused []kmsg.AlterShareGroupOffsetsResponseTopic
	req.Topics = permitted(a, req.Topics, func(t *kmsg.AlterShareGroupOffsetsRequestTopic) bool {
		return r.may(auth.Read, auth.Topic, t.Topic)
	}, func(t *kmsg.AlterShareGroupOffsetsRequestTopic) {
		topic := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.AlterShareGroupOffsetsResponseTopicPartition{
				Partition: p.Partition, ErrorCode: kafka.TopicAuthorizationFailed.Code()})
		}
		refused = append(refused, topic)
	})
	a.Groups.AlterShareGroupOffsets(req, func(resp *kmsg.AlterShareGroupOffsetsResponse) {
		resp.Topics = append(resp.Topics, refused...)
		r.reply(resp)
	})
}
