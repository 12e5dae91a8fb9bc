package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/assign"
	"github.com/gregorhq/gregor/internal/kafka"
)

// checkCommit returns an error code if an offset commit must be rejected. It accepts a commit with the member's current
// epoch. It also accepts an older epoch if the member has owned every partition in the request since that epoch,
// because the client may not know its new epoch yet (KIP-1251).
func (g *consumerGroup) checkCommit(c committer) kafka.ErrorCode {
	if c.generation < 0 && (len(g.members) == 0 || c.transactional && c.memberID == "" && c.instanceID == nil) {
		return kafka.None // as in a classic group
	}
	m := g.members[c.memberID]
	switch {
	case m == nil:
		return kafka.UnknownMemberID
	case m.classic == nil && !c.transactional && c.request.Version < 9:
		return kafka.UnsupportedVersion // older versions lack the consumer protocol's error codes
	case c.generation == m.epoch, c.generation < m.epoch && m.classic == nil && g.assignedSince(m, c.generation, c.request):
		return kafka.None
	case m.classic != nil || c.request.Version < 9:
		return kafka.IllegalGeneration
	}
	return kafka.StaleMemberEpoch
}

// assignedSince reports whether a member has owned every partition in req since the given epoch.
func (g *consumerGroup) assignedSince(m *consumerMember, epoch int32, req *kmsg.OffsetCommitRequest) bool {
	for _, t := range req.Topics {
		id := kafka.TopicID(t.TopicID)
		if req.Version < 10 {
			id = g.machine.topics.IDOf(t.Topic)
		}
		for _, p := range t.Partitions {
			if !hadSince(m.assigned, assign.Partition{Topic: id, Number: p.Partition}, epoch) &&
				!hadSince(m.revoking, assign.Partition{Topic: id, Number: p.Partition}, epoch) {
				return false
			}
		}
	}
	return true
}

func hadSince(owned []ownedPartition, p assign.Partition, epoch int32) bool {
	i, found := slices.BinarySearchFunc(owned, p, compareOwned)
	return found && owned[i].epoch <= epoch
}

func (g *consumerGroup) checkFetch(memberID *string, epoch int32) kafka.ErrorCode {
	if memberID == nil && epoch < 0 {
		return kafka.None // the request does not come from a member, or does not identify it
	}
	var m *consumerMember
	if memberID != nil {
		m = g.members[*memberID]
	}
	switch {
	case m == nil:
		return kafka.UnknownMemberID
	case epoch == m.epoch:
		return kafka.None
	case m.classic != nil:
		return kafka.IllegalGeneration
	}
	return kafka.StaleMemberEpoch
}
