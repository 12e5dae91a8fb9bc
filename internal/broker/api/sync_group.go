package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleSyncGroup returns a member's assignment as soon as the group leader has sent the assignments.
func handleSyncGroup(a *API, r *request) {
	req := r.body.(*kmsg.SyncGroupRequest)
	if r.refused(auth.Read, auth.Group, req.Group) {
		return
	}
	a.Groups.SyncGroup(req, func(resp *kmsg.SyncGroupResponse) { r.reply(resp) })
}
