package worker_test

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

type panickingSink struct{}

func (panickingSink) Put(context.Context, []*connect.Record) error { panic("bad record") }
func (panickingSink) Close() error                                 { return nil }

func TestPanicOnlyFailsTheConnector(t *testing.T) {
	w := startWorkerWith(t, func(o *worker.Options) {
		o.Plugins = append(o.Plugins,
			&connect.Plugin{Class: "BadSink",
				Sink: func(context.Context, connect.Config) (connect.Sink, error) { return panickingSink{}, nil }},
			&connect.Plugin{Class: "BadSource", Source: o.Plugins[0].Source,
				Tasks: func(context.Context, connect.Config, int) ([]connect.Config, error) { panic("bad plan") }})
	}, gregortest.Start(t).Addr())
	in := filepath.Join(t.TempDir(), "in")
	appendTo(t, in, lines(0, 1))
	w.until("POST", "/connectors", connector("in", "FileStreamSource", "file", in, "topic", "lines"), "201")
	w.until("GET", "/connectors/in/topics", "", "lines")
	w.until("POST", "/connectors", connector("sink", "BadSink", "topics", "lines"), "201")
	w.until("POST", "/connectors", connector("source", "BadSource"), "201")
	w.until("GET", "/connectors/sink/status", "", "the connector panicked: bad record")
	w.until("GET", "/connectors/source/status", "", "the connector panicked: bad plan")
}
