package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/admin"
	"github.com/gregorhq/gregor/internal/config"
	"github.com/gregorhq/gregor/internal/daemon"
)

// statusUnreachable is the exit status of "gregor status" if no broker answers.
const statusUnreachable = 3

func statusCommand() *cobra.Command {
	c := &connection{}
	cmd := c.command(&cobra.Command{
		Use:   "status",
		Short: "Show the health of a cluster on one screen",
		Long: `Exit status: 0 healthy, 1 degraded or another error, 2 usage error, 3 unreachable.

JSON fields: healthy, cluster, controller, brokers (id, host, port, rack, fenced, state, disks, leaders, replicas), topics, internal_topics, partitions, leaderless, under_replicated, moving, groups, problems, warnings.`,
		Example: `  gregor status
  gregor status -b kafka.example.org:9092 -o json
  gregor status > status.txt || mail -s kafka ops@example.org < status.txt`,
		Args: noArguments,
	}, func(s *session, _ []string) error {
		status, err := s.admin.Status(s.ctx)
		if err != nil {
			return err
		}
		if err := s.print(status, func(w *strings.Builder) error { return writeStatus(w, status) }); err != nil {
			return err
		}
		if !status.Healthy {
			return exitError{status: statusFailed}
		}
		return nil
	})
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		err := run(cmd, args)
		var unreachable unreachableError
		if errors.As(err, &unreachable) {
			return exitError{statusUnreachable, err}
		}
		return err
	}
	c.flags(cmd, cmd.Flags())
	return cmd
}

func writeStatus(w *strings.Builder, s admin.Status) error {
	state := "healthy"
	if !s.Healthy {
		state = "degraded"
	}
	fmt.Fprintf(w, "status      %s\ncluster     %s\ncontroller  %s\n", state, s.Cluster, idOrNone(s.Controller))
	internal := ""
	if s.InternalTopics > 0 {
		internal = fmt.Sprintf(" and %d internal", s.InternalTopics)
	}
	fmt.Fprintf(w, "topics      %s%s\npartitions  %s\n", countText(int64(s.Topics)), internal, countText(int64(s.Partitions)))
	if s.Moving > 0 {
		fmt.Fprintf(w, "moving      %s\n", plural(s.Moving, "partition"))
	}
	fmt.Fprintf(w, "groups      %s\n\n", countText(int64(s.Groups)))
	t := newTable("BROKER", "ADDRESS", "STATE", "LEADERS", "REPLICAS", "DISK")
	for _, b := range s.Brokers {
		t.add(strconv.Itoa(int(b.ID)), b.Address(), string(b.State), b.Leaders, b.Replicas, disksText(b.Disks))
	}
	if err := t.write(w); err != nil {
		return err
	}
	writeItems(w, "problems:", s.Problems)
	writeItems(w, "warnings:", s.Warnings)
	return nil
}

func writeItems(w *strings.Builder, title string, items []string) {
	if len(items) == 0 {
		return
	}
	fmt.Fprintf(w, "\n%s\n", title)
	for _, item := range items {
		fmt.Fprintf(w, "  %s\n", item)
	}
}

func healthCommand() *cobra.Command {
	c := &connection{}
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Check the health of one node, for example in a container",
		Long: `A node is healthy if it responds to Kafka requests and its disk is working and has free space. The rest
of the cluster does not matter; for that, see "gregor status".

Without -b, --context or --command-config, the command checks the secure node on this machine, if there is one.
Otherwise it uses the address in $GREGOR_LISTEN, $GREGOR_LISTENERS or $GREGOR_BOOTSTRAP, and falls back to
127.0.0.1:9092.

Exit status: 0 healthy, 1 not healthy, 2 usage error.`,
		Example: `  gregor health
  HEALTHCHECK CMD ["/gregor", "health"]`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return interruptible(cmd, func(ctx context.Context) error {
				if c.bootstrap == "" && c.context == "" && c.commandConfig == "" {
					if c.commandConfig = daemon.AdminSettings(); c.commandConfig == "" {
						c.bootstrap = localAddress()
					}
				}
				client, err := c.dial(ctx)
				if err != nil {
					return err
				}
				defer client.Close()
				ctx, cancel := context.WithTimeout(ctx, c.timeout)
				defer cancel()
				if err := admin.New(client, c.timeout).CheckNode(ctx); err != nil {
					return fmt.Errorf("%s is not healthy: %w", c.address, c.explain(err))
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s is healthy\n", c.address)
				return err
			})
		},
	}
	c.flags(cmd, cmd.Flags())
	timeout := cmd.Flags().Lookup("timeout")
	timeout.DefValue = "3s"
	c.timeout = 3 * time.Second
	return cmd
}

// localAddress returns the address on which a node would listen if it were started with this process's environment
// variables. If there are several, it prefers one that uses neither TLS nor SASL.
func localAddress() string {
	protocols := config.ListenerProtocols(os.Getenv("GREGOR_LISTENER_SECURITY_PROTOCOL_MAP"))
	secure := ""
	for _, variable := range []string{"GREGOR_LISTEN", "GREGOR_LISTENERS"} {
		for _, listener := range config.SplitList(os.Getenv(variable)) {
			name, address, named := strings.Cut(listener, "://")
			if !named {
				name, address = "", listener
			}
			host, port, err := net.SplitHostPort(address)
			if err != nil {
				continue
			}
			if host == "" || host == "0.0.0.0" || host == "::" {
				host = "127.0.0.1"
			}
			address = net.JoinHostPort(host, port)
			if name = strings.ToUpper(name); !slices.Contains([]string{"SSL", "SASL_SSL", "SASL_PLAINTEXT"}, cmp.Or(protocols[name], name)) {
				return address
			}
			secure = cmp.Or(secure, address)
		}
	}
	return cmp.Or(secure, os.Getenv("GREGOR_BOOTSTRAP"), defaultBootstrap)
}
