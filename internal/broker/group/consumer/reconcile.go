package consumer

import (
	"slices"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// memberAssignment is the current assignment of a member. Its slices are sorted and immutable.
type memberAssignment struct {
	epoch, previousEpoch int32
	state                member.State
	assigned             []ownedPartition
	revoking             []ownedPartition // partitions that the member has to give up
}

// ownedPartition is a partition that a member owns, with the epoch in which it was assigned.
type ownedPartition struct {
	assign.Partition
	epoch int32
}

// reconciliation contains everything that determines the next assignment of a member.
type reconciliation struct {
	epoch               int32              // epoch of the target assignment
	target              []assign.Partition // sorted
	owned               []assign.Partition // as reported by the client; nil if the request omits them
	subscriptionChanged bool
	subscribes          func(kafka.TopicID) bool
	heldByOther         func(assign.Partition) bool
}

// reconcile returns the next assignment of a member. It brings the member as close to its target as possible without
// giving a partition to two members.
func (a memberAssignment) reconcile(r *reconciliation) memberAssignment {
	switch a.state {
	case member.Stable:
		if a.epoch == r.epoch {
			return a.unsubscribe(r)
		}
	case member.Unrevoked:
		if r.owns(a.revoking) {
			return a.unsubscribe(r)
		}
	}
	return a.next(r)
}

// next starts or continues the transition to the target. If the member must first give up partitions, it stays in its
// epoch.
func (a memberAssignment) next(r *reconciliation) memberAssignment {
	kept, revoked := split(a.assigned, func(p assign.Partition) bool {
		_, wanted := slices.BinarySearchFunc(r.target, p, assign.Partition.Compare)
		return wanted && r.subscribes(p.Topic)
	})
	if len(revoked) > 0 && r.owns(revoked) {
		return memberAssignment{a.epoch, a.epoch, member.Unrevoked, kept, revoked}
	}
	result := memberAssignment{epoch: r.epoch, previousEpoch: a.epoch, state: member.Stable, assigned: kept}
	for _, p := range r.target {
		switch {
		case !r.subscribes(p.Topic) || contains(kept, p):
		case r.heldByOther(p):
			result.state = member.Unreleased
		default:
			result.assigned = append(result.assigned, ownedPartition{p, r.epoch})
		}
	}
	result.assigned = sortOwned(result.assigned)
	return result
}

// unsubscribe revokes the partitions of topics that the member no longer subscribes to. It does not wait for a new
// target assignment.
func (a memberAssignment) unsubscribe(r *reconciliation) memberAssignment {
	if !r.subscriptionChanged {
		return a
	}
	kept, revoked := split(a.assigned, func(p assign.Partition) bool { return r.subscribes(p.Topic) })
	if len(revoked) == 0 {
		return a
	}
	a.assigned = kept
	if revoking := sortOwned(slices.Concat(a.revoking, revoked)); r.owns(revoking) {
		a.state, a.revoking = member.Unrevoked, revoking
	}
	return a
}

// owns reports whether the client might still own any of the given partitions. It returns true if the request does not
// say what the client owns.
func (r *reconciliation) owns(partitions []ownedPartition) bool {
	return r.owned == nil || slices.ContainsFunc(r.owned, func(p assign.Partition) bool { return contains(partitions, p) })
}

func split(all []ownedPartition, keep func(assign.Partition) bool) (kept, rest []ownedPartition) {
	for _, p := range all {
		if keep(p.Partition) {
			kept = append(kept, p)
		} else {
			rest = append(rest, p)
		}
	}
	return kept, rest
}

func compareOwned(p ownedPartition, q assign.Partition) int { return p.Compare(q) }

func contains(sorted []ownedPartition, p assign.Partition) bool {
	_, found := slices.BinarySearchFunc(sorted, p, compareOwned)
	return found
}

func sortOwned(all []ownedPartition) []ownedPartition {
	slices.SortFunc(all, func(p, q ownedPartition) int { return p.Compare(q.Partition) })
	return all
}

func withoutEpochs(owned []ownedPartition) []assign.Partition {
	all := make([]assign.Partition, len(owned))
	for i, p := range owned {
		all[i] = p.Partition
	}
	return all
}

func (a memberAssignment) equal(b memberAssignment) bool {
	return a.epoch == b.epoch && a.previousEpoch == b.previousEpoch && a.state == b.state &&
		slices.Equal(a.assigned, b.assigned) && slices.Equal(a.revoking, b.revoking)
}
