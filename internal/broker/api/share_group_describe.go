package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleShareGroupDescribe describes share groups and their members (KIP-932).
func handleShareGroupDescribe(a *API, r *request) {
	req := r.body.(*kmsg.ShareGroupDescribeRequest)
	req.GroupIDs = distinct(req.GroupIDs, func(id *string) string { return *id })
	var refused []kmsg.ShareGroupDescribeResponseGroup
	refuse := func(id string, code kafka.ErrorCode) kmsg.ShareGroupDescribeResponseGroup {
		group := kmsg.NewShareGroupDescribeResponseGroup()
		group.GroupID, group.ErrorCode = id, code.Code()
		return group
	}
	req.GroupIDs = permitted(a, req.GroupIDs, func(id *string) bool { return r.may(auth.Describe, auth.Group, *id) },
		func(id *string) {
			refused = append(refused, refuse(*id, kafka.GroupAuthorizationFailed))
		})
	size := a.Groups.DescribeSize(req.GroupIDs)
	if !r.reserve(size) {
		return
	}
	a.Groups.ShareGroupDescribe(req, func(resp *kmsg.ShareGroupDescribeResponse) {
		for i := range resp.Groups {
			g := &resp.Groups[i]
			if !r.mayDescribeShares(g.Members) {
				*g = refuse(g.GroupID, kafka.TopicAuthorizationFailed)
			}
			if req.IncludeAuthorizedOperations && g.ErrorCode == 0 {
				g.AuthorizedOperations = r.authorizedOperations(auth.Group, g.GroupID)
			}
		}
		resp.Groups = append(resp.Groups, refused...)
		a.build(size, func() { r.reply(resp) }) // don't block the coordinator on encoding a large response
	})
}

// mayDescribeShares reports whether the client may describe all topics that are assigned to members of a share group.
func (r *request) mayDescribeShares(members []kmsg.ShareGroupDescribeResponseGroupMember) bool {
	for _, m := range members {
		for _, t := range m.Assignment.TopicPartitions {
			if !r.may(auth.Describe, auth.Topic, t.Topic) {
				return false
			}
		}
	}
	return true
}
