package serve

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/internal/service/httpapi"
	"github.com/gregorhq/gregor/internal/service/registry"
)

// Registry returns the command "gregor registry".
func Registry() *cobra.Command {
	c := &command.Connection{}
	var log logOptions
	var address string
	var insecure bool
	cmd := &cobra.Command{
		Use:   "registry",
		Short: "Serve a schema registry for any Kafka cluster",
		Long: `Every Gregor node has a schema registry. This command serves one for any other Kafka cluster, until you press
Ctrl-C. It keeps the schemas in that cluster's topic _schemas. Run one instance, and no other registry for the same
cluster.

The registry has no authentication, so it listens only on this machine unless you give --insecure.`,
		Example: `  gregor registry --bootstrap kafka.example.org:9092
  gregor registry --listen 0.0.0.0:8081 --insecure`,
		Args: command.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			logger, err := log.logger(cmd.ErrOrStderr())
			if err != nil {
				return command.UsageError{Err: err}
			}
			if at, err := net.ResolveTCPAddr("tcp", address); err != nil {
				return command.WrongUsage("invalid --listen %q: use HOST:PORT", address)
			} else if !at.IP.IsLoopback() && !insecure {
				return command.WrongUsage("clients on other machines could change schemas without authentication: add --insecure if you trust everyone on the network")
			}
			return command.Interruptible(cmd, func(ctx context.Context) error {
				return serveRegistry(ctx, c, cmd, address, insecure, logger)
			})
		},
	}
	cmd.Flags().StringVar(&address, "listen", setup.RegistryAddress, "listen on `HOST:PORT`")
	cmd.Flags().BoolVar(&insecure, "insecure", false, "let other machines use the registry without authentication")
	c.Flags(cmd, cmd.Flags())
	log.flags(cmd.Flags())
	return cmd
}

func serveRegistry(ctx context.Context, c *command.Connection, cmd *cobra.Command, address string, anyHost bool,
	logger *slog.Logger) error {
	connect, err := clientFactory(ctx, c)
	if err != nil {
		return err
	}
	client, err := connect()
	if err != nil {
		return err
	}
	cluster, err := admin.New(client, c.Timeout).Nodes.Cluster(ctx)
	if client.Close(); err != nil {
		return c.Explain(err)
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return fmt.Errorf("%w; choose a different address with --listen HOST:PORT", err)
	}
	schemas := registry.New(registry.Options{Logger: logger, ClusterID: func() string { return cluster.ID },
		Client: func(options ...kgo.Opt) (*kgo.Client, error) {
			return connect(append([]kgo.Opt{kgo.ClientID("gregor-registry"), kgo.MetadataMinAge(100 * time.Millisecond)}, options...)...)
		}})
	defer schemas.Close()
	web := httpapi.NewServer(http.NewCrossOriginProtection().Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !anyHost && console.CheckHost(r, nil) != nil {
			http.Error(w, "use localhost or an IP address to reach this port", http.StatusMisdirectedRequest)
			return
		}
		schemas.Serve(w, r, r.URL.EscapedPath(), nil)
	})))
	defer context.AfterFunc(ctx, func() { _ = web.Close() })()
	fmt.Fprintf(cmd.ErrOrStderr(), "The schema registry for %s is at http://%s\nPress Ctrl-C to stop it.\n", c.Address, listener.Addr())
	if err := web.Serve(listener); ctx.Err() == nil {
		return err
	}
	return nil
}
