package streams

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/assign"
)

// The tests that need a whole coordinator are in package streams_test, because package group imports this package.

type (
	TaskSet          = taskSet
	Subtopology      = subtopology
	CopartitionGroup = copartitionGroup
)

const Active, Standby, Warmup = active, standby, warmup

var TasksFrom = tasksFrom

func (s taskSet) List(role taskRole) []kmsg.TaskIDs { return s.list(role) }
func (s taskSet) Has(t assign.Task, role taskRole) bool {
	return s.contains(heldTask{Task: t, role: role})
}
func (t heldTask) Role() taskRole { return t.role }
