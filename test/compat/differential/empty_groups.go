package main

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// emptyGroups has the groups that only Kafka may have, because a request that stored nothing has created them (see known). Kafka
// then keeps members of another type of group out of them.
type emptyGroups struct{ classic, share []string }

// note takes a request to Kafka and its response.
func (e *emptyGroups) note(request kmsg.Request, response kmsg.Response) {
	switch r := response.(type) {
	case *kmsg.JoinGroupResponse:
		if r.ErrorCode != 0 {
			e.classic = append(e.classic, request.(*kmsg.JoinGroupRequest).Group)
		}
	case *kmsg.AlterShareGroupOffsetsResponse:
		isStored := func(p kmsg.AlterShareGroupOffsetsResponseTopicPartition) bool { return p.ErrorCode == 0 }
		hasStored := func(t kmsg.AlterShareGroupOffsetsResponseTopic) bool {
			return slices.ContainsFunc(t.Partitions, isStored)
		}
		if !slices.ContainsFunc(r.Topics, hasStored) {
			e.share = append(e.share, request.(*kmsg.AlterShareGroupOffsetsRequest).GroupID)
		}
	}
}

// refuses reports whether Kafka has refused a request because of such a group.
func (e *emptyGroups) refuses(request kmsg.Request, response kmsg.Response) bool {
	switch r := response.(type) {
	case *kmsg.JoinGroupResponse:
		return r.ErrorCode == kafka.InconsistentGroupProtocol.Code() && slices.Contains(e.share, request.(*kmsg.JoinGroupRequest).Group)
	case *kmsg.ConsumerGroupHeartbeatResponse:
		return r.ErrorCode == kafka.GroupIDNotFound.Code() && slices.Contains(e.share, request.(*kmsg.ConsumerGroupHeartbeatRequest).Group)
	case *kmsg.ShareGroupHeartbeatResponse:
		return r.ErrorCode == kafka.GroupIDNotFound.Code() && slices.Contains(e.classic, request.(*kmsg.ShareGroupHeartbeatRequest).GroupID)
	case *kmsg.AlterShareGroupOffsetsResponse:
		group := request.(*kmsg.AlterShareGroupOffsetsRequest).GroupID
		return r.ErrorCode == kafka.GroupIDNotFound.Code() && slices.Contains(e.classic, group)
	}
	return false
}
