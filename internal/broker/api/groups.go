package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleJoinGroup adds a member to a group, or lets it rejoin. If the group rebalances, the response is sent when the
// new generation begins.
func handleJoinGroup(a *API, r *request) {
	req := r.body.(*kmsg.JoinGroupRequest)
	if r.refused(auth.Read, auth.Group, req.Group) {
		return
	}
	// The member waits for others, whose requests need memory too. So only the coordinator's copy stays, in its own budget.
	r.body = nil
	client := r.client()
	client.Taken = func() { r.shrink(0) }
	a.Groups.JoinGroup(client, req, func(resp *kmsg.JoinGroupResponse) { r.reply(resp) })
}

// handleSyncGroup returns a member's assignment as soon as the group leader has sent the assignments.
func handleSyncGroup(a *API, r *request) {
	req := r.body.(*kmsg.SyncGroupRequest)
	if r.refused(auth.Read, auth.Group, req.Group) {
		return
	}
	a.Groups.SyncGroup(req, func(resp *kmsg.SyncGroupResponse) { r.reply(resp) })
}

// handleHeartbeat keeps a member's session alive.
func handleHeartbeat(a *API, r *request) {
	req := r.body.(*kmsg.HeartbeatRequest)
	if r.refused(auth.Read, auth.Group, req.Group) {
		return
	}
	a.Groups.Heartbeat(req, func(resp *kmsg.HeartbeatResponse) { r.reply(resp) })
}

// handleLeaveGroup removes members from a group.
func handleLeaveGroup(a *API, r *request) {
	req := r.body.(*kmsg.LeaveGroupRequest)
	if r.refused(auth.Read, auth.Group, req.Group) {
		return
	}
	a.Groups.LeaveGroup(req, func(resp *kmsg.LeaveGroupResponse) { r.reply(resp) })
}

// handleConsumerGroupHeartbeat lets a member join, stay in or leave a consumer-protocol group (KIP-848).
func handleConsumerGroupHeartbeat(a *API, r *request) {
	req := r.body.(*kmsg.ConsumerGroupHeartbeatRequest)
	if r.refused(auth.Read, auth.Group, req.Group) {
		return
	}
	for _, name := range req.SubscribedTopicNames {
		if r.refused(auth.Describe, auth.Topic, name) {
			return
		}
	}
	client := r.client()
	if a.Authorizer != nil {
		client.MayDescribe = func(topic string) bool { return r.sees(auth.Describe, auth.Topic, topic) }
	}
	confirmFinal(a, func(done func(*kmsg.ConsumerGroupHeartbeatResponse)) {
		a.Groups.ConsumerGroupHeartbeat(client, req, done)
	},
		func(resp *kmsg.ConsumerGroupHeartbeatResponse, visit func(*int16)) { visit(&resp.ErrorCode) },
		func(resp *kmsg.ConsumerGroupHeartbeatResponse) { r.reply(resp) })
}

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

// handleListGroups lists the groups that this node coordinates and that the client may describe.
func handleListGroups(a *API, r *request) {
	size := a.Groups.ListGroupsSize()
	if !r.reserve(size) {
		return
	}
	a.Groups.ListGroups(r.body.(*kmsg.ListGroupsRequest), func(resp *kmsg.ListGroupsResponse) {
		if wire.Tag(&r.body.(*kmsg.ListGroupsRequest).UnknownTags, wire.StoredTag, new(bool)) {
			wire.SetTag(&resp.UnknownTags, wire.StoredTag, true)
		}
		// Tools describe each group that they list, and fail if one is denied.
		seesCluster := r.sees(auth.Describe, auth.Cluster, auth.ClusterName)
		resp.Groups = slices.DeleteFunc(resp.Groups, func(g kmsg.ListGroupsResponseGroup) bool {
			isListed := seesCluster && !a.owns(auth.Group, g.Group)
			return !isListed && !r.sees(auth.Describe, auth.Group, g.Group)
		})
		a.build(size, func() { r.reply(resp) }) // don't block the coordinator on encoding a large response
	})
}

// handleDeleteGroups deletes groups that have no members.
func handleDeleteGroups(a *API, r *request) {
	req := r.body.(*kmsg.DeleteGroupsRequest)
	var refused []kmsg.DeleteGroupsResponseGroup
	req.Groups = permitted(a, req.Groups, func(id *string) bool { return r.may(auth.Delete, auth.Group, *id) }, func(id *string) {
		refused = append(refused, kmsg.DeleteGroupsResponseGroup{Group: *id, ErrorCode: kafka.GroupAuthorizationFailed.Code()})
	})
	a.Groups.DeleteGroups(req, func(resp *kmsg.DeleteGroupsResponse) {
		resp.Groups = append(resp.Groups, refused...)
		a.deleteOwnLetters(resp.Groups, func() { r.reply(resp) })
	})
}

// handleOffsetCommit commits a group's offsets.
func handleOffsetCommit(a *API, r *request) {
	req := r.body.(*kmsg.OffsetCommitRequest)
	mayCommit, refused := r.refuseCommits(req)
	if !mayCommit { // do not call the coordinator: it would treat the request as a heartbeat from the member
		resp := kmsg.NewPtrOffsetCommitResponse()
		resp.Topics = refused
		r.reply(resp)
		return
	}
	a.Groups.OffsetCommit(req, func(resp *kmsg.OffsetCommitResponse) {
		r.countCommits(req, resp)
		resp.Topics = append(resp.Topics, refused...)
		r.reply(resp)
	})
}

// refuseCommits removes topics from the request if the client may not commit their offsets, and returns the response
// entries for those topics. mayCommit reports whether the client may use the group.
func (r *request) refuseCommits(req *kmsg.OffsetCommitRequest) (mayCommit bool, refused []kmsg.OffsetCommitResponseTopic) {
	code := kafka.None
	mayCommit = r.may(auth.Read, auth.Group, req.Group)
	req.Topics = permitted(r.session.api, req.Topics, func(t *kmsg.OffsetCommitRequestTopic) bool {
		if code = kafka.GroupAuthorizationFailed; mayCommit {
			code = r.checkTopic(auth.Read, req.Version >= 10, t.Topic, t.TopicID)
		}
		return code == kafka.None
	}, func(t *kmsg.OffsetCommitRequestTopic) {
		topic := kmsg.OffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: code.Code()})
		}
		refused = append(refused, topic)
	})
	return mayCommit, refused
}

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

// handleOffsetDelete deletes a group's committed offsets (KIP-496).
func handleOffsetDelete(a *API, r *request) {
	req := r.body.(*kmsg.OffsetDeleteRequest)
	if r.refused(auth.Delete, auth.Group, req.Group) {
		return
	}
	var refused []kmsg.OffsetDeleteResponseTopic
	req.Topics = permitted(a, req.Topics, func(t *kmsg.OffsetDeleteRequestTopic) bool {
		return r.may(auth.Read, auth.Topic, t.Topic)
	}, func(t *kmsg.OffsetDeleteRequestTopic) {
		topic := kmsg.OffsetDeleteResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition, ErrorCode: kafka.TopicAuthorizationFailed.Code()})
		}
		refused = append(refused, topic)
	})
	a.Groups.OffsetDelete(req, func(resp *kmsg.OffsetDeleteResponse) {
		if resp.ErrorCode == 0 {
			resp.Topics = append(resp.Topics, refused...)
		}
		r.reply(resp)
	})
}
