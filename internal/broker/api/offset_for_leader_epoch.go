package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleOffsetForLeaderEpoch returns the end offset of a leader epoch. Clients use it to detect log truncation
// (KIP-320).
func handleOffsetForLeaderEpoch(a *API, r *request) {
	req := r.body.(*kmsg.OffsetForLeaderEpochRequest)
	resp := kmsg.NewPtrOffsetForLeaderEpochResponse()
	for _, t := range req.Topics {
		topic := kmsg.NewOffsetForLeaderEpochResponseTopic()
		topic.Topic = t.Topic
		for _, want := range t.Partitions {
			part := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			part.Partition, part.LeaderEpoch, part.EndOffset = want.Partition, -1, -1
			p, code := r.partition(auth.Describe, t.Topic, want.Partition)
			if code == kafka.None {
				part.LeaderEpoch, part.EndOffset, code = p.EpochEnd(want.LeaderEpoch, want.CurrentLeaderEpoch)
			}
			// Java's consumer discards the whole response if one topic is denied. MirrorMaker 2 would then stop copying all
			// topics, because a version before 0.10 has listed Gregor's own to it.
			if code == kafka.TopicAuthorizationFailed && a.owns(auth.Topic, t.Topic) {
				code = kafka.UnknownTopicOrPartition
			}
			part.ErrorCode = code.Code()
			topic.Partitions = append(topic.Partitions, part)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	r.reply(resp)
}
