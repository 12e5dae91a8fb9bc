package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleOffsetFetch returns the committed offsets of one or more groups.
func handleOffsetFetch(a *API, r *request) {
	req := r.body.(*kmsg.OffsetFetchRequest)
	req.Groups = distinct(req.Groups, func(g *kmsg.OffsetFetchRequestGroup) string { return g.Group })
	size := a.Groups.OffsetFetchSize(req)
	if !r.reserve(size) {
		return
	}
	var access *group.OffsetAccess
	if a.Authorizer != nil {
		access = &group.OffsetAccess{
			Group: func(id string) bool { return r.may(auth.Describe, auth.Group, id) },
			Check: func(topic string, id kafka.TopicID) kafka.ErrorCode {
				return r.checkTopic(auth.Describe, req.Version >= 10, topic, id)
			},
		}
	}
	a.Groups.OffsetFetch(req, access, func(resp *kmsg.OffsetFetchResponse) {
		a.build(size, func() { r.reply(resp) }) // don't block the coordinator on encoding a large response
	})
}
