package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleConsumerGroupHeartbeat lets a member join, stay in or leave a consumer-protocol group (KIP-848).
func handleConsumerGroupHeartbeat(a *API, r *request) {
	req := r.body.(*kmsg.ConsumerGroupHeartbeatRequest)
	if r.refused(auth.Read, auth.Group, req.Group) {
		return
	}
	for _, name := range req.SubscribedTopicNames {
		if r.refused(auth.Describe, auth.Topic, name) {
			return
		}
	}
	client := r.client()
	if a.Authorizer != nil {
		client.MayDescribe = func(topic string) bool { return r.sees(auth.Describe, auth.Topic, topic) }
	}
	a.Groups.ConsumerGroupHeartbeat(client, req, func(resp *kmsg.ConsumerGroupHeartbeatResponse) { r.reply(resp) })
}
