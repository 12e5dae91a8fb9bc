package worker

import (
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/host"
)

func TestOldStatusesHaveAFailure(t *testing.T) {
	for trace, want := range map[string]string{
		"open /x: is a directory":                   "open /x: is a directory",
		"java.lang.Exception: no\n\tat Worker.java": "java.lang.Exception: no",
		"failed to connect to `user=u`:\n\tdb: tls error: refused\n\tdb: wrong password\nCaused by: x": "" +
			"failed to connect to `user=u`: db: wrong password",
	} {
		if got := (status{State: failed, Trace: &trace}).reported(nil); got.Failure.Cause != want || got.Trace != trace {
			t.Errorf("got %q, want %q", got.Failure.Cause, want)
		}
	}
}

func TestHiddenErrorsHideTheirParts(t *testing.T) {
	r := httptest.NewRequestWithContext(HideErrors(t.Context()), "GET", "/", nil)
	failure := &host.Failure{Cause: "secret", Place: "secret", Remedies: []string{"secret"}}
	visible := (&state{}).visibleTo(r, nil, status{State: failed, Trace: new("secret"), Failure: failure}.reported(nil))
	if text, err := json.Marshal(visible); err != nil || strings.Contains(string(text), "secret") || visible.Failure == nil {
		t.Errorf("got %s, %v", text, err)
	}
}
