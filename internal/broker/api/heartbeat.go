package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleHeartbeat keeps a member's session alive.
func handleHeartbeat(a *API, r *request) {
	req := r.body.(*kmsg.HeartbeatRequest)
	if r.refused(auth.Read, auth.Group, req.Group) {
		return
	}
	a.Groups.Heartbeat(req, func(resp *kmsg.HeartbeatResponse) { r.reply(resp) })
}
