package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/config"
)

// Run runs a node until ctx is done or the process receives SIGINT or SIGTERM, even during startup, and then shuts the
// node down cleanly. If started is not nil, Run calls it with the node and its data directory once the node is serving
// clients.
func Run(ctx context.Context, o Options, logger *slog.Logger, started func(d *Daemon, dir string)) error {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	defer signal.Stop(signals)
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- run(ctx, o, logger, started) }()
	var stopping time.Time // when the first signal arrived
	for {
		select {
		case err := <-ended:
			return err
		case s := <-signals:
			if stopping.IsZero() {
				stopping = time.Now()
				stop()
			} else if s == syscall.SIGINT && time.Since(stopping) > minInterruptDelay {
				return errors.New("interrupted before the node had stopped: it will recover its logs on the next start")
			}
		}
	}
}

// minInterruptDelay is how long further Ctrl-Cs are ignored after the first signal. After this delay, Ctrl-C exits the
// process without a clean shutdown. The delay is for programs such as timeout(1), which send their signal twice in
// quick succession but expect a clean shutdown.
const minInterruptDelay = 300 * time.Millisecond

// run runs a node until ctx is done or the node fails.
func run(ctx context.Context, o Options, logger *slog.Logger, started func(d *Daemon, dir string)) error {
	began := time.Now()
	static, notices, err := o.Resolve()
	if err != nil {
		return err
	}
	for _, notice := range notices {
		logger.Warn(notice)
	}
	tune()
	dir, err := dataDir(config.Layers{Static: static.Layer()})
	if err != nil {
		return err
	}
	d, err := Start(ctx, Config{Static: static, Dir: dir, HTTP: o.HTTP, Logger: logger, Connectors: o.Connectors, ConnectorArgs: o.ConnectorArgs,
		Secure: o.Secure, Insecure: o.Insecure, Create: o.Create, AdminPasswordFile: o.AdminPasswordFile,
		LogLevel: o.LogLevel, KafkaEnv: o.KafkaEnv, guardHTTP: o.imageAsksForSecurity(),
		Version: o.Version})
	if err != nil {
		if err == ctx.Err() {
			logger.Info("stopped before the node was ready")
			return nil
		}
		return explainPermission(err, append([]string{dir}, config.SplitList(static["log.dirs"])...))
	}
	logger.Info("serving", "node", int(d.node.ID()), "cluster", d.node.ClusterID(), "listeners", fmt.Sprint(d.addresses),
		"http", d.HTTPURL(), "data", dir, "started_in", time.Since(began).Round(time.Millisecond))
	if started != nil {
		started(d, dir)
	}
	if err := notifySystemd("READY=1"); err != nil {
		logger.Warn("cannot tell systemd that the node has started", "error", err)
	}
	release := time.AfterFunc(startupTime, releaseStartup)
	defer release.Stop()
	select {
	case <-ctx.Done():
	case err := <-d.failed:
		return err
	}
	logger.Info("stopping")
	if err := d.Close(); err != nil {
		return err
	}
	logger.Info("stopped")
	return nil
}

// tune tunes the Go runtime for a broker workload. With more threads than processors, network I/O continues while some
// threads wait for the disk. tune also makes garbage collection less frequent: buffers are pooled, so frequent
// collections would cost time and free little.
func tune() {
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 2) // the default respects the CPU limit of a container
	}
	TuneHeap()
}

// TuneHeap makes garbage collection less frequent, except when the heap approaches the available memory.
func TuneHeap() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(200)
	}
	limitHeap()
}
