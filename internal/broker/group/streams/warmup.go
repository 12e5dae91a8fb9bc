package streams

import (
	"slices"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Package affinity decides on warm-ups. They are part of the target assignment, and each heartbeat repeats how far they are, so a
// new coordinator continues them.

func (m *streamsMember) announcesWarmups() bool {
	_, ok := m.tag(kafka.WarmupsTag)
	return ok
}

// takesWarmups is false while the coordinator cannot learn when a warm-up is ready.
func (m *streamsMember) takesWarmups() bool { return m.announcesWarmups() && !m.offsetsIgnored }

// lags returns how far the member is behind with each task whose end offset it has reported.
func (m *streamsMember) lags() map[assign.Task]int64 {
	lags := make(map[assign.Task]int64, len(m.endOffsets))
	for _, end := range m.endOffsets {
		lags[end.Task] = end.Offset
	}
	for _, at := range m.offsets {
		if end, ok := lags[at.Task]; ok {
			lags[at.Task] = max(end-at.Offset, 0)
		}
	}
	return lags
}

// inherits returns the tasks that the member warms up, and those whose copies only wait for their owners to let go.
func (m *streamsMember) inherits() (tasks []assign.Task) {
	for _, t := range m.target {
		role, isAssigned := m.assigned.roleOf(t.Task)
		isPromoted := t.role == active && isAssigned && role != active
		if t.role == warmup || isPromoted {
			tasks = append(tasks, t.Task)
		}
	}
	return tasks
}

func (s taskSet) hasWarmups() bool { return len(s) > 0 && s[len(s)-1].role == warmup }

// hasWarmedUp reports whether the member's warm-ups call for a new assignment. They end together, which saves assignments.
func (m *streamsMember) hasWarmedUp() bool {
	if !m.target.hasWarmups() {
		return false
	}
	lags := m.lags()
	return !m.takesWarmups() || !slices.ContainsFunc(m.target, func(t heldTask) bool {
		lag, isKnown := lags[t.Task]
		return t.role == warmup && (!isKnown || lag > 0)
	})
}

// reportPendingTasks tells the member whether it has all its tasks and whether it keeps them, if it knows these statuses.
func (c *streamsChange) reportPendingTasks() {
	m := c.member
	if !m.announcesWarmups() {
		return
	}
	hasTarget := c.layout.ready() && m.epoch == c.epoch && m.state == member.Stable
	if hasTarget && !m.target.hasWarmups() {
		c.report(kafka.TasksCompleteStatus, "The member has all its tasks.")
	} else {
		c.report(kafka.TasksPendingStatus, "The member may get more tasks.")
	}
	if slices.ContainsFunc(m.assigned, c.group.isLeaving) {
		c.report(kafka.TasksLeavingStatus, "Another member warms up a task of this one.")
	}
}

func (g *streamsGroup) isLeaving(t heldTask) bool {
	return t.role == active && slices.ContainsFunc(g.holders[t.Task], func(h holder) bool { return h.role == warmup })
}
