package consumer

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// CheckCommit returns an error code if an offset commit must be rejected.
func (g *consumerGroup) CheckCommit(c member.Committer) kafka.ErrorCode {
	m := g.members[c.MemberID]
	return c.Check(len(g.members) == 0, m.standing(), func(t *kmsg.OffsetCommitRequestTopic, number int32) bool {
		p := assign.Partition{Topic: t.TopicID, Number: number}
		if c.Request.Version < 10 {
			p.Topic = g.machine.Topics.IDOf(t.Topic)
		}
		return hadSince(m.assigned, p, c.Generation) || hadSince(m.revoking, p, c.Generation)
	})
}

func hadSince(owned []ownedPartition, p assign.Partition, epoch int32) bool {
	i, found := slices.BinarySearchFunc(owned, p, compareOwned)
	return found && owned[i].epoch <= epoch
}

func (g *consumerGroup) CheckFetch(memberID *string, epoch int32) kafka.ErrorCode {
	return g.members[member.Optional(memberID)].standing().CheckFetch(memberID, epoch)
}
