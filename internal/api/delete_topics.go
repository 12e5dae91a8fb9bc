package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/auth"
	"github.com/gregorhq/gregor/internal/kafka"
)

// handleDeleteTopics deletes topics by name or id, unless delete.topic.enable is false.
func handleDeleteTopics(a *API, r *request) {
	req := r.body.(*kmsg.DeleteTopicsRequest)
	if !a.Layers(a.Image(), "").Bool("delete.topic.enable") {
		r.reply(refuseDeleteTopics(req))
		return
	}
	// Only super users may delete the audit topic. The Delete permission on the cluster is not sufficient.
	audit := a.Layers(a.Image(), "").String("audit.topic")
	a.Controller.DeleteTopics(req, func(topic string) (describe, remove bool) {
		if topic != audit && r.sees(auth.Delete, auth.Cluster, auth.ClusterName) {
			return true, true
		}
		return r.sees(auth.Describe, auth.Topic, topic), r.may(auth.Delete, auth.Topic, topic)
	}, func(resp *kmsg.DeleteTopicsResponse) { r.replyApplied(resp) })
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
