package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleDescribeGroups describes groups and their members.
func handleDescribeGroups(a *API, r *request) {
	req := r.body.(*kmsg.DescribeGroupsRequest)
	req.Groups = distinct(req.Groups, func(name *string) string { return *name })
	var refused []kmsg.DescribeGroupsResponseGroup
	req.Groups = permitted(a, req.Groups, func(id *string) bool { return r.may(auth.Describe, auth.Group, *id) }, func(id *string) {
		group := kmsg.NewDescribeGroupsResponseGroup()
		group.Group, group.ErrorCode = *id, kafka.GroupAuthorizationFailed.Code()
		refused = append(refused, group)
	})
	size := a.Groups.DescribeSize(req.Groups)
	if !r.reserve(size) {
		return
	}
	a.Groups.DescribeGroups(req, func(resp *kmsg.DescribeGroupsResponse) {
		for i := range resp.Groups {
			if req.IncludeAuthorizedOperations && resp.Groups[i].ErrorCode == 0 {
				resp.Groups[i].AuthorizedOperations = r.authorizedOperations(auth.Group, resp.Groups[i].Group)
			}
		}
		resp.Groups = append(resp.Groups, refused...)
		a.build(size, func() { r.reply(resp) }) // don't block the coordinator on encoding a large response
	})
}
