package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/awskeys"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// Connection holds the flags for connecting to a cluster, plus -o.
type Connection struct {
	Bootstrap, Context, CommandConfig string
	Timeout                           time.Duration
	Output                            string

	OwnKey *kit.TLS // for "gregor health": the TLS settings for the node on this machine

	cmd *cobra.Command // the one that has the flags

	Address  string // where the command connects, for messages
	named    bool   // whether the user has named the cluster, in a flag, a variable or a context
	tls      bool   // whether it connects with TLS
	bearer   bool   // whether it logs in with an OAuth token
	iam      bool   // whether it logs in with AWS keys
	kerberos bool
	implied  string // the settings file that it uses although the user has named none, or ""
	file     string // the settings file that it uses, or ""
	stale    bool   // the admin's password in that file has been refused
}

// Flags adds the flags to a command.
func (c *Connection) Flags(cmd *cobra.Command, f *pflag.FlagSet) {
	c.cmd = cmd
	f.StringVarP(&c.Bootstrap, "bootstrap", "b", "", "`HOST:PORT` of brokers, separated by commas")
	f.StringVar(&c.Context, "context", "", "use the saved connection `NAME`")
	f.StringVar(&c.CommandConfig, "command-config", "", "use a Java client's properties `FILE`")
	c.Timeout = 30 * time.Second
	f.Var((*PositiveDuration)(&c.Timeout), "timeout", "`TIME` to wait for a response")
	_ = cmd.RegisterFlagCompletionFunc("context", completeContexts)
	_ = cmd.RegisterFlagCompletionFunc("timeout", cobra.NoFileCompletions)
	_ = cmd.RegisterFlagCompletionFunc("bootstrap", cobra.NoFileCompletions)
}

// Given returns the flags with which the user has chosen the cluster, so that a suggested command reaches the same one.
func (c *Connection) Given() (flags []string) {
	for _, f := range [][2]string{{"--context", c.Context}, {"--command-config", c.CommandConfig}, {"-b", c.Bootstrap}} {
		if f[1] != "" {
			flags = append(flags, f[:]...)
		}
	}
	return flags
}

// Environment returns the environment of the running command.
func (c *Connection) Environment() Environment { return EnvironmentOf(c.cmd) }

// ClientVariable is the environment variable that commands read if --command-config is not set.
const ClientVariable = "GREGOR_CLIENT"

// Resolve determines which connection to use. It overrides a saved connection's address only if the user gives both
// --context and --bootstrap, so that a saved password is never sent to a different cluster by accident. If the user has
// given no connection settings and this machine runs a node of a secure cluster, Resolve uses the settings of that
// cluster's admin.
func (c *Connection) Resolve() (kit.Connection, error) {
	var found kit.Connection
	var err error
	env := c.Environment()
	bootstrap, file := env.Get("GREGOR_BOOTSTRAP"), c.CommandConfig
	if file == "" && c.Context == "" {
		file = env.Get(ClientVariable)
	}
	switch {
	case c.Context != "":
		found, err = env.savedContext(c.Context)
	case c.Bootstrap == "" && file == "" && bootstrap == "":
		if found, err = env.currentContext(); err == nil && len(found.Bootstrap) == 0 {
			file = host.AdminSettings(env.Variables)
			c.implied = file
		}
	}
	if err != nil {
		return found, err
	}
	if file != "" {
		if found, err = fromProperties(file, found); err != nil {
			return found, err
		}
	}
	c.file = file
	if c.stale {
		found, _ = host.WithAdminCertificate(found, file)
	}
	c.named = c.implied == "" && (c.Bootstrap != "" || bootstrap != "" || len(found.Bootstrap) > 0)
	inside := env.Inside()
	found.Routes = inside.Routes
	switch {
	case c.Bootstrap != "":
		found.Bootstrap = kit.SplitAddresses(c.Bootstrap)
	case len(found.Bootstrap) > 0:
	case bootstrap != "":
		found.Bootstrap = kit.SplitAddresses(bootstrap)
	case inside.Bootstrap != "" && found.TLS == nil && found.SASL == nil:
		found.Bootstrap = []string{inside.Bootstrap}
	default:
		found.Bootstrap = []string{env.Defaults.Bootstrap}
	}
	for _, address := range found.Bootstrap {
		if address == "" {
			return found, WrongUsage("invalid address %q: use HOST:PORT", strings.Join(found.Bootstrap, ","))
		}
	}
	if login := found.SASL; login != nil && login.PasswordEnv != "" {
		if password, isSet := env.Lookup(login.PasswordEnv); isSet {
			login.Password, login.PasswordEnv = password, ""
		}
	}
	found.TLS = cmp.Or(found.TLS, c.OwnKey)
	c.Address, c.tls = strings.Join(found.Bootstrap, ","), found.TLS != nil
	c.kerberos = found.SASL != nil && found.SASL.Kerberos != nil
	found.UseAWSKeys(new(awskeys.Logins))
	c.iam = found.SASL != nil && found.SASL.IAM != nil
	c.bearer = found.SASL != nil && found.SASL.OAuth != nil
	return found, nil
}

func fromProperties(file string, base kit.Connection) (kit.Connection, error) {
	read, err := textfile.Read(file, func(data []byte) (kit.Connection, error) { return kit.ParseClientProperties(string(data)) })
	if err != nil {
		return base, UsageError{Err: err}
	}
	if len(read.Bootstrap) == 0 {
		read.Bootstrap = base.Bootstrap
	}
	return read, nil
}

// Dial returns a client that has reached a broker. It gives up after --timeout, even if the network never responds.
func (c *Connection) Dial(ctx context.Context, options ...kgo.Opt) (*kgo.Client, error) {
	found, err := c.Resolve()
	if err != nil {
		return nil, err
	}
	base, err := found.Options()
	if err != nil {
		return nil, UsageError{Err: err}
	}
	// If no seed answers at once, they are tried in turn, so the timeout is divided among them.
	each := min(max(c.Timeout/time.Duration(len(found.Bootstrap)), 200*time.Millisecond), 10*time.Second)
	base = append(base, kit.Named(c.clientID(), SoftwareVersion())...)
	base = append(base, kgo.DialTimeout(each), kgo.RequestTimeoutOverhead(each), kgo.RetryTimeout(c.Timeout), kgo.MetadataMinAge(100*time.Millisecond))
	if found.TLS == nil { // certificates name single nodes
		base = append(base, kgo.Dialer(dialRepeatedly(each, found.Routes)))
	}
	// Ping reports wrong TLS or SASL settings. After it, a connection that closes at once means that a broker has stopped.
	base = append(base, kgo.AlwaysRetryEOF())
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	client, err := kit.NewClientContext(ctx, append(base, options...)...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.Address, err)
	}
	answered := make(chan error, 1)
	go func() { answered <- client.Ping(ctx) }()
	select {
	case err = <-answered:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		go client.Close()
		// The node rewrites its admin settings after a change of the password, but may not have got to it yet.
		if _, isLocal := host.WithAdminCertificate(found, c.file); isLocal && errors.Is(err, kerr.SaslAuthenticationFailed) {
			c.stale = true
			return c.Dial(ctx, options...)
		}
		return nil, c.unreachable(err)
	}
	return client, nil
}

// clientID tells the nodes whether the command looks for problems. A node that is far behind with the metadata answers such
// a command anyway, and lets the others wait.
func (c *Connection) clientID() string {
	if c.cmd != nil {
		switch c.cmd.CommandPath() {
		case "gregor status", "gregor health", "gregor doctor", "gregor support":
			return kit.OwnClients + c.cmd.Name()
		}
	}
	return wire.CommandClientID
}

// unreachable returns an error that explains why no broker responded and what to do about it.
func (c *Connection) unreachable(err error) error {
	var dns *net.DNSError
	reason := UnreachableError{}
	switch {
	case IsRefused(err) && strings.HasPrefix(c.Address, "127.") && !strings.Contains(c.Address, ","):
		reason.error = fmt.Errorf("cannot connect to %s: connection refused; start a broker with \"gregor start\", or choose another one with -b HOST:PORT", c.Address)
	case IsRefused(err):
		reason.error = fmt.Errorf("cannot connect to %s: connection refused; check the address and that the broker is running", c.Address)
	case certificateProblem(err) != "":
		reason.error = fmt.Errorf("cannot connect to %s: %s", c.Address, certificateProblem(err))
	case errors.As(err, &dns):
		reason.error = fmt.Errorf("cannot connect to %s: unknown host %q", c.Address, dns.Name)
	case errors.Is(err, context.Canceled):
		return ErrInterrupted
	case c.kerberos && (errors.Is(err, context.DeadlineExceeded) || isTimeout(err)):
		reason.error = fmt.Errorf("cannot connect to %s: the broker or the Kerberos KDC has not answered within %v", c.Address, c.Timeout)
	case errors.Is(err, context.DeadlineExceeded), isTimeout(err):
		reason.error = fmt.Errorf("cannot connect to %s: no answer within %v; check the address and the network", c.Address, c.Timeout)
	case isClosed(err) && c.tls:
		reason.error = fmt.Errorf("cannot connect to %s: the connection was closed; perhaps the port does not use TLS, "+
			"or rejects this client's certificate", c.Address)
	case isClosed(err), strings.Contains(err.Error(), "plaintext connection speaking to a tls endpoint"):
		reason.error = fmt.Errorf("cannot connect to %s: the connection was closed; perhaps the port needs TLS or SASL (see \"gregor context create --help\")%s", c.Address, packageHint())
	case errors.Is(err, kerr.SaslAuthenticationFailed) && c.bearer:
		sentences := strings.Split(err.Error(), "Authentication failed: ") // the last one is the broker's
		reason.error = fmt.Errorf("cannot connect to %s: the broker rejects the token: %s", c.Address, sentences[len(sentences)-1])
	case errors.Is(err, kerr.SaslAuthenticationFailed) && c.kerberos:
		reason.error = fmt.Errorf("cannot connect to %s: the broker rejects the Kerberos ticket, and its log says why", c.Address)
	case errors.Is(err, kerr.SaslAuthenticationFailed) && c.iam:
		reason.error = fmt.Errorf("cannot connect to %s: the broker rejects the AWS keys; check them and their policy: %w", c.Address, err)
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		reason.error = fmt.Errorf("cannot connect to %s: wrong user name or password", c.Address)
	case errors.Is(err, kerr.IllegalSaslState), errors.Is(err, kerr.UnsupportedSaslMechanism):
		reason.error = fmt.Errorf("cannot connect to %s: the port does not accept this SASL mechanism: %w", c.Address, admin.Explain(err, ""))
	default:
		reason.error = fmt.Errorf("cannot connect to %s: %w", c.Address, admin.Explain(err, ""))
	}
	if errors.Is(err, context.DeadlineExceeded) || isTimeout(err) || isClosed(err) {
		reason.error = fmt.Errorf("%w; a node also does not answer while it waits for other nodes: see its log, "+
			"and \"gregor cluster recover --help\" if they are lost", reason.error)
	}
	if c.implied != "" {
		reason.error = fmt.Errorf("%w (the settings came from %s; use -b HOST:PORT for another cluster)", reason.error, c.implied)
	}
	return reason
}

// UnreachableError is returned when a command cannot reach any broker.
type UnreachableError struct{ error }

func (e UnreachableError) Unwrap() error { return e.error }

// packageHint returns advice for a machine on which a package has installed a node whose files this user cannot read.
func packageHint() string {
	if _, err := os.ReadDir(setup.PackageDir); errors.Is(err, os.ErrPermission) {
		return "; for a secure node in " + setup.PackageDir + ", run the command with sudo"
	}
	return ""
}
