package group

import (
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Limits returns how far the groups on this node are from their limits.
func (s *Service) Limits(nowMs int64) []wire.Limit {
	all := []wire.Limit{{Name: "share_group_members", What: "members of one share group",
		Used: int64(s.config.Share.Largest.Members(nowMs)), Max: int64(s.config.Share.MaxSize),
		Effect: "At the limit, further workers cannot join the largest share group.",
		Remedy: "Restart the nodes with a higher group.share.max.size."}}
	if pool := s.config.Memory; pool != nil {
		all = append(all, wire.Limit{Name: "group_memory", What: "memory for groups and transactional ids",
			Used: pool.Used(), Max: pool.Limit() / 100 * member.MaxForGroups, Bytes: true,
			Effect: "At the limit, the node rejects new groups and transactional ids, and later new offsets and members.",
			Remedy: "Delete unused groups, or restart the node with more memory or a higher memory.budget.bytes."})
	}
	return all
}
