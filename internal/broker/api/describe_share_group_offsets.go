package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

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
		size += a.Groups.SharedPartitions(g.GroupID) * describedShareBytes
		for _, t := range g.Topics {
			size += int64(len(t.Partitions)) * describedShareBytes
		}
	}
	if !r.reserve(size) {
		return
	}
	statemachine.Gather(len(req.Groups), func(i int, done func(describedShareGroup)) {
		describeShareOffsets(a, r, &req.Groups[i], done)
	}, func(groups []describedShareGroup) {
		a.build(size, func() { r.reply(&kmsg.DescribeShareGroupOffsetsResponse{Groups: groups}) })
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
