package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleListGroups lists the groups that this node coordinates and that the client may describe.
func handleListGroups(a *API, r *request) {
	size := a.Groups.ListGroupsSize()
	if !r.reserve(size) {
		return
	}
	a.Groups.ListGroups(r.body.(*kmsg.ListGroupsRequest), func(resp *kmsg.ListGroupsResponse) {
		if !r.sees(auth.Describe, auth.Cluster, auth.ClusterName) {
			resp.Groups = slices.DeleteFunc(resp.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return !r.sees(auth.Describe, auth.Group, g.Group) })
		}
		a.build(size, func() { r.reply(resp) }) // don't block the coordinator on encoding a large response
	})
}
