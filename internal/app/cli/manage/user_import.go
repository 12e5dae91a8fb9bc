package manage

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

type importedUser struct {
	User   string `json:"user"`
	Action string `json:"action"`
	Error  string `json:"error,omitempty"`
}

func userImport(c *command.Connection) *cobra.Command {
	var replace, dryRun bool
	cmd := c.Command(&cobra.Command{
		Use:   "import FILE",
		Short: "Create the PLAIN users of a Kafka broker, with their passwords",
		Long: `FILE is a JAAS file, or a server.properties with sasl.jaas.config. Each option user_NAME of a PlainLoginModule
becomes a user who can log in with PLAIN and SCRAM. Existing users keep their passwords, unless you add --replace.
The user admin is never imported, because it has all rights in a secure cluster.

JSON fields of each item: user, action (create, replace, keep or skip), error.`,
		Example: `  gregor user import kafka_server_jaas.conf --dry-run
  gregor user import kafka_server_jaas.conf`,
		Args: command.Exactly(1, "file"),
	}, func(s *command.Session, args []string) error {
		passwords, err := textfile.Read(args[0], plainUsers)
		if err != nil {
			return err
		}
		plan, err := planImport(s, passwords, replace)
		if err != nil {
			return err
		}
		defer s.Notice("clients that use PLAIN without TLS need nodes that start with %s=true", config.UnencryptedPlain)
		if dryRun {
			defer s.Notice("dry run: nothing was changed")
		} else {
			err = importUsers(s, plan, passwords)
		}
		return errors.Join(err, s.PrintList("users", len(plan), plan, func() *command.Table {
			rows := command.NewTable("USER", "ACTION", "NOTE")
			notes := map[string]string{"keep": "it exists; --replace sets the file's password", "skip": "the name is reserved or invalid"}
			for _, u := range plan {
				rows.Add(u.User, u.Action, cmp.Or(u.Error, notes[u.Action]))
			}
			return rows
		}))
	})
	cmd.Flags().BoolVar(&replace, "replace", false, "change the passwords of the users who exist")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what would happen")
	return cmd
}

func planImport(s *command.Session, passwords map[string]string, replace bool) (plan []importedUser, _ error) {
	users, err := s.Admin.Access.Users(s.Ctx)
	exists := map[string]bool{}
	for _, u := range users {
		exists[u.User] = true
	}
	for _, name := range slices.Sorted(maps.Keys(passwords)) {
		action := "create"
		switch {
		case name == auth.AdminUser || name == auth.Anonymous.Name:
			action = "skip"
		case exists[name] && replace:
			action = "replace"
		case exists[name]:
			action = "keep"
		case admin.CheckUserName(name) != nil:
			action = "skip"
		}
		plan = append(plan, importedUser{User: name, Action: action})
	}
	return plan, err
}

// importUsers stops at the first failure, and notes it in the plan.
func importUsers(s *command.Session, plan []importedUser, passwords map[string]string) (err error) {
	bar := command.NewBar(s.Cmd.ErrOrStderr())
	defer bar.End()
	for i, u := range plan {
		if u.Action != "create" && u.Action != "replace" {
			continue
		}
		if err == nil {
			if i%100 == 99 {
				bar.Say(fmt.Sprintf("user %d of %d", i+1, len(plan)))
			}
			err = s.Admin.Access.CreateUser(s.Ctx, u.User, passwords[u.User], u.Action == "replace")
		}
		if err != nil {
			plan[i].Error = "not imported"
		}
	}
	return err
}

// serverModules returns the login modules of a broker's JAAS file or properties.
func serverModules(data []byte) (all []config.LoginModule, _ error) {
	sections, failure := config.DecodeJAASFile(data)
	if failure == nil {
		maps.DeleteFunc(sections, func(name string, _ []config.LoginModule) bool { return !strings.HasSuffix(name, "KafkaServer") })
		return slices.Concat(slices.Collect(maps.Values(sections))...), nil
	}
	properties, _ := config.ParseProperties(data) // its error could quote a password
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		if !strings.HasSuffix(key, "sasl.jaas.config") {
			continue
		}
		modules, err := config.ParseJAAS(properties[key])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		all, failure = append(all, modules...), nil
	}
	return all, failure
}

// plainUsers returns the passwords in a file, by user.
func plainUsers(data []byte) (map[string]string, error) {
	modules, err := serverModules(data)
	if err != nil {
		return nil, err
	}
	passwords := map[string]string{}
	for _, m := range modules {
		for _, option := range slices.Sorted(maps.Keys(m.Options)) {
			name, isUser := strings.CutPrefix(option, "user_")
			switch password := m.Options[option]; {
			case !isUser || !m.Is("PlainLoginModule"):
			case name == "" || password == "":
				return nil, fmt.Errorf("the option %q lacks a name or a password", option)
			case strings.Contains(password, "${"):
				return nil, fmt.Errorf(`the password of %q has a placeholder: write its value, or use "gregor user create --password-file"`, name)
			case cmp.Or(passwords[name], password) != password:
				return nil, fmt.Errorf("user %q has two passwords, but can have only one for all listeners", name)
			default:
				passwords[name] = password
			}
		}
	}
	if len(passwords) == 0 {
		return nil, errors.New(`there is no PlainLoginModule with options such as user_alice="…" for KafkaServer`)
	}
	return passwords, nil
}
