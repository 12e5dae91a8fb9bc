package manage

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/apply"
)

const revokeHelp = `Rules that deny stay, unless you add --deny, which removes only those.

`

const revokeFields = ` With --all, also roles
and restore (the commands that undo the change).`

func userRevoke(c *command.Connection) *cobra.Command {
	return revoke(c, userHolder(c), &cobra.Command{
		Use:   "revoke USER",
		Short: "Remove a user's permissions, or rules added with \"deny\"",
		Long: `With --all, the user also leaves all roles, and the command prints how to restore
the permissions. ` + revokeHelp + userGrantHelp + revokeFields,
		Example: `  gregor user revoke alice --produce orders
  gregor user revoke alice --all
  gregor user revoke alice --consume payroll --deny`,
	})
}

func revoke(c *command.Connection, h holder, use *cobra.Command) *cobra.Command {
	g, all, deny := &admin.Grant{}, false, false
	use.Args, use.ValidArgsFunction = command.Exactly(1, h.word+" name"), h.complete
	cmd := c.Command(use, func(s *command.Session, args []string) error {
		if isEmpty(g) != all {
			return command.WrongUsage("use either --all or at least one of --produce, --consume, --group, --right or --admin")
		}
		h, name := h.resolve(args[0])
		if all && !deny {
			return revokeAll(s, h, name)
		}
		permission := auth.Allow
		if deny {
			permission = auth.Deny
		}
		deleted, err := s.Admin.Access.RevokeACLs(s.Ctx, h.principal(name), *g, permission)
		if err != nil {
			return err
		}
		if !deny {
			defer noteKeptDenials(s, h, name, *g)
		}
		return changedACLs(s, "removed", h, name, deleted)
	})
	grantFlags(cmd, g)
	cmd.Flags().BoolVar(&all, "all", false, "remove all permissions of the "+h.word)
	cmd.Flags().BoolVar(&deny, "deny", false, "remove the rules that deny, instead of those that allow")
	return cmd
}

func revokeAll(s *command.Session, h holder, name string) error {
	principal, err := auth.ParsePrincipal(h.principal(name))
	if err != nil {
		return err
	}
	r, err := s.Admin.Access.PlanRevocation(s.Ctx, principal)
	if err != nil {
		return err
	}
	if err := s.Admin.Access.Revoke(s.Ctx, r); err != nil {
		return withRestoreCommands(err, r)
	}
	defer noteKeptDenials(s, h, name, admin.Grant{})
	restore := apply.RestoreCommands(r)
	result := map[string]any{h.word: name, "acls": len(r.ACLs),
		"roles": append([]string{}, r.Roles...), "restore": append([]string{}, restore...)}
	return s.Print(result, func(w *strings.Builder) error {
		fmt.Fprintf(w, "removed %s for %s\n", command.Cell(r.Summary("rule")), command.Cell(h.describe(name)))
		writeRestoreCommands(w, restore)
		return nil
	})
}

func writeRestoreCommands(w *strings.Builder, commands []string) {
	if len(commands) > 0 {
		fmt.Fprintln(w, "to restore the permissions:")
	}
	for _, line := range commands {
		fmt.Fprintf(w, "  %s\n", command.Cell(line))
	}
}

// withRestoreCommands completes the error of a revocation, because a second attempt cannot name what the first has removed.
func withRestoreCommands(err error, r admin.Revocation) error {
	if r.IsEmpty() || errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return err
	}
	var text strings.Builder
	writeRestoreCommands(&text, apply.RestoreCommands(r))
	return fmt.Errorf("%w\nrun the command again to finish, or, %s", err, strings.TrimSpace(text.String()))
}

// noteKeptDenials names the denials of the rights in a grant, or of any right if the grant is empty.
func noteKeptDenials(s *command.Session, h holder, name string, g admin.Grant) {
	acls, _ := s.Admin.Access.ACLs(s.Ctx, auth.AnyResource) // the caller may have revoked its own permission for this
	principal := h.principal(name)
	named := g.ACLs(principal, auth.Deny)
	kept := slices.DeleteFunc(acls, func(a auth.ACL) bool {
		return a.Principal != principal || a.Permission != auth.Deny || !isEmpty(&g) && !slices.Contains(named, a)
	})
	if len(kept) > 0 {
		s.Notice("kept %s that %s; to remove %s:\n  %s", command.Plural(len(kept), "rule"), diagnose.Verb(len(kept), "denies", "deny"),
			diagnose.Verb(len(kept), "it", "them"), diagnose.CommandFor(h.word+" revoke", name, append(flagsOf(g), "--deny")...))
	}
}

// flagsOf returns the flags of "revoke" that stand for a grant.
func flagsOf(g admin.Grant) (flags []string) {
	if isEmpty(&g) {
		return []string{"--all"}
	}
	for i, names := range [][]string{g.Produce, g.Consume, g.Groups} {
		for _, name := range names {
			flags = append(flags, []string{"--produce", "--consume", "--group"}[i], listItem(name))
		}
	}
	for _, r := range g.Others {
		flags = append(flags, "--right", r.String())
	}
	if g.Admin {
		flags = append(flags, "--admin")
	}
	return flags
}
