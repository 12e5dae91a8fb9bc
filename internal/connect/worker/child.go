package worker

// The child's side of running jobs in child processes. children.go has the other side.

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/cluster/clock"
	"github.com/gregorhq/gregor/internal/connect/child"
	"github.com/gregorhq/gregor/internal/connect/plugin"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// setup is what a child learns first.
type setup struct {
	Options Options
	State   workerState
}

// workerState is what a child learns again every stateInterval.
type workerState struct {
	Level int // a slog.Level
	// Correction is how far the time for timestamps is ahead of the machine's clock.
	Correction time.Duration
}

// ServeChild runs the jobs of the worker that has started this process, until that worker has gone. plugins returns the
// built-in connectors, given the Kafka Connect version and the process's memory limit.
func ServeChild(plugins func(version string, memory int64) []*connect.Plugin) error {
	link, err := child.Parent()
	if err != nil {
		return err
	}
	ctx := context.Background()
	conn, err := link.Open(ctx, homeKind)
	if err != nil {
		return err
	}
	home, level := child.NewLines(conn), new(slog.LevelVar)
	var s setup
	if err := home.Receive(&s); err != nil {
		return err
	}
	o := &s.Options
	child.LimitMemory(o.Children.MemoryBytes)
	majority := new(clock.Majority)
	kit.UseClock(majority)
	follow := func(state workerState) {
		level.Set(slog.Level(state.Level))
		majority.Set(&clock.Estimate{At: time.Now(), Stamp: state.Correction})
	}
	follow(s.State)
	go func() {
		for state := (workerState{}); home.Receive(&state) == nil; {
			follow(state)
		}
	}()
	o.Logger = slog.New(logSender{to: home, level: level})
	if o.Providers, err = Providers(o.ProviderSettings); err != nil {
		return err
	}
	o.Client = kit.Clients(o.Children.Broker, dialThrough(link)).As(o.Children.ClientID)
	o.Access = kit.AccessThrough(o.Children.Broker, dialThrough(link))
	if o.Registry.URL != "" {
		o.Registry.Transport = &http.Transport{IdleConnTimeout: time.Minute, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return link.Open(ctx, registryKind)
		}}
	}
	o.Plugins = plugin.Load(ctx, o.Logger, o.PluginPath, plugins(o.Version, o.Children.MemoryBytes))
	link.Serve(func(ctx context.Context, conn net.Conn) { o.serveJob(ctx, child.NewLines(conn)) })
	return nil
}

// countInterval is how often a task in a child tells the worker what it has done.
const countInterval = 200 * time.Millisecond

// serveJob runs the job that arrives on a connection.
func (o *Options) serveJob(ctx context.Context, l *child.Lines) {
	var first message
	if l.Receive(&first) != nil || first.Job == nil {
		return
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	replies, ended := make(chan message, 1), make(chan struct{})
	go func() {
		for {
			var m message
			if l.Receive(&m) != nil {
				select {
				case <-ended:
					return
				default: // without its worker, a task could mistake a missing position for an empty one
					os.Exit(1)
				}
			}
			if m.Stop {
				stop()
			} else {
				replies <- m
			}
		}
	}()
	var asking sync.Mutex
	ask := func(q question) (reply, error) {
		asking.Lock()
		defer asking.Unlock()
		select {
		case <-ended:
			return reply{}, errors.New("the task has ended")
		default:
		}
		_ = l.Send(message{Question: &q}) // the reader above notices a broken connection
		m := <-replies
		return *m.Reply, m.err()
	}
	activity, counted := &Activity{}, func() {}
	if first.Job.Kind == taskJob {
		counted = activity.sendEvery(countInterval, func(c *counts) { _, _ = ask(question{Kind: askCount, Counts: c}) })
	}
	result, err := o.perform(ctx, *first.Job, activity, ask)
	counted()
	asking.Lock()
	defer asking.Unlock()
	close(ended)
	_ = l.Send(message{Outcome: &result, Error: errorText(err), Failure: failureOf(err)})
}

// dialThrough returns a function that connects to brokers with the help of the worker.
func dialThrough(link *child.Link) kit.Dial {
	return func(ctx context.Context, _, address string) (net.Conn, error) {
		return link.Dial(ctx, dialKind, address)
	}
}
