package console_test

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
)

func TestAnswersSayWhatTheUserMayNotSee(t *testing.T) {
	stranger, root := apptest.StartSecureConsole(t)
	root.Want("POST /v1/topics", `{"name":"hidden"}`, "200")
	root.Until("GET /v1/cluster", "Everything is fine")
	ann := stranger.LogIn("ann", "secret")
	ann.Want("GET /v1/cluster", "", "Not everything was checked")
	for _, request := range []string{"GET /v1/cluster", "GET /v1/problems", "GET /v1/nodes"} {
		if text := ann.Want(request, "", `"part":"health"`, `"part":"topics"`); strings.Contains(text, "hidden") {
			t.Errorf("%s names a topic that the user may not see: %s", request, text)
		}
		if text := root.Text(request, ""); strings.Contains(text, "not_checked") {
			t.Errorf("%s is incomplete for the admin: %s", request, text)
		}
	}
}

func TestTopicListMarksTieredAndIndexedTopics(t *testing.T) {
	b, _ := apptest.StartTiered(t, "old")
	b.Want("POST /v1/topics", `{"name":"events","config":{"key.index.enable":"true"}}`, "200")
	b.Until("GET /v1/topics?q=old", `"key_index":false,"remote_storage":true`)
	b.Until("GET /v1/topics?q=events", `"key_index":true`)
}

func TestTopicListMarksLinkedTopics(t *testing.T) {
	b := apptest.StartConsole(t)
	b.Link("old")
	b.Until("GET /v1/topics", `"link":"old"`)
}
