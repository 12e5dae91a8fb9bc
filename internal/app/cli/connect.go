package cli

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
	"runtime"
	"slices"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/connect/connector/datagen"
	"github.com/gregorhq/gregor/internal/connect/connector/file"
	"github.com/gregorhq/gregor/internal/connect/connector/httpsink"
	"github.com/gregorhq/gregor/internal/connect/connector/jdbc"
	"github.com/gregorhq/gregor/internal/connect/connector/mirror"
	"github.com/gregorhq/gregor/internal/connect/connector/mongodb"
	"github.com/gregorhq/gregor/internal/connect/connector/mqtt"
	"github.com/gregorhq/gregor/internal/connect/connector/mysql"
	"github.com/gregorhq/gregor/internal/connect/connector/postgres"
	"github.com/gregorhq/gregor/internal/connect/connector/redis"
	"github.com/gregorhq/gregor/internal/connect/connector/s3"
	"github.com/gregorhq/gregor/internal/connect/connector/search"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

func connectCommand() *cobra.Command {
	c := &connection{}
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
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			properties, err := workerProperties(configFile, listen)
			if err != nil {
				return usageError{err}
			}
			if c.commandConfig == "" && c.bootstrap == "" && c.context == "" && properties["bootstrap.servers"] != "" {
				c.commandConfig = configFile // the file doubles as a client properties file
			}
			logger, err := log.logger(cmd.ErrOrStderr())
			if err != nil {
				return usageError{err}
			}
			options, address, ignored, err := worker.ParseOptions(properties)
			if err != nil {
				return usageError{err}
			}
			for _, key := range ignored {
				logger.Info("ignoring a setting that has no effect", "key", key)
			}
			options.Logger, options.Version, options.Plugins, options.Files = logger, kafka.Level+".0", connectors(kafka.Level+".0"), string(filepath.Separator)
			return c.runWorker(cmd, options, address, log.forPeople(cmd.ErrOrStderr()))
		},
	}
	f := cmd.Flags()
	f.StringVar(&configFile, "config", "", "read a Kafka Connect worker properties `FILE`")
	f.StringVar(&listen, "listen", "", "serve the REST API on `HOST:PORT` (default 127.0.0.1:8083)")
	c.flags(cmd, f)
	log.flags(f)
	return cmd
}

// fileMemory is the percentage of the machine's memory that S3 sinks may use to buffer files before uploading them.
const fileMemory = 10

// connectors returns the connectors that a worker provides. version is the Kafka Connect version.
func connectors(version string) []*connect.Plugin {
	return connectorsWithin(version, math.MaxInt64)
}

// connectorsWithin is like connectors, for a process that has a memory limit. Buffers get at most a fifth of that.
func connectorsWithin(version string, limit int64) []*connect.Plugin {
	memory, _ := host.AvailableMemory()
	return slices.Concat(
		file.Plugins(version), jdbc.Plugins(version), mysql.Plugins(), mirror.Plugins(version), search.Plugins(version), httpsink.Plugins(version), mqtt.Plugins(version), mongodb.Plugins(version),
		[]*connect.Plugin{postgres.Plugin(), redis.Plugin(version), datagen.Plugin(version)}, s3.Plugins(version, min(memory/100*fileMemory, limit/5)),
	)
}

// ChildCommand is the argument with which a node starts this program again, to run connectors. It is not for users.
const ChildCommand = "connector-process"

// serveConnectors runs connectors for the node that has started this process.
func serveConnectors() error {
	daemon.TuneHeap()
	ballast := make([]byte, ballastSize)
	defer runtime.KeepAlive(ballast)
	return worker.ServeChild(connectorsWithin, ballastSize)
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
func (c *connection) runWorker(cmd *cobra.Command, options worker.Options, address string, forPeople bool) error {
	ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	daemon.TuneHeap()
	ballast := make([]byte, ballastSize)
	defer runtime.KeepAlive(ballast)
	first, err := c.dial(ctx) // dial once up front, to get a helpful error if the cluster is unreachable
	if err != nil {
		return err
	}
	first.Close()
	found, err := c.resolve()
	if err != nil {
		return err
	}
	base, err := found.Options()
	if err != nil {
		return usageError{err}
	}
	options.Client = func(more ...kgo.Opt) (*kgo.Client, error) {
		return kgo.NewClient(append(append(base[:len(base):len(base)], kgo.ClientID("gregor-connect"), kgo.SoftwareNameAndVersion("gregor", softwareVersion())), more...)...)
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return fmt.Errorf("serve the REST API: %w; choose another address with --listen, "+
			"or, if a node runs on this machine, run the connectors there", err)
	}
	w, err := worker.New(ctx, options)
	if err != nil {
		listener.Close()
		return c.explain(err)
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
	return c.explain(err)
}

// ballastSize is the size of an allocation that a worker never touches, so it takes no physical memory. It makes the
// garbage collector run less often. Connectors allocate heavily but keep little, and with a small heap the collections
// would take a fifth of their throughput. Raising GOGC would help too, but it would multiply the memory usage of sinks
// that have large buffers.
const ballastSize = 40 << 20
