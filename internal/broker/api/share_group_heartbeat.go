package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleShareGroupHeartbeat lets a member join, stay in or leave a share group (KIP-932).
func handleShareGroupHeartbeat(a *API, r *request) {
	req := r.body.(*kmsg.ShareGroupHeartbeatRequest)
	if r.refused(auth.Read, auth.Group, req.GroupID) {
		return
	}
	for _, name := range req.SubscribedTopicNames {
		if r.refused(auth.Describe, auth.Topic, name) {
			return
		}
	}
	a.Groups.ShareGroupHeartbeat(r.client(), req, func(resp *kmsg.ShareGroupHeartbeatResponse) { r.reply(resp) })
}
