package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/kubernetes"
	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/app/web"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Options are the settings of a process.
type Options struct {
	setup.Options
	// Authority is the directory for host.WithAuthority; "" for none.
	Authority  string
	Kubernetes kubernetes.Options
	Web        web.Config
	LogLevel   *slog.LevelVar // as in host.Config
}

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
	placed, misplaced, err := o.PlaceData()
	if err != nil {
		return err
	}
	o.Options = placed
	for _, p := range misplaced {
		logger.Warn("this node "+p.State+" "+p.Detail, "cause", p.Cause, "remedy", p.Remedy)
	}
	problems := func() []wire.HostProblem { return misplaced }
	if o.Kubernetes != (kubernetes.Options{}) {
		pod, err := locate(ctx, &o, logger)
		if err != nil {
			return unlessStopped(ctx, err, logger)
		}
		problems = func() []wire.HostProblem { return slices.Concat(misplaced, pod.Problems()) }
	}
	stopProbes := answerProbes(o)
	defer stopProbes()
	if o.Authority != "" {
		if o.Options, err = host.WithAuthority(ctx, o.Options, o.Authority, logger); err != nil {
			return unlessStopped(ctx, err, logger)
		}
	}
	static, notices, err := o.Resolve()
	if err != nil {
		return err
	}
	for _, notice := range notices {
		logger.Warn(notice)
	}
	tune()
	dir, err := setup.DataDir(config.Layers{Static: static.Layer()})
	if err != nil {
		return err
	}
	dirs := append([]string{dir}, config.SplitList(static["log.dirs"])...)
	o.Web.Guarded = o.ImageAsksForSecurity()
	d, err := start(ctx, host.Config{Static: static, Dir: dir, Logger: logger, LogLevel: o.LogLevel, Secure: o.Secure,
		Insecure: o.Insecure, Create: o.Create, ClusterSize: o.ClusterSize, ClusterName: o.ClusterName,
		AdminPasswordFile: o.AdminPasswordFile, CertificateNames: o.CertificateNames, KafkaEnv: o.KafkaEnv,
		Authority: o.Authority, Problems: problems, LimitHeap: limitHeap}, o.Web, stopProbes)
	if err != nil {
		if err == ctx.Err() {
			return unlessStopped(ctx, err, logger)
		}
		err = explainPermission(err, dirs, o.KafkaEnv)
		return o.WithObjections(static, explainNoSpace(err))
	}
	warnOfFileSystems(logger, dirs)
	logger.Info("serving", "node", int(d.Node.ID()), "cluster", d.Node.ClusterID(), "listeners", fmt.Sprint(d.Addresses()),
		"http", d.Web.URL(), "postgres", d.Web.PostgresURL(), "data", dir, "started_in", time.Since(began).Round(time.Millisecond))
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
	case err := <-d.Failed():
		return explainNoSpace(err)
	}
	logger.Info("stopping")
	if err := d.Close(); err != nil {
		return err
	}
	logger.Info("stopped")
	return nil
}

// WithObjections adds to the error of a start what else would stop a node with Kafka's settings, so that one edit mends them all.
func (o Options) WithObjections(static config.Static, err error) error {
	if o.File == "" && !o.KafkaEnv || o.Secure || o.Authority != "" || static == nil {
		return err
	}
	for _, objection := range host.Objections(host.Config{Static: static, Insecure: o.Insecure, KafkaEnv: o.KafkaEnv}) {
		if !strings.Contains(err.Error(), objection.Error()) {
			err = errors.Join(err, objection)
		}
	}
	return err
}

// unlessStopped returns the error of a step of the start, or nil if a signal has ended that step.
func unlessStopped(ctx context.Context, err error, logger *slog.Logger) error {
	if err != ctx.Err() {
		return err
	}
	logger.Info("stopped before the node was ready")
	return nil
}

// answerProbes calls web.AnswerProbes for a node with --authority that has no secrets yet. It leaves errors to the start
// of the node, which needs the same settings and the same port.
func answerProbes(o Options) (stop func()) {
	none := func() {}
	static, _, err := o.Resolve()
	if err != nil || o.Authority == "" || o.Web.Address == "" || o.Web.Address == "off" {
		return none
	}
	dir, err := setup.DataDir(config.Layers{Static: static.Layer()})
	if err != nil || setup.Exists(filepath.Join(dir, setup.SecretsName)) {
		return none
	}
	if stop, err = web.AnswerProbes(o.Web.Address, true); err != nil {
		return none
	}
	return stop
}

// notifySystemd sends a state notification to systemd, if systemd started this process. See sd_notify(3).
func notifySystemd(state string) error {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return nil
	}
	c, err := net.Dial("unixgram", socket)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Write([]byte(state))
	return err
}
