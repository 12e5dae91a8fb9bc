package serve

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/httpapi"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// Connectors returns the connectors that nodes and workers provide. See builtin.Plugins for its arguments.
type Connectors func(version string, memory, limit int64) []*connect.Plugin

// within returns the connectors of a process that has a memory limit.
func (c Connectors) within(version string, limit int64) []*connect.Plugin {
	memory, _ := host.AvailableMemory()
	return c(version, memory, limit)
}

func (c Connectors) plugins() []*connect.Plugin { return c.within(kafka.Level+".0", math.MaxInt64) }

// Connect returns the command "gregor connect".
func Connect(connectors Connectors) *cobra.Command {
	c := &command.Connection{}
	var log logOptions
	var configFile, listen string
	cmd := &cobra.Command{
		Use:   "connect",
		Short: "Run connectors, which copy records to and from other systems",
		Long: `Run a standalone connector worker. It serves the Kafka Connect REST API and works with any Kafka cluster.
Gregor nodes run connectors themselves and do not need a separate worker.

Workers with the same group.id share the connectors. Run workers on several machines, and the remaining workers take
over when one stops. The REST API has no authentication: anyone who can reach it can use a connector to read files on
this machine.`,
		Example: `  gregor connect
  gregor connect --config connect-distributed.properties
  curl -X PUT localhost:8083/connectors/logs/config -d @logs.json`,
		Args: command.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			properties, err := workerProperties(configFile, listen)
			if err != nil {
				return command.UsageError{Err: err}
			}
			if c.CommandConfig == "" && c.Bootstrap == "" && c.Context == "" && properties["bootstrap.servers"] != "" {
				c.CommandConfig = configFile // the file doubles as a client properties file
			}
			logger, err := log.logger(cmd.ErrOrStderr())
			if err != nil {
				return command.UsageError{Err: err}
			}
			options, address, ignored, err := worker.ParseOptions(properties)
			if err != nil {
				return command.UsageError{Err: err}
			}
			for _, key := range ignored {
				logger.Info("ignoring a setting that has no effect", "key", key)
			}
			options.Logger, options.Version, options.Plugins, options.Files = logger, kafka.Level+".0", connectors.plugins(), string(filepath.Separator)
			return runWorker(c, cmd, options, address, log.forPeople(cmd.ErrOrStderr()))
		},
	}
	f := cmd.Flags()
	f.StringVar(&configFile, "config", "", "read a Kafka Connect worker properties `FILE`")
	f.StringVar(&listen, "listen", "", "serve the REST API on `HOST:PORT` (default 127.0.0.1:8083)")
	c.Flags(cmd, f)
	log.flags(f)
	return cmd
}

// workerProperties returns the worker's settings. If name is empty, no file is read.
func workerProperties(name, listen string) (config.Static, error) {
	properties := config.Static{}
	if name != "" {
		var err error
		if properties, err = textfile.Read(name, config.ParseProperties); err != nil {
			return nil, err
		}
	}
	if listen != "" {
		properties["listeners"] = "http://" + listen
	}
	return properties, nil
}

// runWorker runs a worker until the user stops it.
func runWorker(c *command.Connection, cmd *cobra.Command, options worker.Options, address string, forPeople bool) error {
	ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	daemon.TuneWorkerHeap()
	first, err := c.Dial(ctx) // dial once up front, to get a helpful error if the cluster is unreachable
	if err != nil {
		return err
	}
	first.Close()
	found, err := c.Resolve()
	if err != nil {
		return err
	}
	base, err := found.Options()
	if err != nil {
		return command.UsageError{Err: err}
	}
	base = append(base, kgo.AlwaysRetryEOF()) // Dial has checked the TLS and SASL settings
	options.Client = func(more ...kgo.Opt) (*kgo.Client, error) {
		return kit.NewClient(slices.Concat(base, kit.Named("gregor-connect", command.SoftwareVersion()), more)...)
	}
	options.Access = kit.Access{Brokers: found.Bootstrap, Options: slices.Concat(base, kit.Named("gregor-connect", command.SoftwareVersion()))}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return fmt.Errorf("serve the REST API: %w; choose another address with --listen, "+
			"or, if a node runs on this machine, run the connectors there", err)
	}
	w, err := worker.New(ctx, options)
	if err != nil {
		listener.Close()
		return c.Explain(err)
	}
	defer w.Close()
	rest := httpapi.NewServer(w)
	rest.ErrorLog = slog.NewLogLogger(options.Logger.Handler(), slog.LevelDebug)
	served := make(chan error, 1)
	go func() { served <- rest.Serve(listener) }()
	go func() {
		select {
		case <-w.Ready():
		case <-ctx.Done():
			return
		}
		options.Logger.Info("worker joined its group", "group", options.Group,
			"rest", "http://"+listener.Addr().String())
		if forPeople {
			fmt.Fprintf(cmd.ErrOrStderr(),
				"The worker is ready. Its REST API is at http://%s. Press Ctrl-C to stop it.\n", listener.Addr())
		}
	}()
	err = w.Run(ctx)
	rest.Close()
	if failed := <-served; err == nil && !errors.Is(failed, http.ErrServerClosed) {
		return failed
	}
	return c.Explain(err)
}
