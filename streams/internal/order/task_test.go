package order

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// If the broker has records for an input that the task has not fetched yet, the task waits for them, even if that input
// has been empty for a long time.
func TestTaskWaitsForRecordsOnIdleInput(t *testing.T) {
	idle := &Queue{Partition: Partition{Topic: "R"}}
	busy := &Queue{Partition: Partition{Topic: "L"}, waiting: []*kgo.Record{{}}}
	task := &Task{plan: &Plan{}, operators: &worker{}, inputs: []*Queue{busy, idle}, now: time.Now()}
	for _, step := range []struct {
		name        string
		end, hollow int64
		ready       bool
	}{
		{"the broker does not answer", -1, 0, false},
		{"the broker has no records", 0, 0, true},
		{"the broker has a record", 1, 0, false},
		{"the record does not arrive", 1, 0, false},
		{"compaction has removed it", 1, 1, true},
		{"the broker has another record", 2, 1, false},
	} {
		ends := map[Partition]int64{busy.Partition: 1}
		if step.end >= 0 {
			ends[idle.Partition] = step.end
		}
		idle.emptyUntil = step.hollow
		task.SetEnds(ends, ends, task.now)
		if ready := task.Next() == busy; ready != step.ready {
			t.Errorf("%s: ready is %v", step.name, ready)
		}
		idle.idleSince = time.Now().Add(-time.Hour)
	}
}
