package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/service/admin"
)

// A client that asks for the group "*,x" must not gain access to all groups when an administrator runs the command that
// "gregor user needs" prints for that client.
func TestListItemIsOneName(t *testing.T) {
	for _, name := range []string{"orders", "*,x", `a"b`, `"a",b`, "it's"} {
		g, cmd := admin.Grant{}, &cobra.Command{}
		grantFlags(cmd, &g)
		if err := cmd.ParseFlags([]string{"--group", listItem(name)}); err != nil || !slices.Equal(g.Groups, []string{name}) {
			t.Errorf("%s: got %q, %v", name, g.Groups, err)
		}
	}
}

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
