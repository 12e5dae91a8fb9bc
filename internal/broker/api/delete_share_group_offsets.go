package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleDeleteShareGroupOffsets deletes a share group's offsets and delivery state for the given topics (KIP-932). The
// group must have no members.
func handleDeleteShareGroupOffsets(a *API, r *request) {
	req := r.body.(*kmsg.DeleteShareGroupOffsetsRequest)
	if r.refused(auth.Delete, auth.Group, req.GroupID) {
		return
	}
	var refused []kmsg.DeleteShareGroupOffsetsResponseTopic
	req.Topics = permitted(a, req.Topics, func(t *kmsg.DeleteShareGroupOffsetsRequestTopic) bool {
		return r.may(auth.Read, auth.Topic, t.Topic)
	}, func(t *kmsg.DeleteShareGroupOffsetsRequestTopic) {
		refused = append(refused, kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: t.Topic,
			ErrorCode: kafka.TopicAuthorizationFailed.Code()})
	})
	a.Groups.DeleteShareGroupOffsets(req, func(resp *kmsg.DeleteShareGroupOffsetsResponse) {
		resp.Topics = append(resp.Topics, refused...)
		r.reply(resp)
	})
}
