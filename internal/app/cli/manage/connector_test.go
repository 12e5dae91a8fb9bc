package manage

import (
	"encoding/json"
	"testing"
)

func TestConnectorListShowsOutageUnlessSomethingIsWorse(t *testing.T) {
	for tasks, want := range map[string]string{
		`{"id": 0}`: "",
		`{"id": 0}, {"id": 1, "outage": "connection refused\nmore"}`:   "task 1 makes no progress: connection refused",
		`{"id": 0, "outage": "refused"}, {"id": 1, "trace": "failed"}`: "failed",
		`{"id": 0, "outage": "refused", "critical": ["overwrites"]}`:   "overwrites",
	} {
		var reported reportedState
		if err := json.Unmarshal([]byte(`{"tasks": [`+tasks+`]}`), &reported); err != nil {
			t.Fatal(err)
		}
		if got := reported.state().reason(); got != want {
			t.Errorf("%s: got %q, want %q", tasks, got, want)
		}
	}
}
