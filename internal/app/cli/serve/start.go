// Package serve has the commands that run a server (start, connect, registry and console), and those that examine a
// node's machine and files (doctor, support and dump).
package serve

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// Start returns the command "gregor start".
func Start(connectors Connectors) *cobra.Command {
	var o daemon.Options
	var log logOptions
	c := &cobra.Command{
		Use:   "start",
		Short: "Start a node",
		Long: `Start a node.

A single node is a complete Kafka cluster and needs no configuration. With --join,
the node becomes a member of an existing cluster; it remembers that. Keep --join
in every node's command, and add it to the first node's once the cluster has
others. Without it, a node that has lost its disk tries to create a second cluster.

Settings use the same names as in Kafka. In order of precedence, they come from:
  --set key=value
  the flags below
  the environment: GREGOR_LOG_RETENTION_MS sets log.retention.ms, and
    GREGOR_DATA_DIR is the same as --data-dir
  a Kafka server.properties file (--config)`,
		Example: `  gregor start
  gregor start --secure
  gregor start --data-dir ./data --listen 127.0.0.1:19092
  gregor start --data-dir ./data-2 --listen 127.0.0.1:9093 --join 127.0.0.1:9092
  gregor start --secure --listen 0.0.0.0:9092 --advertise kafka.example.org:9092
  gregor start --config server.properties --set log.retention.hours=24`,
		Args: command.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var err error
			env := command.EnvironmentOf(cmd)
			o.ChoseDataDir = cmd.Flags().Changed("data-dir")
			if o.Environ, err = flagsFromEnvironment(cmd.Flags(), env.Variables); err != nil {
				return command.UsageError{Err: err}
			}
			cmd.Flags().VisitAll(func(f *pflag.Flag) { o.Flags = append(o.Flags, f.Name) })
			logger, err := log.logger(cmd.ErrOrStderr())
			if err != nil {
				return command.UsageError{Err: err}
			}
			if o.NodeID < 0 && cmd.Flags().Changed("node-id") {
				return command.WrongUsage("--node-id must be at least 0 (got %d)", o.NodeID)
			}
			if err := o.Kubernetes.Check(); err != nil {
				return command.UsageError{Err: err}
			}
			if o.Options, _, err = o.PlaceData(); err != nil {
				return err
			}
			static, _, err := o.Resolve()
			if err != nil {
				return command.UsageError{Err: o.WithObjections(static, err)}
			}
			if seeds := len(config.SplitList(static["join"])); cmd.Flags().Changed("cluster-size") && (o.ClusterSize < 1 || o.ClusterSize > max(seeds, 1)) {
				return command.WrongUsage("--cluster-size must be from 1 to the number of addresses in --join, which is %d (got %d)", seeds, o.ClusterSize)
			}
			o.Web.Connectors, o.Web.ConnectorArgs, o.Web.Version = connectors.plugins(), []string{connectorCommand}, command.SoftwareVersion()
			o.Web.PostgresArgs = []string{postgresCommand}
			o.LogLevel = &log.current
			var started func(*daemon.Daemon, string)
			if log.forPeople(cmd.ErrOrStderr()) {
				started = func(d *daemon.Daemon, dir string) { welcome(cmd.ErrOrStderr(), env, d, dir) }
			}
			return daemon.Run(cmd.Context(), o, logger, started)
		},
	}
	f := c.Flags()
	f.StringVar(&o.DataDir, "data-dir", "", "directory for all data (default: in your home directory)")
	f.StringArrayVar(&o.LogDirs, "extra-data-dir", nil,
		"also store partitions in `DIR`, such as another disk;\ncan be repeated")
	f.StringArrayVar(&o.Listen, "listen", nil, "listen on `HOST:PORT` (default 127.0.0.1:9092)")
	f.StringArrayVar(&o.Advertise, "advertise", nil,
		"advertise `HOST:PORT` to clients (default: the address\nthey connected to)")
	f.StringVar(&o.Web.Address, "http", "",
		"serve the console and metrics on `HOST:PORT`, or \"off\"\n(default "+setup.DefaultHTTP+")")
	f.StringVar(&o.Web.Postgres, "postgres", "",
		"let PostgreSQL clients read on `HOST:PORT`, or \"off\"\n(default "+setup.DefaultPostgres+")")
	f.IntVar(&o.NodeID, "node-id", -1, "id of this node (default: the next free one)")
	f.StringSliceVar(&o.Join, "join", nil,
		"join the cluster of the node at `HOST:PORT`, or use an\ninvitation to join a secure cluster")
	f.BoolVar(&o.Secure, "secure", false, "secure a new cluster with TLS and passwords")
	f.BoolVar(&o.Insecure, "insecure", false, "let clients on other machines use a new cluster\nwithout logging in")
	f.BoolVar(&o.Create, "create-cluster", false,
		"create the cluster if this node is first in the --join list and the others answer that they are empty too")
	f.IntVar(&o.ClusterSize, "cluster-size", 0,
		"with --create-cluster, wait only for the first `N` nodes in the --join list (default: all)")
	f.StringVar(&o.ClusterName, "cluster-name", "",
		"join only nodes that have the same `NAME`, in case an address leads to another cluster")
	f.StringVar(&o.Authority, "authority", "",
		"create or join a secure cluster with the files ca.pem and ca.key in `DIR`, without an invitation")
	f.StringVar(&o.AdminPasswordFile, "admin-password-file", "",
		"read the admin's password for a new secure cluster from `FILE` (default: a random password)")
	f.StringSliceVar(&o.CertificateNames, "certificate-name", nil,
		"also put `HOST` into a secure node's certificate, such as that of a load balancer; can be repeated")
	f.StringVar(&o.Kubernetes.Node, "kubernetes-node", "", "in a pod, use the zone of the Node `NAME` as the rack")
	f.StringVar(&o.Kubernetes.Service, "kubernetes-service", "",
		"in a pod, advertise the load balancer of a Service on a listener: `LISTENER=NAME`")
	f.StringVar(&o.Kubernetes.Bootstrap, "kubernetes-bootstrap", "",
		"in a pod, also put the load balancer of the Service `NAME` into the certificate")
	f.StringVar(&o.Bucket, "bucket", "", "keep tiered topics and the backup at `URL`:\ns3://, azblob:// or file://")
	f.StringVar(&o.BucketKey, "bucket-key", "", "encrypt the bucket's objects with the key in `FILE`")
	f.BoolVar(&o.KafkaEnv, "kafka-env", false,
		"also read settings from variables such as KAFKA_LOG_RETENTION_MS")
	command.HideDefaults(f, "node-id")
	f.StringVar(&o.File, "config", "", "read a Kafka server.properties `FILE`")
	f.StringArrayVar(&o.Set, "set", nil, "set one `key=value`")
	log.flags(f)
	_ = c.RegisterFlagCompletionFunc("set", command.CompleteSettings)
	command.CompleteValues(c, "log-level", "debug", "info", "warn", "error")
	command.CompleteValues(c, "log-format", "text", "json")
	return c
}

// flagsFromEnvironment sets each flag that is not on the command line from its environment variable, such as
// GREGOR_DATA_DIR for --data-dir. It returns GREGOR_SET, any GREGOR_ variables that do not correspond to a flag, and
// the KAFKA_ variables.
func flagsFromEnvironment(flags *pflag.FlagSet, environ []string) (rest []string, err error) {
	for _, variable := range environ {
		name, value, _ := strings.Cut(variable, "=")
		suffix, ours := strings.CutPrefix(name, "GREGOR_")
		if strings.HasPrefix(name, "KAFKA_") {
			rest = append(rest, variable)
		}
		if !ours || suffix == "HELP" || clientVariables[name] {
			continue
		}
		flag := flags.Lookup(strings.ReplaceAll(strings.ToLower(suffix), "_", "-"))
		if flag == nil || flag.Name == "set" { // --set overrides other flags, but GREGOR_SET must not
			rest = append(rest, variable)
			continue
		}
		if flag.Changed {
			continue
		}
		values := []string{value}
		if flag.Value.Type() == "stringArray" {
			values = strings.Split(value, ",")
		}
		for _, one := range values {
			if err := flags.Set(flag.Name, one); err != nil {
				return nil, fmt.Errorf("%s: %w", name, command.ExplainFlagValue(err))
			}
		}
	}
	return rest, nil
}

// clientVariables are read by the commands that connect to a cluster.
var clientVariables = map[string]bool{"GREGOR_BOOTSTRAP": true, "GREGOR_CONTEXT": true, command.ClientVariable: true,
	command.RegistryVariable: true, command.ConnectVariable: true, consoleVariable: true}

// welcome prints the node's addresses, its data directory, and a command to try next.
func welcome(out io.Writer, env command.Environment, d *daemon.Daemon, dir string) {
	if file := d.AdminSettings(); file != "" {
		welcomeAdmin(out, env, d, file)
		return
	}
	var addresses []string
	for _, a := range d.Addresses() {
		addresses = append(addresses, a.String())
	}
	fmt.Fprintf(out, "Gregor is ready for Kafka clients on %s (node %d).\n", strings.Join(addresses, ", "), d.Node.ID())
	fmt.Fprintf(out, "Its data is in %s", dir)
	if url := d.Web.ConsoleURL(); url != "" {
		fmt.Fprintf(out, ".\nOpen the console at %s\n", url)
	} else {
		fmt.Fprint(out, ".\n")
	}
	if url := d.Web.PostgresURL(); url != "" {
		fmt.Fprintf(out, "PostgreSQL clients can read topics at %s\n", url)
	}
	fmt.Fprintf(out, "Try %q in another terminal. Press Ctrl-C to stop the node.\n", firstCommand(addresses))
}

// firstCommand returns a command to try first. It includes the node's address, unless that is command.DefaultBootstrap, which
// clients use by default.
func firstCommand(addresses []string) string {
	line := "gregor topic create hello"
	if len(addresses) == 0 || slices.Contains(addresses, command.DefaultBootstrap) {
		return line
	}
	return line + " -b " + addresses[0]
}

// welcomeAdmin explains how to use a secure cluster. settings is the file that holds the admin's connection settings.
func welcomeAdmin(out io.Writer, env command.Environment, d *daemon.Daemon, settings string) {
	if d.Open() {
		fmt.Fprintf(out, "Gregor is ready (node %d). The cluster is not secure yet: run \"gregor cluster secure\" for the next step.\n\n", d.Node.ID())
	} else {
		fmt.Fprintf(out, "Gregor is ready, and the cluster is secure: clients use TLS and log in (node %d).\n\n", d.Node.ID())
	}
	fmt.Fprintf(out, "  address for clients       %s\n", d.Addresses()[0])
	if settings != host.AdminSettings(env.Variables) {
		fmt.Fprintf(out, "  first, in a new terminal  export %s=%s\n", command.ClientVariable, settings)
	}
	fmt.Fprint(out, "  create a topic            gregor topic create hello\n")
	fmt.Fprint(out, "  let a program connect     gregor user create NAME\n")
	fmt.Fprint(out, "  add a node                gregor cluster invite\n")
	if url := d.Web.ConsoleURL(); url != "" {
		fmt.Fprintf(out, "  console                   %s\n", url)
	}
	if url := d.Web.PostgresURL(); url != "" {
		fmt.Fprintf(out, "  for PostgreSQL clients    %s\n", url)
	}
	if url := d.Web.URL(); url != "" {
		fmt.Fprintf(out, "  metrics                   %s/metrics\n", url)
	}
	fmt.Fprintf(out, "\nOther tools can log in as the admin with the settings in\n%s\nPress Ctrl-C to stop the node.\n",
		settings)
}
