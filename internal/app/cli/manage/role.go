package manage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// Role returns the command "gregor role".
func Role() *cobra.Command {
	c := &command.Connection{}
	role := command.Family(&cobra.Command{
		Use:   "role",
		Short: "Manage roles, which give several users the same permissions",
		Example: `  gregor role create billing
  gregor role allow billing --consume 'orders*' --group billing
  gregor role add billing alice bob`,
	}, ifNotExists("role", roleCreate(c)), roleAllow(c), roleRevoke(c), roleAdd(c), ifExists("member", roleRemove(c)),
		roleShow(c), roleList(c), ifExists("role", roleDelete(c)))
	c.Flags(role, role.PersistentFlags())
	return role
}

// changedRole prints the result of a command that changes a role.
func changedRole(s *command.Session, role, text string, args ...any) error {
	return s.Print(map[string]string{"role": role}, func(w *strings.Builder) error {
		_, err := fmt.Fprintf(w, text+"\n", args...)
		return err
	})
}

func roleCreate(c *command.Connection) *cobra.Command {
	return c.Command(&cobra.Command{
		Use:     "create ROLE",
		Short:   "Create a role that has no permissions or members yet",
		Long:    `JSON fields: role.`,
		Example: `  gregor role create billing`,
		Args:    command.Exactly(1, "role name"),
	}, func(s *command.Session, args []string) error {
		if err := s.Admin.Access.CreateRole(s.Ctx, args[0]); err != nil {
			return doneIf(isTaken(err), err)
		}
		return changedRole(s, args[0], "created role %s", command.Cell(args[0]))
	})
}

func roleAllow(c *command.Connection) *cobra.Command {
	return grant(c, roleHolder(c), auth.Allow, &cobra.Command{
		Use:     "allow ROLE",
		Short:   "Allow the members of a role to produce, consume or administer",
		Long:    grantHelp,
		Example: `  gregor role allow billing --consume 'orders*' --group billing`,
	})
}

func roleRevoke(c *command.Connection) *cobra.Command {
	return revoke(c, roleHolder(c), &cobra.Command{
		Use:   "revoke ROLE",
		Short: "Remove permissions granted with \"allow\"",
		Long:  revokeHelp + grantHelp + revokeFields,
		Example: `  gregor role revoke billing --consume 'orders*'
  gregor role revoke billing --all`,
	})
}

func roleAdd(c *command.Connection) *cobra.Command {
	return roleMembers(c, true, &cobra.Command{Use: "add ROLE USER…", Short: "Add users or groups to a role",
		Example: `  gregor role add billing alice bob
  gregor role add reader Group:analysts`})
}

func roleRemove(c *command.Connection) *cobra.Command {
	return roleMembers(c, false, &cobra.Command{Use: "remove ROLE USER…", Short: "Remove users or groups from a role",
		Example: `  gregor role remove billing bob`})
}

func roleMembers(c *command.Connection, add bool, use *cobra.Command) *cobra.Command {
	use.Long = `USER may be Group:NAME, which stands for all users whose OAuth token has that group.

JSON fields: role.`
	use.Args = command.AtLeast(2, "role or user name")
	use.ValidArgsFunction = func(cmd *cobra.Command, args []string, text string) ([]string, cobra.ShellCompDirective) {
		if len(args) == 0 {
			return c.CompleteRoles(cmd, args, text)
		}
		return c.CompleteUsers(cmd, args[1:], text)
	}
	return c.Command(use, func(s *command.Session, args []string) error {
		users, err := membersToChange(s, args[0], args[1:])
		if err != nil {
			return err
		}
		if err := s.Admin.Access.ChangeMembers(s.Ctx, args[0], users, add); err != nil {
			return err
		}
		change := "removed %s from role %s"
		if add {
			change = "added %s to role %s"
		}
		return changedRole(s, args[0], change, command.Cell(strings.Join(users, ", ")), command.Cell(args[0]))
	})
}

// membersToChange returns the users, but with --if-exists only those that are members.
func membersToChange(s *command.Session, name string, users []string) ([]string, error) {
	if lenient, _ := s.Cmd.Flags().GetBool(command.IfExists); !lenient {
		return users, nil
	}
	role, err := s.Admin.Access.Role(s.Ctx, name)
	if err != nil {
		return nil, doneIf(isMissing(err), err)
	}
	users = slices.DeleteFunc(users, func(user string) bool { return !slices.Contains(role.Members, user) })
	if len(users) == 0 {
		return nil, command.AlreadyDone(fmt.Errorf("role %q has none of these members", name))
	}
	return users, nil
}

func roleShow(c *command.Connection) *cobra.Command {
	return c.Command(&cobra.Command{
		Use:   "show ROLE",
		Short: "Show a role's members and permissions",
		Long: `JSON fields: role, members, built_in, acls (permission, principal, host,
operation, resource, name).`,
		Example:           `  gregor role show billing`,
		Args:              command.Exactly(1, "role name"),
		ValidArgsFunction: c.CompleteRoles,
	}, func(s *command.Session, args []string) error {
		role, err := s.Admin.Access.Role(s.Ctx, args[0])
		if err != nil {
			return err
		}
		acls, err := s.Admin.Access.RoleACLs(s.Ctx, args[0])
		if err != nil {
			return err
		}
		return s.Print(struct {
			admin.Role
			ACLs []admin.ACL `json:"acls"`
		}{role, acls}, func(w *strings.Builder) error {
			fmt.Fprintf(w, "members  %s\n\n", command.Cell(strings.Join(role.Members, ", ")))
			return aclTable(acls).Write(w)
		})
	})
}

func roleList(c *command.Connection) *cobra.Command {
	return c.Command(&cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List roles",
		Long: `Five roles are built in. The role admin can do anything, reader can read all topics but Gregor's own in groups that
are named after the user, and monitor can see everything except records. The role gregor-standby is for the user of a standby's
link, and gregor-service for that of a separate registry or worker.

JSON fields of each item: role, members, built_in.`,
		Example: `  gregor role list`,
		Args:    command.NoArguments,
	}, func(s *command.Session, _ []string) error {
		roles, err := s.Admin.Access.Roles(s.Ctx)
		if err != nil {
			return err
		}
		return s.PrintList("roles", len(roles), roles, func() *command.Table {
			rows := command.NewTable("ROLE", "BUILT IN", "MEMBERS")
			for _, r := range roles {
				rows.Add(r.Role, r.BuiltIn, strings.Join(r.Members, ", "))
			}
			return rows
		})
	})
}

func roleDelete(c *command.Connection) *cobra.Command {
	return c.Command(&cobra.Command{
		Use:               "delete ROLE",
		Aliases:           []string{"rm"},
		Short:             "Delete a role and its permissions",
		Long:              `JSON fields: role.`,
		Example:           `  gregor role delete billing`,
		Args:              command.Exactly(1, "role name"),
		ValidArgsFunction: c.CompleteRoles,
	}, func(s *command.Session, args []string) error {
		if err := s.Admin.Access.DeleteRole(s.Ctx, args[0]); err != nil {
			return doneIf(isMissing(err), c.Explain(err))
		}
		return changedRole(s, args[0], "deleted role %s", command.Cell(args[0]))
	})
}
