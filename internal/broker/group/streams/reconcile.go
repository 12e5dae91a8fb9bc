package streams

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/member"
)

// taskRole says what a member does with a task. Messages and records have one list of tasks per role, in this order.
type taskRole int8

const (
	active  taskRole = iota // the member processes the task's input
	standby                 // the member keeps a copy of the task's state
	warmup                  // like standby, until the task can move to the member
	taskRoles
)

// heldTask is a task, together with the role in which a member holds it.
type heldTask struct {
	assign.Task
	role  taskRole
	epoch int32 // in a current assignment, the member epoch in which an active task was assigned
}

func (t heldTask) compare(other heldTask) int {
	return cmp.Or(cmp.Compare(t.role, other.role), t.Compare(other.Task))
}

// taskSet is an immutable set of tasks, sorted by role, subtopology and partition.
type taskSet []heldTask

func sortTasks(all []heldTask) taskSet {
	slices.SortFunc(all, heldTask.compare)
	return slices.CompactFunc(all, func(a, b heldTask) bool { return a.compare(b) == 0 })
}

// tasksFrom returns the set with the given active, standby and warm-up tasks. It is never nil.
func tasksFrom(lists ...[]kmsg.TaskIDs) taskSet {
	all := []heldTask{}
	for role, list := range lists {
		for _, ids := range list {
			for _, n := range ids.Partitions {
				all = append(all, heldTask{Task: assign.Task{Subtopology: ids.SubtopologyID, Partition: n},
					role: taskRole(role)})
			}
		}
	}
	return sortTasks(all)
}

// list returns the tasks that have the given role, grouped by subtopology. The result is never nil.
func (s taskSet) list(role taskRole) []kmsg.TaskIDs {
	list := []kmsg.TaskIDs{}
	for _, t := range s {
		if t.role != role {
			continue
		}
		if len(list) == 0 || list[len(list)-1].SubtopologyID != t.Subtopology {
			list = append(list, kmsg.TaskIDs{SubtopologyID: t.Subtopology})
		}
		last := &list[len(list)-1]
		last.Partitions = append(last.Partitions, t.Partition)
	}
	return list
}

func (s taskSet) contains(t heldTask) bool {
	_, ok := slices.BinarySearchFunc(s, t, heldTask.compare)
	return ok
}

// roleOf returns the role that a task has in the set.
func (s taskSet) roleOf(t assign.Task) (role taskRole, ok bool) {
	for role := range taskRoles {
		if s.contains(heldTask{Task: t, role: role}) {
			return role, true
		}
	}
	return 0, false
}

func (s taskSet) hadSince(t heldTask, epoch int32) bool {
	i, ok := slices.BinarySearchFunc(s, t, heldTask.compare)
	return ok && s[i].epoch <= epoch
}

// sameTasks reports whether two sets are equal, apart from the epochs.
func (s taskSet) sameTasks(other taskSet) bool {
	return slices.EqualFunc(s, other, func(a, b heldTask) bool { return a.compare(b) == 0 })
}

// taskAssignment is the current assignment of a member.
type taskAssignment struct {
	epoch, previousEpoch int32
	state                member.State
	assigned             taskSet
	revoking             taskSet // tasks that the member has to give up
}

func (a taskAssignment) equal(b taskAssignment) bool {
	return a.epoch == b.epoch && a.previousEpoch == b.previousEpoch && a.state == b.state &&
		slices.Equal(a.assigned, b.assigned) && slices.Equal(a.revoking, b.revoking)
}

// taskReconciliation contains everything that determines the next assignment of a member.
type taskReconciliation struct {
	epoch  int32 // of the target
	target taskSet
	owned  taskSet // as reported by the client; nil if the request omits them
	// blocked reports whether another member has to give up the task before this member can have it in this role.
	blocked func(heldTask) bool
}

// owns reports whether the client might still have any of the given tasks.
func (r *taskReconciliation) owns(tasks taskSet) bool {
	return len(tasks) > 0 && (r.owned == nil || slices.ContainsFunc(tasks, r.owned.contains))
}

// reconcile returns the next assignment of a member, which is as close to its target as the other members allow.
func (a taskAssignment) reconcile(r *taskReconciliation) taskAssignment {
	switch {
	case a.state == member.Stable && a.epoch == r.epoch, a.state == member.Unrevoked && r.owns(a.revoking):
		return a
	case a.state == member.Unrevoked:
		return a.next(r, min(a.epoch+1, r.epoch))
	}
	return a.next(r, a.epoch)
}

// next starts or continues the transition to the target. If the member must first give up tasks, it gets the given
// epoch.
func (a taskAssignment) next(r *taskReconciliation, revokingEpoch int32) taskAssignment {
	kept, revoked := a.keep(r)
	if r.owns(revoked) {
		return taskAssignment{revokingEpoch, a.epoch, member.Unrevoked, kept, revoked}
	}
	result := taskAssignment{epoch: r.epoch, previousEpoch: a.epoch, state: member.Stable}
	var granted taskSet
	for _, t := range r.target {
		switch {
		case kept.contains(t):
		case r.blocked(t):
			result.state = member.Unreleased
		case t.role == active:
			granted = append(granted, heldTask{t.Task, active, r.epoch})
		default:
			granted = append(granted, t)
		}
	}
	kept = slices.DeleteFunc(kept, func(t heldTask) bool { _, promoted := granted.roleOf(t.Task); return promoted })
	result.assigned = sortTasks(append(kept, granted...))
	return result
}

// keep returns the tasks that the member keeps during a revocation, and those that it has to revoke. If only the role
// of a task changes, the task stays assigned to the member. Otherwise, the member would close the task's state stores.
func (a taskAssignment) keep(r *taskReconciliation) (kept, revoked taskSet) {
	for _, t := range a.assigned {
		role, wanted := r.target.roleOf(t.Task)
		changed := heldTask{Task: t.Task, role: role}
		switch {
		case !wanted:
			revoked = append(revoked, t)
		case role == t.role, role == active: // a standby stays until it can become active
			kept = append(kept, t)
		case t.role != active:
			kept = append(kept, changed)
		default: // the next owner still has to wait until the member has stopped processing
			revoked = append(revoked, t)
			if !r.blocked(changed) {
				kept = append(kept, changed)
			}
		}
	}
	return sortTasks(kept), revoked
}
