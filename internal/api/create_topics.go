package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/auth"
	"github.com/gregorhq/gregor/internal/kafka"
)

// handleCreateTopics creates topics. The request's idempotency token ensures that the topics are created only once,
// even if the request reaches two controllers.
func handleCreateTopics(a *API, r *request) {
	req := *r.body.(*kmsg.CreateTopicsRequest)
	var refused []kmsg.CreateTopicsResponseTopic
	repeated := repeats(a, req.Topics, func(t *kmsg.CreateTopicsRequestTopic) string { return t.Topic })
	mayCreate := r.mayCreate()
	req.Topics = permitted(a, req.Topics, func(t *kmsg.CreateTopicsRequestTopic) bool { return mayCreate(t.Topic) || repeated(t) }, func(t *kmsg.CreateTopicsRequestTopic) {
		topic := kmsg.NewCreateTopicsResponseTopic()
		topic.Topic, topic.ErrorCode, topic.ErrorMessage = t.Topic, kafka.TopicAuthorizationFailed.Code(), message("Authorization failed.")
		refused = append(refused, topic)
	})
	a.Controller.CreateTopicsOnce(r.token, &req, func(resp *kmsg.CreateTopicsResponse) {
		for i := range resp.Topics {
			if t := &resp.Topics[i]; t.ErrorCode == 0 && !r.sees(auth.DescribeConfigs, auth.Topic, t.Topic) {
				t.ConfigErrorCode, t.NumPartitions, t.ReplicationFactor, t.Configs = kafka.TopicAuthorizationFailed.Code(), -1, -1, nil
			}
		}
		resp.Topics = append(resp.Topics, refused...)
		r.replyApplied(resp)
	})
}

// mayCreate returns a function that reports whether the client may create a topic.
func (r *request) mayCreate() func(topic string) bool {
	everywhere := r.sees(auth.Create, auth.Cluster, auth.ClusterName)
	return func(topic string) bool { return everywhere || r.may(auth.Create, auth.Topic, topic) }
}
