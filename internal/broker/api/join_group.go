package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleJoinGroup adds a member to a group, or lets it rejoin. If the group rebalances, the response is sent when the
// new generation begins.
func handleJoinGroup(a *API, r *request) {
	req := r.body.(*kmsg.JoinGroupRequest)
	if r.refused(auth.Read, auth.Group, req.Group) {
		return
	}
	a.Groups.JoinGroup(r.client(), req, func(resp *kmsg.JoinGroupResponse) { r.reply(resp) })
}
