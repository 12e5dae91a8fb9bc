package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// checkCommit returns an error code if an offset commit must be rejected.
func (g *consumerGroup) checkCommit(c committer) kafka.ErrorCode {
	m := g.members[c.memberID]
	return c.check(len(g.members) == 0, m.standing(), func(t *kmsg.OffsetCommitRequestTopic, number int32) bool {
		p := assign.Partition{Topic: t.TopicID, Number: number}
		if c.request.Version < 10 {
			p.Topic = g.machine.topics.IDOf(t.Topic)
		}
		return hadSince(m.assigned, p, c.generation) || hadSince(m.revoking, p, c.generation)
	})
}

func hadSince(owned []ownedPartition, p assign.Partition, epoch int32) bool {
	i, found := slices.BinarySearchFunc(owned, p, compareOwned)
	return found && owned[i].epoch <= epoch
}

func (g *consumerGroup) checkFetch(memberID *string, epoch int32) kafka.ErrorCode {
	return g.members[optional(memberID)].standing().checkFetch(memberID, epoch)
}
