package streams

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// If the broker has records for an input that the task has not fetched yet, the task waits for them, even if that input
// has been empty for a long time.
func TestTaskWaitsForRecordsOnIdleInput(t *testing.T) {
	idle := newQueue()
	task := &runningTask{lagCheckedAt: time.Now().Add(time.Hour), // so only the test sets the end offsets
		queues: map[partition]*inputQueue{{"L", 0}: {waiting: []*kgo.Record{{}}}, {"R", 0}: idle}}
	for _, step := range []struct {
		name  string
		end   int64
		ready bool
	}{
		{"the broker has no records", 0, true},
		{"the broker has a record", 1, false},
		{"the record does not arrive", 1, true},
		{"the broker has another record", 2, false},
	} {
		idle.setEnd(step.end)
		if ready, err := task.ready(t.Context(), &App{}); ready != step.ready || err != nil {
			t.Errorf("%s: ready returned %v, %v", step.name, ready, err)
		}
		idle.idleSince = time.Now().Add(-2 * maxLagWait)
	}
}
