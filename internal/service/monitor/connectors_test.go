package monitor

import (
	"testing"
	"time"
)

func TestConnectorWithoutTasksGetsTimeToStart(t *testing.T) {
	const (
		waiting = `{"sink":{"status":{"connector":{"state":"RUNNING"},"tasks":[]}}}`
		running = `{"sink":{"status":{"connector":{"state":"RUNNING"},"tasks":[{"id":0,"state":"RUNNING"}]}}}`
	)
	previous := &View{}
	for i, step := range []struct {
		status   string
		problems int
	}{{waiting, 1}, {"{}", 0}, {waiting, 0}, {waiting, 0}, {waiting, 1}, {running, 0}, {waiting, 0}} {
		v := &View{}
		v.Time = time.Unix(int64(20*i), 0)
		var err error
		if v.Connectors, err = ParseConnectors([]byte(step.status)); err != nil {
			t.Fatal(err)
		}
		dateConnectors(v, previous)
		if got := v.Problems(); len(got) != step.problems {
			t.Errorf("snapshot %d: got %v, want %d problems", i, got, step.problems)
		}
		previous = v
	}
}
