package cli

import (
	"strings"
	"testing"
)

// A client that may not describe a topic never gets as far as asking to write to it.
func TestNeedsSuggestsTheNextPermission(t *testing.T) {
	t.Parallel()
	h := machine{t, t.TempDir()}
	h.start(0, "--secure")
	settings := h.createUser("app")
	if h.run("produce", "orders", "x", "--command-config", settings).status == 0 {
		t.Fatal("the user needs no permission")
	}
	if out := h.run("user", "needs", "app").text(); !strings.Contains(out, "add --produce orders or --consume orders") {
		t.Errorf("got %s", out)
	}
}
