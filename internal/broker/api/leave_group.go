package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleLeaveGroup removes members from a group.
func handleLeaveGroup(a *API, r *request) {
	req := r.body.(*kmsg.LeaveGroupRequest)
	if r.refused(auth.Read, auth.Group, req.Group) {
		return
	}
	a.Groups.LeaveGroup(req, func(resp *kmsg.LeaveGroupResponse) { r.reply(resp) })
}
