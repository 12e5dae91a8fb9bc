package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleConsumerGroupDescribe describes consumer-protocol groups and their members (KIP-848).
func handleConsumerGroupDescribe(a *API, r *request) {
	req := r.body.(*kmsg.ConsumerGroupDescribeRequest)
	req.Groups = distinct(req.Groups, func(name *string) string { return *name })
	var refused []kmsg.ConsumerGroupDescribeResponseGroup
	refuse := func(id string, code kafka.ErrorCode) kmsg.ConsumerGroupDescribeResponseGroup {
		group := kmsg.NewConsumerGroupDescribeResponseGroup()
		group.Group, group.ErrorCode = id, code.Code()
		return group
	}
	req.Groups = permitted(a, req.Groups, func(id *string) bool { return r.may(auth.Describe, auth.Group, *id) }, func(id *string) {
		refused = append(refused, refuse(*id, kafka.GroupAuthorizationFailed))
	})
	size := a.Groups.DescribeSize(req.Groups)
	if !r.reserve(size) {
		return
	}
	a.Groups.ConsumerGroupDescribe(req, func(resp *kmsg.ConsumerGroupDescribeResponse) {
		for i := range resp.Groups {
			if !r.mayDescribeAssignments(resp.Groups[i].Members) {
				resp.Groups[i] = refuse(resp.Groups[i].Group, kafka.TopicAuthorizationFailed)
			}
			if req.IncludeAuthorizedOperations && resp.Groups[i].ErrorCode == 0 {
				resp.Groups[i].AuthorizedOperations = r.authorizedOperations(auth.Group, resp.Groups[i].Group)
			}
		}
		resp.Groups = append(resp.Groups, refused...)
		a.build(size, func() { r.reply(resp) }) // don't block the coordinator on encoding a large response
	})
}

// mayDescribeAssignments reports whether the client may describe all topics that are assigned to members of a group.
func (r *request) mayDescribeAssignments(members []kmsg.ConsumerGroupDescribeResponseGroupMember) bool {
	hidden := func(t kmsg.AssignmentTopicPartition) bool { return !r.may(auth.Describe, auth.Topic, t.Topic) }
	return r.session.api.Authorizer == nil || !slices.ContainsFunc(members, func(m kmsg.ConsumerGroupDescribeResponseGroupMember) bool {
		return slices.ContainsFunc(m.Assignment.TopicPartitions, hidden) || slices.ContainsFunc(m.TargetAssignment.TopicPartitions, hidden)
	})
}
