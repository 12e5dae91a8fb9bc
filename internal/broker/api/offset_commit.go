package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleOffsetCommit commits a group's offsets.
func handleOffsetCommit(a *API, r *request) {
	req := r.body.(*kmsg.OffsetCommitRequest)
	mayCommit, refused := r.refuseCommits(req)
	if !mayCommit { // do not call the coordinator: it would treat the request as a heartbeat from the member
		resp := kmsg.NewPtrOffsetCommitResponse()
		resp.Topics = refused
		r.reply(resp)
		return
	}
	a.Groups.OffsetCommit(req, func(resp *kmsg.OffsetCommitResponse) {
		resp.Topics = append(resp.Topics, refused...)
		r.reply(resp)
	})
}

// refuseCommits removes topics from the request if the client may not commit their offsets, and returns the response
// entries for those topics. mayCommit reports whether the client may use the group.
func (r *request) refuseCommits(req *kmsg.OffsetCommitRequest) (mayCommit bool, refused []kmsg.OffsetCommitResponseTopic) {
	code := kafka.None
	mayCommit = r.may(auth.Read, auth.Group, req.Group)
	req.Topics = permitted(r.session.api, req.Topics, func(t *kmsg.OffsetCommitRequestTopic) bool {
		if code = kafka.GroupAuthorizationFailed; mayCommit {
			code = r.checkTopic(auth.Read, req.Version >= 10, t.Topic, t.TopicID)
		}
		return code == kafka.None
	}, func(t *kmsg.OffsetCommitRequestTopic) {
		topic := kmsg.OffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: code.Code()})
		}
		refused = append(refused, topic)
	})
	return mayCommit, refused
}
