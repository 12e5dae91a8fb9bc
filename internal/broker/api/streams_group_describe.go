package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleStreamsGroupDescribe describes streams groups, their topologies and their members (KIP-1071).
func handleStreamsGroupDescribe(a *API, r *request) {
	req := r.body.(*kmsg.StreamsGroupDescribeRequest)
	req.Groups = distinct(req.Groups, func(name *string) string { return *name })
	var refused []kmsg.StreamsGroupDescribeResponseGroup
	refuse := func(id string, code kafka.ErrorCode) kmsg.StreamsGroupDescribeResponseGroup {
		group := kmsg.NewStreamsGroupDescribeResponseGroup()
		group.Group, group.ErrorCode = id, code.Code()
		return group
	}
	req.Groups = permitted(a, req.Groups, func(id *string) bool { return r.may(auth.Describe, auth.Group, *id) },
		func(id *string) { refused = append(refused, refuse(*id, kafka.GroupAuthorizationFailed)) })
	size := a.Groups.DescribeSize(req.Groups)
	if !r.reserve(size) {
		return
	}
	a.Groups.StreamsGroupDescribe(req, func(resp *kmsg.StreamsGroupDescribeResponse) {
		a.build(size, func() { // don't block the coordinator on a large response
			for i := range resp.Groups {
				g := &resp.Groups[i]
				if !r.mayDescribeTopology(g.Topology) {
					*g = refuse(g.Group, kafka.TopicAuthorizationFailed)
				}
				if req.IncludeAuthorizedOperations && g.ErrorCode == 0 {
					g.AuthorizedOperations = r.authorizedOperations(auth.Group, g.Group)
				}
			}
			resp.Groups = append(resp.Groups, refused...)
			r.reply(resp)
		})
	})
}

// mayDescribeTopology reports whether the client may describe all topics of a topology, which may be nil.
func (r *request) mayDescribeTopology(t *kmsg.StreamsGroupDescribeResponseGroupTopology) bool {
	if t == nil || r.session.api.Authorizer == nil {
		return true
	}
	hidden := func(topic string) bool { return !r.may(auth.Describe, auth.Topic, topic) }
	for _, s := range t.Subtopologies {
		if slices.ContainsFunc(slices.Concat(s.SourceTopics, s.RepartitionSinkTopics), hidden) ||
			slices.ContainsFunc(slices.Concat(s.StateChangelogTopics, s.RepartitionSourceTopics),
				func(t kmsg.TopicInfo) bool { return hidden(t.Topic) }) {
			return false
		}
	}
	return true
}
