package manage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

const grantHelp = `A TOPIC or GROUP may end in * to include all names with that prefix. The rules are
ordinary ACLs, so kafka-acls lists them too.

JSON fields: user or role, acls (the number of rules).`

// userGrantHelp is grantHelp for the commands that also take a group or a role.
const userGrantHelp = `USER may be Group:NAME, which stands for all users whose OAuth token has that group,
or Role:NAME, which stands for a role.

` + grantHelp

func grantFlags(cmd *cobra.Command, g *admin.Grant) {
	f := cmd.Flags()
	f.StringSliceVar(&g.Produce, "produce", nil, "write to `TOPIC`; can be repeated")
	f.StringSliceVar(&g.Consume, "consume", nil, "read from `TOPIC`; can be repeated")
	f.StringSliceVar(&g.Groups, "group", nil, "be a member of the consumer group `GROUP`; can be repeated")
	f.Var((*rightsFlag)(&g.Others), "right", "do `OPERATION=RESOURCE`, such as describe=orders or\nalter=cluster; can be repeated")
	f.BoolVar(&g.Admin, "admin", false, "do everything")
}

// rightsFlag is the value of the repeatable --right flag.
type rightsFlag []admin.Right

func (*rightsFlag) String() string { return "" }
func (*rightsFlag) Type() string   { return "right" }

func (f *rightsFlag) Set(text string) error {
	r, err := admin.ParseRight(text)
	*f = append(*f, r)
	return err
}

func isEmpty(g *admin.Grant) bool {
	return len(g.Produce)+len(g.Consume)+len(g.Groups)+len(g.Others) == 0 && !g.Admin
}

// holder is a kind of principal that can hold permissions: users or roles.
type holder struct {
	kind     string // the principal type in ACLs
	word     string // user or role
	complete func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective)
}

func userHolder(c *command.Connection) holder {
	return holder{auth.Anonymous.Type, "user", c.CompleteUsers}
}
func roleHolder(c *command.Connection) holder {
	return holder{auth.RoleType, "role", c.CompleteRoles}
}

// resolve returns the holder and the name that an argument stands for. In the place of a user, Role:NAME is a role.
func (h holder) resolve(argument string) (holder, string) {
	if role, isRole := strings.CutPrefix(argument, auth.RoleType+":"); isRole && h.kind != auth.RoleType {
		return holder{kind: auth.RoleType, word: "role"}, role
	}
	return h, argument
}

func (h holder) principal(name string) string {
	if h.kind == auth.Anonymous.Type {
		return admin.ParseMember(name).String()
	}
	return auth.Principal{Type: h.kind, Name: name}.String()
}

// describe returns words such as "user ann" or "group analysts".
func (h holder) describe(name string) string {
	if group, isGroup := strings.CutPrefix(h.principal(name), auth.GroupType+":"); isGroup {
		return "group " + group
	}
	return h.word + " " + name
}

// changedACLs prints the result of a command that changes ACLs.
func changedACLs(s *command.Session, change string, h holder, name string, n int) error {
	return s.Print(map[string]any{h.word: name, "acls": n}, func(w *strings.Builder) error {
		_, err := fmt.Fprintf(w, "%s %s for %s\n", change, command.Plural(n, "rule"), command.Cell(h.describe(name)))
		return err
	})
}

func grant(c *command.Connection, h holder, permission auth.Permission, use *cobra.Command) *cobra.Command {
	g := &admin.Grant{}
	use.Args, use.ValidArgsFunction = command.Exactly(1, h.word+" name"), h.complete
	cmd := c.Command(use, func(s *command.Session, args []string) error {
		if isEmpty(g) {
			return command.WrongUsage("nothing to change: use --produce, --consume, --group, --right or --admin")
		}
		h, name := h.resolve(args[0])
		n, err := s.Admin.Access.GrantACLs(s.Ctx, h.principal(name), *g, permission)
		if err != nil {
			return err
		}
		noteTypeInName(s, h.principal(name))
		if permission == auth.Deny {
			noteClusterRights(s, *g)
		}
		return changedACLs(s, "set", h, name, n)
	})
	grantFlags(cmd, g)
	return cmd
}

func userAllow(c *command.Connection) *cobra.Command {
	return grant(c, userHolder(c), auth.Allow, &cobra.Command{
		Use:   "allow USER",
		Short: "Allow a user to produce, consume or administer",
		Long:  userGrantHelp,
		Example: `  gregor user allow alice --produce orders
  gregor user allow alice --consume 'orders*' --group billing
  gregor user allow Group:analysts --consume orders
  gregor user allow carol --admin`,
	})
}

func userDeny(c *command.Connection) *cobra.Command {
	return grant(c, userHolder(c), auth.Deny, &cobra.Command{
		Use:   "deny USER",
		Short: "Deny a user access, even if another rule allows it",
		Long:  userGrantHelp,
		Example: `  gregor user deny alice --consume orders-secret
  gregor user deny Group:contractors --consume payroll
  gregor user deny '*' --produce audit`,
	})
}

func userWhy(c *command.Connection) *cobra.Command {
	var groups []string
	cmd := c.Command(&cobra.Command{
		Use:   "why USER OPERATION RESOURCE",
		Short: "Show whether a user may perform an operation, and which rules apply",
		Long: `OPERATION is a Kafka operation, such as read, write, create, delete, describe or
alter. RESOURCE is the name of a topic, group:NAME, transactional-id:NAME,
user:NAME or cluster. Write topic:cluster for a topic named "cluster".

The answer ignores host-specific rules and includes the rules for the user's
roles. Super users may do anything, but this command cannot tell who they are:
only the broker configuration lists them. For them, the answer can be wrong.

The cluster sees a user's groups only in that user's token, so give them with
--member-of. USER may also be Group:NAME.

JSON fields: allowed, acls (permission, principal, host, operation, resource,
name), other_groups (those that you left out, and that have rules here), note.`,
		Example: `  gregor user why alice write orders
  gregor user why alice read group:billing
  gregor user why alice read payroll --member-of contractors`,
		Args:              command.Exactly(3, "user name, operation or resource"),
		ValidArgsFunction: c.CompleteUsers,
	}, func(s *command.Session, args []string) error {
		operation, err := admin.ParseOperation(args[1])
		if err != nil {
			return err
		}
		resource, name, err := admin.ParseResource(args[2])
		if err != nil {
			return err
		}
		client, err := admin.Subject(args[0], groups)
		if err != nil {
			return command.UsageError{Err: err}
		}
		d, err := s.Admin.Access.Decide(s.Ctx, client, operation, resource, name)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(groups, func(group string) bool { return strings.Contains(group, ",") }); i >= 0 {
			s.Notice("%q counts as one group: repeat --member-of for several", groups[i])
		}
		if len(d.OtherGroups) > 0 && client.Groups == "" {
			s.Notice("the answer leaves out the rules for groups (%s): give the user's groups with --member-of",
				command.Cell(diagnose.Names(d.OtherGroups)))
		}
		return s.Print(d, func(w *strings.Builder) error {
			verdict := "denied"
			if d.Allowed {
				verdict = "allowed"
			}
			if d.Note != "" {
				verdict += ": " + d.Note
			}
			if len(d.ACLs) == 0 {
				_, err := fmt.Fprintf(w, "%s; no rule applies to this user and resource\n", verdict)
				return err
			}
			fmt.Fprintf(w, "%s; these rules apply to this user and resource:\n", verdict)
			return aclTable(d.ACLs).Write(w)
		})
	})
	cmd.Flags().StringArrayVar(&groups, "member-of", nil, "answer for a user whose token has the group `NAME`; can be repeated")
	return cmd
}

func aclTable(acls []admin.ACL) *command.Table {
	rows := command.NewTable("PERMISSION", "OPERATION", "RESOURCE", "NAME", "USER", "HOST")
	for _, a := range acls {
		user, _ := admin.MemberName(a.Principal)
		if role, ok := strings.CutPrefix(a.Principal, auth.RoleType+":"); ok {
			user = "role " + role
		}
		rows.Add(a.Permission, a.Operation, a.Resource, a.Name, user, a.Host)
	}
	return rows
}
