package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

func roleCommand() *cobra.Command {
	c := &connection{}
	role := commandFamily(&cobra.Command{
		Use:   "role",
		Short: "Manage roles, which give several users the same permissions",
		Example: `  gregor role create billing
  gregor role allow billing --consume 'orders*' --group billing
  gregor role add billing alice bob`,
	}, roleCreate(c), roleAllow(c), roleRevoke(c), roleAdd(c), roleRemove(c), roleShow(c), roleList(c), roleDelete(c))
	c.flags(role, role.PersistentFlags())
	return role
}

// changedRole prints the result of a command that changes a role.
func (s *session) changedRole(role, text string, args ...any) error {
	return s.print(map[string]string{"role": role}, func(w *strings.Builder) error {
		_, err := fmt.Fprintf(w, text+"\n", args...)
		return err
	})
}

func roleCreate(c *connection) *cobra.Command {
	return c.command(&cobra.Command{
		Use:     "create ROLE",
		Short:   "Create a role that has no permissions or members yet",
		Long:    `JSON fields: role.`,
		Example: `  gregor role create billing`,
		Args:    exactly(1, "role name"),
	}, func(s *session, args []string) error {
		if err := s.admin.CreateRole(s.ctx, args[0]); err != nil {
			return err
		}
		return s.changedRole(args[0], "created role %s", cell(args[0]))
	})
}

func roleAllow(c *connection) *cobra.Command {
	return grant(c, c.roles(), auth.Allow, &cobra.Command{
		Use:     "allow ROLE",
		Short:   "Allow the members of a role to produce, consume or administer",
		Long:    grantHelp,
		Example: `  gregor role allow billing --consume 'orders*' --group billing`,
	})
}

func roleRevoke(c *connection) *cobra.Command {
	return revoke(c, c.roles(), &cobra.Command{
		Use:   "revoke ROLE",
		Short: "Remove permissions granted with \"allow\"",
		Long:  grantHelp,
		Example: `  gregor role revoke billing --consume 'orders*'
  gregor role revoke billing --all`,
	})
}

func roleAdd(c *connection) *cobra.Command {
	return roleMembers(c, true, &cobra.Command{Use: "add ROLE USER…", Short: "Add users to a role",
		Example: `  gregor role add billing alice bob`})
}

func roleRemove(c *connection) *cobra.Command {
	return roleMembers(c, false, &cobra.Command{Use: "remove ROLE USER…", Short: "Remove users from a role",
		Example: `  gregor role remove billing bob`})
}

func roleMembers(c *connection, add bool, use *cobra.Command) *cobra.Command {
	use.Long, use.Args = `JSON fields: role.`, atLeast(2, "role or user name")
	use.ValidArgsFunction = func(cmd *cobra.Command, args []string, text string) ([]string, cobra.ShellCompDirective) {
		if len(args) == 0 {
			return c.completeRoles(cmd, args, text)
		}
		return c.completeUsers(cmd, args[1:], text)
	}
	return c.command(use, func(s *session, args []string) error {
		if err := s.admin.ChangeMembers(s.ctx, args[0], args[1:], add); err != nil {
			return err
		}
		change := "removed %s from role %s"
		if add {
			change = "added %s to role %s"
		}
		return s.changedRole(args[0], change, cell(strings.Join(args[1:], ", ")), cell(args[0]))
	})
}

func roleShow(c *connection) *cobra.Command {
	return c.command(&cobra.Command{
		Use:   "show ROLE",
		Short: "Show a role's members and permissions",
		Long: `JSON fields: role, members, built_in, acls (permission, principal, host,
operation, resource, name).`,
		Example:           `  gregor role show billing`,
		Args:              exactly(1, "role name"),
		ValidArgsFunction: c.completeRoles,
	}, func(s *session, args []string) error {
		role, err := s.admin.Role(s.ctx, args[0])
		if err != nil {
			return err
		}
		acls, err := s.admin.RoleACLs(s.ctx, args[0])
		if err != nil {
			return err
		}
		return s.print(struct {
			admin.Role
			ACLs []admin.ACL `json:"acls"`
		}{role, acls}, func(w *strings.Builder) error {
			fmt.Fprintf(w, "members  %s\n\n", cell(strings.Join(role.Members, ", ")))
			return aclTable(acls).write(w)
		})
	})
}

func roleList(c *connection) *cobra.Command {
	return c.command(&cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List roles",
		Long: `There are three built-in roles: admin can do anything, reader can read everything except internal topics,
and monitor can see everything except records.

JSON fields of each item: role, members, built_in.`,
		Example: `  gregor role list`,
		Args:    noArguments,
	}, func(s *session, _ []string) error {
		roles, err := s.admin.Roles(s.ctx)
		if err != nil {
			return err
		}
		return s.printList("roles", len(roles), roles, func() *table {
			rows := newTable("ROLE", "BUILT IN", "MEMBERS")
			for _, r := range roles {
				rows.add(r.Role, r.BuiltIn, strings.Join(r.Members, ", "))
			}
			return rows
		})
	})
}

func roleDelete(c *connection) *cobra.Command {
	return c.command(&cobra.Command{
		Use:               "delete ROLE",
		Aliases:           []string{"rm"},
		Short:             "Delete a role and its permissions",
		Long:              `JSON fields: role.`,
		Example:           `  gregor role delete billing`,
		Args:              exactly(1, "role name"),
		ValidArgsFunction: c.completeRoles,
	}, func(s *session, args []string) error {
		if err := s.admin.DeleteRole(s.ctx, args[0]); err != nil {
			return err
		}
		return s.changedRole(args[0], "deleted role %s", cell(args[0]))
	})
}
