package worker

import "testing"

// TestRecreatedConnectorHasNewGeneration covers a worker that reads a connector's deletion and its re-creation in one
// batch. The worker stops the old task only if the connector's generation has changed.
func TestRecreatedConnectorHasNewGeneration(t *testing.T) {
	s := newState(Options{}, nil)
	apply := func(key string, value []byte) {
		if err := s.applyConfig(key, value); err != nil {
			t.Fatal(err)
		}
	}
	create := func(topic string) (generation int) {
		apply("connector-c", []byte(`{"properties": {"topic": "`+topic+`"}}`))
		apply("task-c-0", []byte(`{"properties": {}}`))
		apply("commit-c", []byte(`{"tasks": 1}`))
		return s.connectors["c"].generation
	}
	old := create("old")
	apply("connector-c", nil)
	if create("new") == old {
		t.Errorf("both connectors have generation %d", old)
	}
}
