package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleCreatePartitions adds partitions to topics (KIP-195).
func handleCreatePartitions(a *API, r *request) {
	req := *r.body.(*kmsg.CreatePartitionsRequest)
	var refused []kmsg.CreatePartitionsResponseTopic
	repeated := repeats(a, req.Topics, func(t *kmsg.CreatePartitionsRequestTopic) string { return t.Topic })
	req.Topics = permitted(a, req.Topics, func(t *kmsg.CreatePartitionsRequestTopic) bool {
		return r.may(auth.Alter, auth.Topic, t.Topic) || repeated(t)
	}, func(t *kmsg.CreatePartitionsRequestTopic) {
		refused = append(refused, kmsg.CreatePartitionsResponseTopic{Topic: t.Topic, ErrorCode: kafka.TopicAuthorizationFailed.Code()})
	})
	m := r.mutations(3, req.ValidateOnly)
	req.Topics = admitted(m, req.Topics, func(t *kmsg.CreatePartitionsRequestTopic) (string, int) {
		if topic := a.Image().Topic(t.Topic); topic != nil {
			return t.Topic, int(t.Count) - len(topic.Partitions)
		}
		return t.Topic, 0
	}, func(t *kmsg.CreatePartitionsRequestTopic) {
		refused = append(refused, kmsg.CreatePartitionsResponseTopic{Topic: t.Topic, ErrorCode: kafka.ThrottlingQuotaExceeded.Code(), ErrorMessage: message(tooManyMutations)})
	})
	a.Controller.CreatePartitions(&req, func(resp *kmsg.CreatePartitionsResponse) {
		for _, t := range resp.Topics {
			if t.ErrorCode == 0 {
				m.succeeded(t.Topic)
			}
		}
		resp.Topics, resp.ThrottleMillis = append(resp.Topics, refused...), m.finish()
		r.replyApplied(resp)
	})
}
