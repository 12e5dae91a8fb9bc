package command

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/awskeys"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// contexts holds the contents of the saved connections file.
type contexts struct {
	Current  string                    `json:"current"`
	Contexts map[string]kit.Connection `json:"contexts"`
}

// ContextsFile returns the path of the file with the saved connections.
func (e Environment) ContextsFile() (string, error) {
	dir, err := e.configDir()
	return filepath.Join(dir, "gregor", "contexts.json"), err
}

// loadContexts reads the saved connections. If there is no file or no home directory, the result is empty.
func (e Environment) loadContexts() (contexts, error) {
	saved := contexts{Contexts: map[string]kit.Connection{}}
	name, err := e.ContextsFile()
	if err != nil {
		return saved, nil
	}
	text, err := os.ReadFile(name)
	if errors.Is(err, os.ErrNotExist) {
		return saved, nil
	}
	if err == nil {
		err = textfile.UnmarshalJSON(text, &saved)
	}
	if err != nil {
		return saved, fmt.Errorf("read saved connections from %s: %w", name, err)
	}
	if saved.Contexts == nil { // the file says null
		saved.Contexts = map[string]kit.Connection{}
	}
	return saved, nil
}

// save writes all connections to contexts.json. The file may contain passwords, so only its owner can read it.
func (c contexts) save(env Environment) error {
	name, err := env.ContextsFile()
	if err != nil {
		return fmt.Errorf("save connections: %w", err)
	}
	text, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return err
	}
	next, err := os.CreateTemp(filepath.Dir(name), "contexts-*") // with mode 0600
	if err != nil {
		return err
	}
	_, err = next.Write(append(text, '\n'))
	if closed := next.Close(); err == nil {
		err = closed
	}
	if err == nil {
		err = os.Rename(next.Name(), name)
	}
	if err != nil {
		_ = os.Remove(next.Name())
	}
	return err
}

func (c contexts) names() []string { return slices.Sorted(maps.Keys(c.Contexts)) }

func (c contexts) find(name string) (kit.Connection, error) {
	found, ok := c.Contexts[name]
	if ok {
		return found, nil
	}
	if near := config.Nearest(name, c.names()); near != "" {
		return found, WrongUsage("context %q does not exist: did you mean %q?", name, near)
	}
	return found, WrongUsage("context %q does not exist; see \"gregor context list\"", name)
}

func (e Environment) savedContext(name string) (kit.Connection, error) {
	saved, err := e.loadContexts()
	if err != nil {
		return kit.Connection{}, err
	}
	return saved.find(name)
}

// currentContext returns the saved connection that $GREGOR_CONTEXT names, or else the current one. The result is empty
// if neither is set.
func (e Environment) currentContext() (kit.Connection, error) {
	saved, err := e.loadContexts()
	if err != nil {
		return kit.Connection{}, err
	}
	if name := e.Get("GREGOR_CONTEXT"); name != "" {
		return saved.find(name)
	}
	if saved.Current == "" {
		return kit.Connection{}, nil
	}
	return saved.find(saved.Current)
}

func completeContexts(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	saved, _ := EnvironmentOf(cmd).loadContexts()
	return saved.names(), cobra.ShellCompDirectiveNoFileComp
}

// Context returns the command "gregor context".
func Context() *cobra.Command {
	return Family(&cobra.Command{
		Use:   "context",
		Short: "Save connections to clusters and switch between them",
		Long: `A context is a saved connection: addresses, TLS and SASL settings. Client commands use the current one unless you give -b, --context or --command-config, or set $GREGOR_BOOTSTRAP. To use a different context in one shell, set $GREGOR_CONTEXT.

Contexts are saved in gregor/contexts.json in your configuration directory. Only you can read this file.`,
		Example: `  gregor context create staging -b kafka.example.org:9093 --tls
  gregor context list
  gregor context use staging`,
	}, contextCreate(), contextList(), contextUse(),
		Repeatable(contextDelete(), IfExists, "succeed if the context does not exist"))
}

// contextFlags are the flags of "context create".
type contextFlags struct {
	bootstrap, properties, tokenFile string
	tls, skipVerify, passwordStdin   bool
	replace                          bool
	certificates                     kit.TLS
	login                            kit.SASL
}

func contextCreate() *cobra.Command {
	o := &contextFlags{}
	c := &cobra.Command{
		Use:   "create NAME",
		Short: "Save a connection and make it the current one",
		Long: `With --password-file or --password-env, commands read the password each time they connect. With
--password-stdin, the password is saved in the context. With --token-file, they read the token each time they log in.

--ca, --cert and --insecure-skip-verify imply --tls. --command-config imports a Java client's properties file.`,
		Example: `  gregor context create local -b 127.0.0.1:9092
  gregor context create prod -b a.example.org:9093,b.example.org:9093 \
    --tls --user ann --mechanism SCRAM-SHA-512 --password-file ~/.kafka-pw
  gregor context create mutual -b kafka:9093 --ca ca.pem \
    --cert ann.pem --key ann.key
  gregor context create pod -b gregor:9092 --ca ca.pem --token-file token
  gregor context create java --command-config client.properties`,
		Args: Exactly(1, "name for the context"),
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd, args[0]) },
	}
	f := c.Flags()
	f.StringVarP(&o.bootstrap, "bootstrap", "b", "", "`HOST:PORT` of brokers, separated by commas")
	f.BoolVar(&o.tls, "tls", false, "connect with TLS")
	f.StringVar(&o.certificates.CA, "ca", "", "trust the certificates in this PEM or JKS `FILE`")
	f.StringVar(&o.certificates.Cert, "cert", "", "present the client certificate in this PEM `FILE`")
	f.StringVar(&o.certificates.Key, "key", "", "private key of the client certificate, a PEM `FILE`")
	f.BoolVar(&o.skipVerify, "insecure-skip-verify", false, "accept any certificate; for tests only")
	f.StringVarP(&o.login.User, "user", "u", "", "log in with SASL as this `USER`")
	f.StringVar(&o.login.Mechanism, "mechanism", "SCRAM-SHA-256", "SASL `MECHANISM`: PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512")
	f.StringVar(&o.login.PasswordFile, "password-file", "", "read the password from this `FILE`")
	f.StringVar(&o.login.PasswordEnv, "password-env", "", "read the password from this environment `VARIABLE`")
	f.BoolVar(&o.passwordStdin, "password-stdin", false, "read the password from standard input and save it")
	f.StringVar(&o.tokenFile, "token-file", "", "log in with the OAuth token that is in `FILE`")
	f.StringVar(&o.properties, "command-config", "", "import a Java client's properties `FILE`")
	f.BoolVar(&o.replace, "replace", false, "replace an existing context with the same name")
	CompleteValues(c, "mechanism", kit.Mechanisms...)
	return c
}

func (o *contextFlags) run(cmd *cobra.Command, name string) error {
	saved, err := EnvironmentOf(cmd).loadContexts()
	if err != nil {
		return err
	}
	if _, exists := saved.Contexts[name]; exists && !o.replace {
		return fmt.Errorf("context %q already exists; replace it with --replace", name)
	}
	conn, err := o.connection(cmd)
	if err != nil {
		return err
	}
	saved.Contexts[name], saved.Current = conn, name
	if err := saved.save(EnvironmentOf(cmd)); err != nil {
		return err
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "created context %s for %s; it is the current one\n", name, strings.Join(conn.Bootstrap, ","))
	return err
}

func (o *contextFlags) connection(cmd *cobra.Command) (kit.Connection, error) {
	var conn kit.Connection
	if o.properties != "" {
		var err error
		if conn, err = fromProperties(o.properties, conn); err != nil {
			return conn, err
		}
		if t := conn.TLS; t != nil {
			// As in Java clients, relative file names are relative to the working directory.
			for _, file := range []*string{&t.CA, &t.Cert, &t.Key} {
				absolute(file)
			}
		}
	}
	if o.bootstrap != "" {
		conn.Bootstrap = kit.SplitAddresses(o.bootstrap)
	}
	if len(conn.Bootstrap) == 0 {
		return conn, WrongUsage("missing address: give -b HOST:PORT")
	}
	if o.tls || o.skipVerify || o.certificates != (kit.TLS{}) {
		o.certificates.SkipVerify = o.skipVerify
		for _, file := range []*string{&o.certificates.CA, &o.certificates.Cert, &o.certificates.Key} {
			absolute(file)
		}
		if t := conn.TLS; t != nil { // from the properties file
			o.certificates.CA, o.certificates.Cert, o.certificates.Key = cmp.Or(o.certificates.CA, t.CA), cmp.Or(o.certificates.Cert, t.Cert), cmp.Or(o.certificates.Key, t.Key)
			o.certificates.SkipVerify, o.certificates.SkipHostname = o.skipVerify || t.SkipVerify, o.certificates.SkipHostname || t.SkipHostname
			o.certificates.CAPassword, o.certificates.StorePassword, o.certificates.KeyPassword = t.CAPassword, t.StorePassword, t.KeyPassword
		}
		conn.TLS = &o.certificates
	}
	if o.login.User != "" {
		if err := o.password(cmd); err != nil {
			return conn, err
		}
		conn.SASL = &o.login
	} else if cmd.Flags().Changed("mechanism") || o.passwordStdin || o.login.PasswordFile != "" || o.login.PasswordEnv != "" {
		return conn, WrongUsage("missing user name: give --user USER")
	}
	if o.tokenFile != "" {
		if o.login.User != "" {
			return conn, WrongUsage("a token names its own user: give either --user or --token-file")
		}
		absolute(&o.tokenFile)
		conn.SASL = &kit.SASL{Mechanism: kit.BearerMechanism, OAuth: &kit.OAuth{File: o.tokenFile}}
	}
	conn.UseAWSKeys(new(awskeys.Logins))
	check := conn
	if o.login.PasswordEnv != "" { // the variable may not be set yet
		check.SASL = &kit.SASL{Mechanism: o.login.Mechanism, User: o.login.User}
	}
	if _, err := check.Options(); err != nil {
		return conn, UsageError{Err: err}
	}
	return conn, nil
}

// absolute converts a file name to an absolute path. It leaves PEM text unchanged.
func absolute(file *string) {
	if *file == "" || strings.HasPrefix(strings.TrimSpace(*file), "-----BEGIN") {
		return
	}
	if full, err := filepath.Abs(*file); err == nil {
		*file = full
	}
}

func (o *contextFlags) password(cmd *cobra.Command) error {
	given := 0
	for _, flag := range []string{"password-file", "password-env", "password-stdin"} {
		if cmd.Flags().Changed(flag) {
			given++
		}
	}
	if given != 1 {
		return WrongUsage("give the password with one of --password-file, --password-env or --password-stdin")
	}
	absolute(&o.login.PasswordFile)
	if o.passwordStdin {
		data, err := textfile.ReadAll(cmd.InOrStdin())
		if err == nil {
			o.login.Password, err = NewPassword(data)
		}
		if err != nil {
			return fmt.Errorf("read the password: %w", err)
		}
	}
	return nil
}

// listedContext is a context as "context list" shows it, without the password.
type listedContext struct {
	Context   string   `json:"context"`
	Current   bool     `json:"current"`
	Bootstrap []string `json:"bootstrap"`
	TLS       bool     `json:"tls"`
	User      string   `json:"user"`
	Mechanism string   `json:"mechanism"`
}

func contextList() *cobra.Command {
	o := &Connection{}
	c := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List saved connections",
		Long:    `JSON fields of each item: context, current, bootstrap, tls, user, mechanism.`,
		Example: `  gregor context list`,
		Args:    NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			saved, err := EnvironmentOf(cmd).loadContexts()
			if err == nil {
				err = o.CheckOutput()
			}
			if err != nil {
				return err
			}
			list, current := []listedContext{}, cmp.Or(EnvironmentOf(cmd).Get("GREGOR_CONTEXT"), saved.Current)
			for _, name := range saved.names() {
				c := saved.Contexts[name]
				one := listedContext{Context: name, Current: name == current, Bootstrap: c.Bootstrap, TLS: c.TLS != nil}
				if c.SASL != nil {
					one.User, one.Mechanism = c.SASL.User, c.SASL.Mechanism
				}
				list = append(list, one)
			}
			return PrintResult(cmd, o.Output, list, func(w *strings.Builder) error {
				t := NewTable("CONTEXT", "CURRENT", "BOOTSTRAP", "TLS", "USER")
				for _, c := range list {
					t.Add(c.Context, c.Current, strings.Join(c.Bootstrap, ","), c.TLS, c.User)
				}
				return t.Write(w)
			})
		},
	}
	o.OutputFlag(c)
	return c
}

func contextUse() *cobra.Command {
	return &cobra.Command{
		Use:               "use NAME",
		Short:             "Make a saved connection the current one",
		Example:           `  gregor context use staging`,
		Args:              Exactly(1, "context name"),
		ValidArgsFunction: completeContexts,
		RunE: func(cmd *cobra.Command, args []string) error {
			saved, err := EnvironmentOf(cmd).loadContexts()
			if err != nil {
				return err
			}
			found, err := saved.find(args[0])
			if err != nil {
				return err
			}
			saved.Current = args[0]
			if err := saved.save(EnvironmentOf(cmd)); err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "using context %s (%s)\n", args[0], strings.Join(found.Bootstrap, ","))
			if name := EnvironmentOf(cmd).Get("GREGOR_CONTEXT"); err == nil && name != "" && name != args[0] {
				_, err = fmt.Fprintf(cmd.ErrOrStderr(), "in this shell, $GREGOR_CONTEXT still selects %s\n", name)
			}
			return err
		},
	}
}

func contextDelete() *cobra.Command {
	return &cobra.Command{
		Use:               "delete NAME",
		Aliases:           []string{"rm"},
		Short:             "Delete a saved connection",
		Example:           `  gregor context delete staging`,
		Args:              Exactly(1, "context name"),
		ValidArgsFunction: completeContexts,
		RunE: func(cmd *cobra.Command, args []string) error {
			saved, err := EnvironmentOf(cmd).loadContexts()
			if err != nil {
				return err
			}
			if _, err := saved.find(args[0]); err != nil {
				return UsageError{Err: AlreadyDone(err)}
			}
			delete(saved.Contexts, args[0])
			if saved.Current == args[0] {
				saved.Current = ""
			}
			if err := saved.save(EnvironmentOf(cmd)); err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "deleted context %s\n", args[0])
			return err
		},
	}
}
