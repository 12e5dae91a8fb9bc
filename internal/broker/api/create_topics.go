package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleCreateTopics creates topics. The request's idempotency token ensures that the topics are created only once,
// even if the request reaches two controllers.
func handleCreateTopics(a *API, r *request) {
	req := *r.body.(*kmsg.CreateTopicsRequest)
	var refused []kmsg.CreateTopicsResponseTopic
	repeated := repeats(a, req.Topics, func(t *kmsg.CreateTopicsRequestTopic) string { return t.Topic })
	mayCreate := r.mayCreate()
	refuse := func(code kafka.ErrorCode, text string) func(*kmsg.CreateTopicsRequestTopic) {
		return func(t *kmsg.CreateTopicsRequestTopic) {
			topic := kmsg.NewCreateTopicsResponseTopic()
			topic.Topic, topic.ErrorCode, topic.ErrorMessage = t.Topic, code.Code(), message(text)
			refused = append(refused, topic)
		}
	}
	req.Topics = permitted(a, req.Topics, func(t *kmsg.CreateTopicsRequestTopic) bool { return mayCreate(t.Topic) || repeated(t) },
		refuse(kafka.TopicAuthorizationFailed, "Authorization failed."))
	allowed := make([]kmsg.CreateTopicsRequestTopic, 0, len(req.Topics))
	for _, t := range req.Topics {
		if code, text := r.admitTopic(&t); code != kafka.None && !repeated(&t) {
			refuse(code, text)(&t)
		} else {
			allowed = append(allowed, t)
		}
	}
	req.Topics = allowed
	m := r.mutations(6, req.ValidateOnly)
	req.Topics = admitted(m, req.Topics, a.newPartitions, refuse(kafka.ThrottlingQuotaExceeded, tooManyMutations))
	var letters letterTopics
	for _, t := range req.Topics {
		for _, c := range t.Configs {
			letters.note(kmsg.ConfigResourceTypeTopic, t.Topic, c.Name, c.Value)
		}
	}
	a.Controller.CreateTopicsOnce(r.token, &req, func(resp *kmsg.CreateTopicsResponse) {
		for i := range resp.Topics {
			t := &resp.Topics[i]
			if letters.result(kmsg.ConfigResourceTypeTopic, t.Topic, t.ErrorCode); t.ErrorCode != 0 {
				continue
			}
			m.succeeded(t.Topic)
			if !r.sees(auth.DescribeConfigs, auth.Topic, t.Topic) {
				t.ConfigErrorCode, t.NumPartitions, t.ReplicationFactor, t.Configs = kafka.TopicAuthorizationFailed.Code(), -1, -1, nil
			}
		}
		resp.Topics, resp.ThrottleMillis = append(resp.Topics, refused...), m.finish()
		letters.reply(r, req.ValidateOnly, resp)
	})
}

// newPartitions returns a topic's name, and the number of partitions that creating it would add.
func (a *API) newPartitions(t *kmsg.CreateTopicsRequestTopic) (topic string, partitions int) {
	switch image := a.Image(); {
	case image.Topic(t.Topic) != nil:
		return t.Topic, 0
	case len(t.ReplicaAssignment) > 0:
		return t.Topic, len(t.ReplicaAssignment)
	case t.NumPartitions == -1:
		return t.Topic, int(a.Layers(image, "").Int("num.partitions"))
	}
	return t.Topic, int(t.NumPartitions)
}

// mayCreate returns a function that reports whether the client may create a topic.
func (r *request) mayCreate() func(topic string) bool {
	everywhere := r.sees(auth.Create, auth.Cluster, auth.ClusterName)
	return func(topic string) bool { return everywhere || r.may(auth.Create, auth.Topic, topic) }
}
