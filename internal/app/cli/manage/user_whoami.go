package manage

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

func userWhoAmI(c *command.Connection) *cobra.Command {
	return c.Command(&cobra.Command{
		Use:   "whoami",
		Short: "Show your user, your groups and your roles, as the cluster sees them",
		Long: `The groups come from your OAuth token, and count until it expires. The roles are
your own and those of your groups. The command needs no permission.

JSON fields: user, principal, groups_state (listed, unknown if the token lacks
the claim, or none if groups do not count for the login), groups, groups_until,
roles.`,
		Example: `  gregor user whoami`,
		Args:    command.NoArguments,
	}, func(s *command.Session, _ []string) error {
		caller, err := s.Admin.Access.WhoAmI(s.Ctx)
		if err != nil {
			return err
		}
		return s.Print(caller, func(w *strings.Builder) error {
			fmt.Fprintf(w, "user    %s\n", command.Cell(caller.User))
			fmt.Fprintf(w, "groups  %s\n", groupsText(caller))
			if caller.GroupsUntil != nil {
				fmt.Fprintf(w, "until   %s\n", caller.GroupsUntil.Local().Format(time.RFC3339))
			}
			fmt.Fprintf(w, "roles   %s\n", namesOrNone(caller.Roles))
			return nil
		})
	})
}

func groupsText(caller admin.Caller) string {
	switch caller.GroupsState {
	case auth.Groups("").State():
		return "none: the cluster reads no groups from this login"
	case auth.UnknownGroups.State():
		return "unknown: the token names none, so every denial for a group applies"
	}
	return namesOrNone(caller.Groups)
}

// namesOrNone puts each name on its own line, because names may contain commas and spaces.
func namesOrNone(names []string) string {
	var cells []string
	for _, name := range names {
		cells = append(cells, command.Cell(name))
	}
	return cmp.Or(strings.Join(cells, "\n        "), "none")
}
