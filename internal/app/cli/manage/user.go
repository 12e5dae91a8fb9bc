package manage

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/apply"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// User returns the command "gregor user".
func User() *cobra.Command {
	c := &command.Connection{}
	user := command.Family(&cobra.Command{
		Use:   "user",
		Short: "Manage users, their passwords and their permissions",
		Example: `  gregor user create alice
  gregor user allow alice --consume orders --group billing
  gregor user why alice read orders`,
	}, userCreate(c), userList(c), userDelete(c), userAllow(c), userDeny(c), userRevoke(c), userWhy(c), userNeeds(c), userLimit(c),
		userWhoAmI(c), userImport(c))
	c.Flags(user, user.PersistentFlags())
	return user
}

// plainName matches user names that have no special meaning in a path or in any of the generated settings files.
var plainName = regexp.MustCompile(`^[\w@-][\w.@-]*$`)

func userCreate(c *command.Connection) *cobra.Command {
	file, dir, replace := "", "", false
	cmd := c.Command(&cobra.Command{
		Use:   "create USER",
		Short: "Create a user and print the generated password",
		Long: `The cluster stores only a hash of the password, so the password cannot be shown again.

--replace also ends the user's connections and console sessions, and revokes the user's delegation tokens. The permissions stay.

If the command connects with credentials of its own and generates the password, it also writes connection settings for the
user's applications: for Java, for librdkafka and kcat, and as environment variables.

JSON fields: user, password (unless read from a file), settings (the directory, if it was written).`,
		Example: `  gregor user create alice
  gregor user create alice --password-file alice.txt
  gregor user create alice --replace`,
		Args: command.Exactly(1, "user name"),
	}, func(s *command.Session, args []string) error {
		created := struct {
			User     string `json:"user"`
			Password string `json:"password,omitempty"`
			Settings string `json:"settings,omitempty"`
		}{User: args[0]}
		if !replace { // before the settings are written, whose directory may be left from the first run
			if err := checkNoUser(s, args[0]); err != nil {
				return err
			}
		}
		password := ""
		if file == "" {
			created.Password = rand.Text()
			password = created.Password
		} else {
			var err error
			if password, err = textfile.Read(file, command.NewPassword); err != nil {
				return fmt.Errorf("read the password: %w", err)
			} else if password == "" {
				return fmt.Errorf("read the password: %s is empty", file)
			}
		}
		connection, err := c.Resolve()
		if err != nil {
			return err
		}
		if logsIn := connection.SASL != nil || host.UsesAdminCertificate(connection); logsIn && created.Password != "" {
			if created.Settings = cmp.Or(dir, args[0]); !plainName.MatchString(args[0]) {
				return command.WrongUsage("invalid user name %q: use letters, digits, '.', '_', '@' and '-', or set the password with --password-file", args[0])
			}
			connection.SASL = &kit.SASL{Mechanism: "SCRAM-SHA-512", User: args[0], Password: password}
			if connection.Bootstrap, err = s.Admin.Nodes.Addresses(s.Ctx); err != nil {
				return err
			}
			if !replace {
				if err := connection.WriteSettings(created.Settings, false); err != nil {
					return fmt.Errorf("%w; choose another one with --dir", err)
				}
			}
		}
		if err := s.Admin.Access.CreateUser(s.Ctx, args[0], password, replace); err != nil {
			if created.Settings != "" && !replace {
				err = errors.Join(err, os.RemoveAll(created.Settings))
			}
			return err
		}
		var unwritten error                    // the password is printed anyway, because it may be the caller's own
		if created.Settings != "" && replace { // keep the old settings until the cluster accepts the new password
			if err := connection.WriteSettings(created.Settings, true); err != nil {
				created.Settings = ""
				unwritten = fmt.Errorf("changed the password but could not write the settings: %w", err)
			}
		}
		held, _ := s.Admin.Access.PermissionsOfUser(s.Ctx, args[0]) // only for the hints
		err = s.Print(created, func(w *strings.Builder) error {
			fmt.Fprintf(w, "user      %s\n", command.Cell(created.User))
			if created.Password != "" {
				fmt.Fprintf(w, "password  %s\n", created.Password)
			}
			if d := created.Settings; d != "" && (created.User == host.AdminUser || !held.IsEmpty()) {
				fmt.Fprintf(w, "settings  %s\n", d)
			} else if d != "" {
				fmt.Fprintf(w, "settings  %s\n\nGrant the user permissions: "+
					"gregor user allow %s --produce TOPIC --consume TOPIC --group GROUP\n", d, command.Cell(created.User))
				fmt.Fprintf(w, "Then try the settings:      kcat -F %s -L\n", filepath.Join(d, "librdkafka.conf"))
			}
			return nil
		})
		if !replace && !held.IsEmpty() {
			s.Notice("the name %s already has %s", command.Cell(created.User), command.Cell(held.Summary("rule")))
		}
		return errors.Join(unwritten, err)
	})
	cmd.Flags().StringVar(&file, "password-file", "", "use the password in `FILE` instead of a generated one")
	cmd.Flags().StringVar(&dir, "dir", "", "write the settings to the new directory `DIR` (default: the user name)")
	cmd.Flags().BoolVar(&replace, "replace", false, "change the password if the user exists")
	return ifNotExists("user", cmd)
}

func checkNoUser(s *command.Session, name string) error {
	users, err := s.Admin.Access.Users(s.Ctx)
	if slices.ContainsFunc(users, func(u admin.User) bool { return u.User == name }) {
		return command.AlreadyDone(fmt.Errorf("user %q already exists", name))
	}
	return err
}

func userList(c *command.Connection) *cobra.Command {
	return c.Command(&cobra.Command{
		Use:     "list [TEXT]",
		Aliases: []string{"ls"},
		Short:   "List users, or those whose names contain TEXT",
		Long:    `JSON fields of each item: user, mechanisms.`,
		Example: `  gregor user list
  gregor user list -o json`,
		Args: command.AtMost(1),
	}, func(s *command.Session, args []string) error {
		users, err := s.Admin.Access.Users(s.Ctx)
		if err != nil {
			return err
		}
		if len(args) > 0 {
			users = slices.DeleteFunc(users, func(u admin.User) bool { return !strings.Contains(u.User, args[0]) })
		}
		return s.PrintList("users", len(users), users, func() *command.Table {
			rows := command.NewTable("USER", "MECHANISMS")
			for _, u := range users {
				rows.Add(u.User, strings.Join(u.Mechanisms, ","))
			}
			return rows
		})
	})
}

func userDelete(c *command.Connection) *cobra.Command {
	missingOK := false
	cmd := c.Command(&cobra.Command{
		Use:     "delete USER…",
		Aliases: []string{"rm"},
		Short:   "Delete users, with their passwords, permissions and roles",
		Long: `The command prints how to restore the permissions. Rules that deny stay.

JSON fields of each item: user, deleted, restore (the commands that bring back
the permissions), error.`,
		Example:           `  gregor user delete alice`,
		Args:              command.AtLeast(1, "user name"),
		ValidArgsFunction: c.CompleteUsers,
	}, func(s *command.Session, args []string) error {
		type outcome struct {
			User    string   `json:"user"`
			Deleted bool     `json:"deleted"`
			Restore []string `json:"restore,omitempty"`
			Error   string   `json:"error,omitempty"`
		}
		outcomes, failures := []outcome{}, []error(nil)
		for _, name := range args {
			restore, err := deleteUser(s, name)
			o := outcome{User: name, Deleted: true, Restore: restore}
			if missingOK && isMissing(err) {
				o.Deleted = false
				s.Notice("%v", err)
			} else if err = c.Explain(err); err != nil {
				o = outcome{User: name, Error: err.Error()}
				failures = append(failures, err)
			}
			outcomes = append(outcomes, o)
		}
		err := s.Print(outcomes, func(w *strings.Builder) error {
			for _, o := range outcomes {
				if o.Deleted {
					fmt.Fprintf(w, "deleted user %s\n", command.Cell(o.User))
					writeRestoreCommands(w, o.Restore)
				}
			}
			return nil
		})
		return errors.Join(append(failures, err)...)
	})
	cmd.Flags().BoolVar(&missingOK, command.IfExists, false, "succeed if a user does not exist")
	return cmd
}

// deleteUser deletes a user, and returns the commands that restore the permissions.
func deleteUser(s *command.Session, name string) (restore []string, _ error) {
	r, err := s.Admin.Access.PlanDeletion(s.Ctx, name)
	if err != nil {
		return nil, err
	}
	if err := s.Admin.Access.DeleteUser(s.Ctx, r); err != nil {
		return nil, withRestoreCommands(err, r)
	}
	return apply.RestoreCommands(r), nil
}
