package streams

import (
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/member"
)

func TestStandbyStaysUntilItBecomesActive(t *testing.T) {
	task, blocked := assign.Task{Subtopology: "0"}, true
	a := taskAssignment{epoch: 1, assigned: taskSet{{Task: task, role: standby}}}
	r := &taskReconciliation{epoch: 2, target: taskSet{{Task: task}}, blocked: func(heldTask) bool { return blocked }}
	if a = a.reconcile(r); a.state != member.Unreleased ||
		!slices.Equal(a.assigned, taskSet{{Task: task, role: standby}}) {
		t.Fatal(a)
	}
	blocked = false
	if a = a.reconcile(r); a.state != member.Stable || !slices.Equal(a.assigned, taskSet{{Task: task, epoch: 2}}) {
		t.Fatal(a)
	}
}
