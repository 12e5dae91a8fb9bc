package worker_test

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

// flakySink fails until up is set.
type flakySink struct {
	host host.Host
	up   *atomic.Bool
}

func (s flakySink) Put(context.Context, []*connect.Record) error {
	s.host.Warn("the route is " + s.host.Routes()["lines"])
	if !s.up.Load() {
		return &connect.RetryError{Err: errors.New("no upstream host")}
	}
	return nil
}

func (flakySink) Close() error { return nil }

// TestStatusShowsOutage has a sink that cannot write, and one that cannot start.
func TestStatusShowsOutage(t *testing.T) {
	t.Parallel()
	var up atomic.Bool
	open := func(ctx context.Context, config connect.Config) (connect.Sink, error) {
		if config["name"] == "starting" && !up.Load() {
			return nil, &connect.RetryError{Err: errors.New("connection refused")}
		}
		return flakySink{host.Of(ctx), &up}, nil
	}
	w := startWorkerWith(t, func(o *worker.Options) {
		o.Plugins = append(o.Plugins, &connect.Plugin{Class: "Flaky", Sink: open})
	}, gregortest.Start(t).Addr())
	in := filepath.Join(t.TempDir(), "in")
	appendTo(t, in, lines(0, 1))
	w.until("POST", "/connectors", connector("in", "FileStreamSource", "file", in, "topic", "lines"), "201")
	w.until("GET", "/connectors/in/topics", "", "lines")
	for _, name := range []string{"writing", "starting"} {
		w.until("POST", "/connectors", connector(name, "Flaky", "topics", "lines", "transforms", "r",
			"transforms.r.type", "org.apache.kafka.connect.transforms.RegexRouter",
			"transforms.r.regex", "lines", "transforms.r.replacement", "all"), "201")
	}
	w.until("GET", "/connectors/writing/status", "", `"outage":"no upstream host (retried for `)
	w.until("GET", "/connectors/starting/status", "", `"outage":"connection refused (retried for `)
	up.Store(true)
	for _, name := range []string{"writing", "starting"} {
		var status string
		eventually(t, func() bool {
			_, status = w.call("GET", "/connectors/"+name+"/tasks/0/status", "")
			isRunning := strings.Contains(status, "RUNNING") && !strings.Contains(status, "outage")
			return isRunning && strings.Contains(status, `"warnings":["the route is all"]`)
		}, func() string { return status })
	}
}
