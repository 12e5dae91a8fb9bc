package manage

import (
	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// ACL returns the command "gregor acl".
func ACL() *cobra.Command {
	c := &command.Connection{}
	family := command.Family(&cobra.Command{
		Use:     "acl",
		Short:   "List the rules that allow and deny access",
		Long:    `To change the rules, use "gregor user allow", "gregor role allow" or "gregor apply".`,
		Example: `  gregor acl list`,
	}, aclList(c))
	c.Flags(family, family.PersistentFlags())
	return family
}

func aclList(c *command.Connection) *cobra.Command {
	var user, role string
	cmd := c.Command(&cobra.Command{
		Use:     "list [RESOURCE]",
		Aliases: []string{"ls"},
		Short:   "List all ACLs, or those that cover a resource",
		Long: `RESOURCE is the name of a topic, group:NAME, transactional-id:NAME, user:NAME or cluster. Super users and built-in
roles need no ACLs. "gregor user why" also shows what a user gets from roles, and from rules for all users.

JSON fields of each item: permission, principal, host, operation, resource, name, pattern.`,
		Example: `  gregor acl list
  gregor acl list orders
  gregor acl list --user alice -o json`,
		Args:              command.AtMost(1),
		ValidArgsFunction: c.CompleteTopics,
	}, func(s *command.Session, args []string) error {
		filter := auth.Filter{Type: auth.AnyResource, Pattern: auth.MatchingPattern, Operation: auth.AnyOperation,
			Permission: auth.AnyPermission}
		if len(args) > 0 {
			resource, name, err := admin.ParseResource(args[0])
			if err != nil {
				return command.UsageError{Err: err}
			}
			filter.Type, filter.Name = resource, &name
		}
		if s.Cmd.Flags().Changed("user") {
			filter.Principal = new(userHolder(c).principal(user))
		} else if s.Cmd.Flags().Changed("role") {
			filter.Principal = new(roleHolder(c).principal(role))
		}
		return printACLs(s, filter)
	})
	cmd.Flags().StringVar(&user, "user", "", "only the ACLs that name this `USER`, or Group:NAME")
	cmd.Flags().StringVar(&role, "role", "", "only the ACLs that name this `ROLE`")
	cmd.MarkFlagsMutuallyExclusive("user", "role")
	_ = cmd.RegisterFlagCompletionFunc("user", c.CompleteUsers)
	_ = cmd.RegisterFlagCompletionFunc("role", c.CompleteRoles)
	return cmd
}

func printACLs(s *command.Session, filter auth.Filter) error {
	list, err := s.Admin.Access.ListACLs(s.Ctx, filter)
	if err != nil {
		return err
	}
	return s.PrintList("ACLs", len(list), list, func() *command.Table {
		var acls []admin.ACL
		for _, a := range list {
			acls = append(acls, a.ACL)
		}
		return aclTable(acls)
	})
}
