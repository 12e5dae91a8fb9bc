package manage

import (
	"slices"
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
