package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleDeleteTopics deletes topics by name or id, unless delete.topic.enable is false.
func handleDeleteTopics(a *API, r *request) {
	req := *r.body.(*kmsg.DeleteTopicsRequest)
	if !a.Layers(a.Image(), "").Bool("delete.topic.enable") {
		r.reply(refuseDeleteTopics(&req))
		return
	}
	// Only super users may delete the audit topic. The Delete permission on the cluster is not sufficient.
	audit := a.Layers(a.Image(), "").String("audit.topic")
	m := r.mutations(5, false)
	refused := r.admitDeletions(m, &req)
	a.Controller.DeleteTopics(&req, func(topic string) (describe, remove bool) {
		if topic != audit && r.sees(auth.Delete, auth.Cluster, auth.ClusterName) {
			return true, true
		}
		return r.sees(auth.Describe, auth.Topic, topic), r.may(auth.Delete, auth.Topic, topic)
	}, func(resp *kmsg.DeleteTopicsResponse) {
		for _, t := range resp.Topics {
			if t.ErrorCode == 0 && t.Topic != nil {
				m.succeeded(*t.Topic)
			}
		}
		resp.Topics, resp.ThrottleMillis = append(resp.Topics, refused...), m.finish()
		r.replyApplied(resp)
	})
}

// admitDeletions removes the topics that exceed the client's quota from a request, and returns their results.
func (r *request) admitDeletions(m *mutations, req *kmsg.DeleteTopicsRequest) (refused []kmsg.DeleteTopicsResponseTopic) {
	image := r.session.api.Image()
	cost := func(t *metadata.Topic) (string, int) {
		if t == nil || !r.sees(auth.Delete, auth.Cluster, auth.ClusterName) && !r.sees(auth.Delete, auth.Topic, t.Name) {
			return "", 0 // charging the quota would reveal whether the topic exists
		}
		return t.Name, len(t.Partitions)
	}
	refuse := func(name *string, id kafka.TopicID) {
		refused = append(refused, kmsg.DeleteTopicsResponseTopic{Topic: name, TopicID: id,
			ErrorCode: kafka.ThrottlingQuotaExceeded.Code(), ErrorMessage: message(tooManyMutations)})
	}
	req.TopicNames = admitted(m, req.TopicNames, func(name *string) (string, int) { return cost(image.Topic(*name)) },
		func(name *string) { refuse(name, kafka.TopicID{}) })
	req.Topics = admitted(m, req.Topics, func(t *kmsg.DeleteTopicsRequestTopic) (string, int) {
		if t.Topic != nil {
			return cost(image.Topic(*t.Topic))
		}
		return cost(image.TopicByID(t.TopicID))
	}, func(t *kmsg.DeleteTopicsRequestTopic) { refuse(t.Topic, t.TopicID) })
	return refused
}

func refuseDeleteTopics(req *kmsg.DeleteTopicsRequest) *kmsg.DeleteTopicsResponse {
	resp := kmsg.NewPtrDeleteTopicsResponse()
	refuse := func(name *string, id kafka.TopicID) {
		t := kmsg.NewDeleteTopicsResponseTopic()
		t.Topic, t.TopicID, t.ErrorCode = name, id, kafka.TopicDeletionDisabled.Code()
		if req.Version < 3 { // older clients do not know TOPIC_DELETION_DISABLED
			t.ErrorCode = kafka.InvalidRequest.Code()
		}
		resp.Topics = append(resp.Topics, t)
	}
	for i := range req.TopicNames {
		refuse(&req.TopicNames[i], kafka.TopicID{})
	}
	for _, t := range req.Topics {
		refuse(t.Topic, t.TopicID)
	}
	return resp
}
