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
	h.gregor("user", "create", "app")
	if err := h.command("produce", "orders", "x", "--command-config", "app/java.properties").Run(); err == nil {
		t.Fatal("the user needs no permission")
	}
	if out, _ := h.command("user", "needs", "app").CombinedOutput(); !strings.Contains(string(out), "add --produce orders or --consume orders") {
		t.Errorf("got %s", out)
	}
}
