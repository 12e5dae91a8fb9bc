package manage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/apply"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// Export returns the command "gregor export".
func Export() *cobra.Command {
	f := &sectionFlags{}
	cmd := &cobra.Command{
		Use:   "export",
		Short: "Print topics, permissions and other settings as YAML",
		Long: `The output is a file for "gregor apply". Its order is stable, and it names environment variables in place of
secrets. It leaves out internal topics. It only lists those of links and stream applications, so that a prune keeps
them. It has the cluster's id, so that a prune of another cluster needs --force.

If something cannot be read, the file says so, the exit status is 1, and "gregor apply --prune" refuses the file.`,
		Example: `  gregor export > cluster.yaml
  gregor export --only topics,acls -b kafka:9092`,
		Args: command.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.withCluster(cmd, func(s *command.Session, cluster *apply.Cluster) error {
				return export(s, cluster, f.only)
			})
		},
	}
	f.flags(cmd)
	return cmd
}

func export(s *command.Session, cluster *apply.Cluster, only []string) error {
	spec, notes := cluster.Export(s.Ctx, only)
	text, err := spec.YAML()
	if err := errors.Join(err, s.Ctx.Err()); err != nil {
		return err
	}
	if _, err := s.Cmd.OutOrStdout().Write(text); err != nil {
		return command.AsOutputError(err)
	}
	for _, note := range notes {
		s.Notice("%s", command.Cell(note))
	}
	var failures []error
	for _, gap := range spec.Incomplete {
		failures = append(failures, fmt.Errorf("the export is incomplete: %s", command.Cell(gap)))
	}
	return errors.Join(failures...)
}

// sectionFlags holds the flags that "export" and "apply" share.
type sectionFlags struct {
	command.RegistryFlags
	connect string
	only    []string
}

func (f *sectionFlags) flags(cmd *cobra.Command) {
	f.Flags(cmd, cmd.Flags())
	f.Flag(cmd)
	cmd.Flags().StringVar(&f.connect, "connect", "", command.ConnectHelp)
	cmd.Flags().StringSliceVar(&f.only, "only", nil, "only these `SECTIONS`: "+strings.Join(apply.Sections, ", "))
	command.CompleteValues(cmd, "only", apply.Sections...)
}

// withCluster runs a function with clients for the brokers, the registry and Connect.
func (f *sectionFlags) withCluster(cmd *cobra.Command, run func(*command.Session, *apply.Cluster) error) error {
	unknown := slices.ContainsFunc(f.only, func(name string) bool { return !slices.Contains(apply.Sections, name) })
	if unknown || cmd.Flags().Changed("only") && len(f.only) == 0 {
		return command.WrongUsage("invalid --only %q: use %s", strings.Join(f.only, ","), strings.Join(apply.Sections, ", "))
	}
	return command.Interruptible(cmd, func(ctx context.Context) error {
		client, err := f.Dial(ctx)
		if err != nil {
			return err
		}
		defer client.Close()
		workers, err := (&connectorFlags{f.Connection, f.connect}).session(ctx, cmd)
		if err != nil {
			return err
		}
		defer workers.Web.CloseIdleConnections()
		s := &command.Session{Ctx: ctx, Cmd: cmd, Flags: &f.Connection, Admin: admin.New(client, f.Timeout), Client: client}
		cluster, err := f.cluster(s, workers)
		if err != nil {
			return err
		}
		return f.Explain(run(s, cluster))
	})
}

func (f *sectionFlags) cluster(s *command.Session, workers *connectorSession) (*apply.Cluster, error) {
	c := &apply.Cluster{Admin: s.Admin, Timeout: f.Timeout, RegistryNamed: f.URL != "", ConnectNamed: f.connect != ""}
	login, err := f.Resolve()
	switch {
	case err != nil:
		return nil, err
	case login.SASL != nil:
		c.User = login.SASL.User
	case host.UsesAdminCertificate(login):
		c.User = host.AdminUser
	case login.TLS == nil:
		c.User = auth.Anonymous.Name
	}
	c.Connect = func(ctx context.Context, method, path string, body, into any) error {
		s := *workers
		s.ctx = ctx
		_, err := s.request(method, path, body, into)
		return withoutLogin(err, s.To.URL)
	}
	c.Registry, err = f.Client()
	registry, _ := f.Locate() // Client has returned the error
	schemas := func(ctx context.Context, of schema.Identity) (*schema.Schema, error) {
		return command.FindSchema(ctx, c.Registry, of)
	}
	catalog := tables.Cluster{Client: s.Client, Timeout: f.Timeout, Schemas: schemas}
	c.SQL = sql.Deployment{Cluster: catalog, Registry: registry.URL, Connect: c.Connect}
	return c, err
}

// withoutLogin removes the user and the password of a URL from an error, which may become part of an export.
func withoutLogin(err error, address string) error {
	start, end := strings.Index(address, "//")+2, strings.LastIndex(address, "@")+1
	if err == nil || end <= start {
		return err
	}
	return errors.New(strings.ReplaceAll(err.Error(), address[start:end], ""))
}
