package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group"
	"github.com/gregorhq/gregor/internal/broker/sharestate"
	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleShareGroupHeartbeat lets a member join, stay in or leave a share group (KIP-932).
func handleShareGroupHeartbeat(a *API, r *request) {
	req := r.body.(*kmsg.ShareGroupHeartbeatRequest)
	if r.refused(auth.Read, auth.Group, req.GroupID) {
		return
	}
	for _, name := range req.SubscribedTopicNames {
		if r.refused(auth.Describe, auth.Topic, name) {
			return
		}
	}
	client := r.client()
	confirmFinal(a, func(done func(*kmsg.ShareGroupHeartbeatResponse)) { a.Groups.ShareGroupHeartbeat(client, req, done) },
		func(resp *kmsg.ShareGroupHeartbeatResponse, visit func(*int16)) { visit(&resp.ErrorCode) },
		func(resp *kmsg.ShareGroupHeartbeatResponse) { r.reply(resp) })
}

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

type (
	sharedTopic         = kmsg.DescribeShareGroupOffsetsRequestGroupTopic
	describedShareGroup = kmsg.DescribeShareGroupOffsetsResponseGroup
	describedShareTopic = kmsg.DescribeShareGroupOffsetsResponseGroupTopic
)

// describedShareBytes estimates the memory that it takes to describe one partition of a share group.
const describedShareBytes = 500

// handleDescribeShareGroupOffsets returns the start offsets and the lag of share groups (KIP-932, KIP-1226).
func handleDescribeShareGroupOffsets(a *API, r *request) {
	req := r.body.(*kmsg.DescribeShareGroupOffsetsRequest)
	req.Groups = distinct(req.Groups, func(g *kmsg.DescribeShareGroupOffsetsRequestGroup) string { return g.GroupID })
	size := int64(0)
	for _, g := range req.Groups {
		size += max(a.Groups.SharedPartitions(g.GroupID), 1) * describedShareBytes
		for _, t := range g.Topics {
			size += int64(len(t.Partitions)) * describedShareBytes
		}
	}
	if !r.reserve(size) {
		return
	}
	a.build(size, func() {
		statemachine.Gather(len(req.Groups), func(i int, done func(describedShareGroup)) {
			describeShareOffsets(a, r, &req.Groups[i], done)
		}, func(groups []describedShareGroup) {
			a.build(size, func() { r.reply(&kmsg.DescribeShareGroupOffsetsResponse{Groups: groups}) })
		})
	})
}

func describeShareOffsets(
	a *API, r *request, want *kmsg.DescribeShareGroupOffsetsRequestGroup, done func(describedShareGroup),
) {
	id := want.GroupID
	if !r.may(auth.Describe, auth.Group, id) {
		done(describedShareGroup{GroupID: id, ErrorCode: kafka.GroupAuthorizationFailed.Code()})
		return
	}
	var refused []describedShareTopic
	named := permitted(a, want.Topics, func(t *sharedTopic) bool { return r.may(auth.Describe, auth.Topic, t.Topic) },
		func(t *sharedTopic) {
			topic := describedShareTopic{Topic: t.Topic}
			for _, number := range t.Partitions {
				topic.Partitions = append(topic.Partitions, kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{
					Partition: number, StartOffset: -1, LeaderEpoch: -1, Lag: -1,
					ErrorCode: kafka.TopicAuthorizationFailed.Code()})
			}
			refused = append(refused, topic)
		})
	a.Groups.SharedTopics(id, func(topics []sharedTopic, code kafka.ErrorCode) {
		switch {
		case code != kafka.None:
			done(describedShareGroup{GroupID: id, ErrorCode: code.Code()})
			return
		case want.Topics == nil:
			topics = slices.DeleteFunc(topics,
				func(t sharedTopic) bool { return !r.sees(auth.Describe, auth.Topic, t.Topic) })
		default:
			topics = named
		}
		a.Shares.DescribeOffsets(id, topics, func(described []describedShareTopic) {
			done(describedShareGroup{GroupID: id, Topics: append(described, refused...)})
		})
	})
}

// handleAlterShareGroupOffsets sets the start offsets of a share group, which must have no members (KIP-932).
func handleAlterShareGroupOffsets(a *API, r *request) {
	req := r.body.(*kmsg.AlterShareGroupOffsetsRequest)
	if r.refused(auth.Read, auth.Group, req.GroupID) {
		return
	}
	var refused []kmsg.AlterShareGroupOffsetsResponseTopic
	req.Topics = permitted(a, req.Topics, func(t *kmsg.AlterShareGroupOffsetsRequestTopic) bool {
		return r.may(auth.Read, auth.Topic, t.Topic)
	}, func(t *kmsg.AlterShareGroupOffsetsRequestTopic) {
		topic := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.AlterShareGroupOffsetsResponseTopicPartition{
				Partition: p.Partition, ErrorCode: kafka.TopicAuthorizationFailed.Code()})
		}
		refused = append(refused, topic)
	})
	a.Groups.AlterShareGroupOffsets(req, func(resp *kmsg.AlterShareGroupOffsetsResponse) {
		resp.Topics = append(resp.Topics, refused...)
		r.reply(resp)
	})
}

// handleDeleteShareGroupOffsets deletes a share group's offsets and delivery state for the given topics (KIP-932). The
// group must have no members.
func handleDeleteShareGroupOffsets(a *API, r *request) {
	req := r.body.(*kmsg.DeleteShareGroupOffsetsRequest)
	if r.refused(auth.Delete, auth.Group, req.GroupID) {
		return
	}
	var refused []kmsg.DeleteShareGroupOffsetsResponseTopic
	req.Topics = permitted(a, req.Topics, func(t *kmsg.DeleteShareGroupOffsetsRequestTopic) bool {
		return r.may(auth.Read, auth.Topic, t.Topic)
	}, func(t *kmsg.DeleteShareGroupOffsetsRequestTopic) {
		refused = append(refused, kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: t.Topic,
			ErrorCode: kafka.TopicAuthorizationFailed.Code()})
	})
	a.Groups.DeleteShareGroupOffsets(req, func(resp *kmsg.DeleteShareGroupOffsetsResponse) {
		resp.Topics = append(resp.Topics, refused...)
		r.reply(resp)
	})
}

// handleShareGroupState handles the five APIs of the share coordinator, from InitializeShareGroupState to
// ReadShareGroupStateSummary (KIP-932). Group coordinators and partition leaders call them.
func handleShareGroupState(a *API, r *request) {
	if a.Image().Feature(group.ShareVersion) == 0 {
		// The sender may have learned that the feature is enabled before this node did. It retries on this error.
		r.reply(sharestate.Refusal(r.body, kafka.CoordinatorNotAvailable))
		return
	}
	a.ShareStates.Handle(r.body, r.reply)
}
