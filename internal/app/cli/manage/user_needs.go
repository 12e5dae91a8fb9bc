package manage

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

func userNeeds(c *command.Connection) *cobra.Command {
	last := time.Hour
	cmd := c.Command(&cobra.Command{
		Use:   "needs USER",
		Short: "Print the command that grants the permissions a user was denied",
		Long: `Only recent denials are included. Review the command before you run it: an
application may ask for more than it should be given.

With authorizer.mode=observe, the cluster denies nothing, and this command shows what it would have denied.

JSON fields of each item: operation, resource, name, times, last.`,
		Example: `  gregor user needs alice
  gregor user needs alice --last 10m`,
		Args:              command.Exactly(1, "user name"),
		ValidArgsFunction: c.CompleteUsers,
	}, func(s *command.Session, args []string) error {
		needs, silent, err := s.Admin.Access.Needs(s.Ctx, args[0], time.Now().Add(-last))
		if err != nil {
			return err
		}
		var missing diagnose.NotChecked
		for _, id := range silent {
			missing.Add(diagnose.PartDenials, fmt.Sprintf("broker %d did not respond", id))
		}
		if err := noteUnchecked(s, len(needs), missing); err != nil {
			return err
		}
		if needs == nil {
			needs = []admin.Need{}
		}
		noteDenials(s, args[0], needs)
		for _, r := range admin.GrantFor(needs).Others {
			if r.Resource == auth.Topic && r.Operation == auth.Describe {
				s.Notice("the program was stopped before it could use the topic %s; if it writes or reads it, add --produce %[2]s or --consume %[2]s",
					r.Name, shellWord(listItem(r.Name)))
			}
		}
		return s.Print(needs, func(w *strings.Builder) error {
			g := admin.GrantFor(needs)
			if isEmpty(&g) {
				_, err := fmt.Fprintf(w, "user %s was not denied anything it needs in the last %v\n",
					command.Cell(args[0]), last)
				return err
			}
			fmt.Fprint(w, "gregor user allow "+shellWord(admin.UserMember(args[0])))
			for _, flag := range []struct {
				name   string
				values []string
			}{{"produce", g.Produce}, {"consume", g.Consume}, {"group", g.Groups}} {
				for _, value := range flag.values {
					fmt.Fprintf(w, " --%s %s", flag.name, shellWord(listItem(value)))
				}
			}
			for _, r := range g.Others {
				fmt.Fprintf(w, " --right %s", shellWord(r.String()))
			}
			fmt.Fprintln(w)
			return nil
		})
	})
	cmd.Flags().Var((*command.PositiveDuration)(&last), "last", "include denials from the last `TIME`")
	return withAllowUnchecked(cmd)
}

// listItem quotes a name for a flag that takes a comma-separated list. The names come from clients, so a comma inside a
// name must not be treated as a separator.
func listItem(name string) string {
	if strings.ContainsAny(name, `,"`) {
		return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
	}
	return name
}

// shellWord quotes a word for a shell, unless all its characters are harmless.
func shellWord(word string) string {
	if plainWord(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

func plainWord(word string) bool {
	return word != "" && !strings.HasPrefix(word, "-") && strings.Trim(word, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-=:@/") == ""
}
