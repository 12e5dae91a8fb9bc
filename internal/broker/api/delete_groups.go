package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleDeleteGroups deletes groups that have no members.
func handleDeleteGroups(a *API, r *request) {
	req := r.body.(*kmsg.DeleteGroupsRequest)
	var refused []kmsg.DeleteGroupsResponseGroup
	req.Groups = permitted(a, req.Groups, func(id *string) bool { return r.may(auth.Delete, auth.Group, *id) }, func(id *string) {
		refused = append(refused, kmsg.DeleteGroupsResponseGroup{Group: *id, ErrorCode: kafka.GroupAuthorizationFailed.Code()})
	})
	a.Groups.DeleteGroups(req, func(resp *kmsg.DeleteGroupsResponse) {
		resp.Groups = append(resp.Groups, refused...)
		r.reply(resp)
	})
}
