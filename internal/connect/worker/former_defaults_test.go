package worker_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

func pluginWithFormerDefaults() *connect.Plugin {
	plugin := putFunc(nil).plugin()
	plugin.Options = []connect.Option{{Name: "mode", Former: "insert"}, {Name: "rounding", Default: "fail", Former: "warn"}}
	return plugin
}

func TestStoredConnectorKeepsFormerDefaults(t *testing.T) {
	g := newGapTest(t, pluginWithFormerDefaults())
	const stored = `{"properties":{"name":"old","connector.class":"Func","topics":"t","rounding":"ignore"}}`
	record := &kgo.Record{Topic: "connect-configs", Key: []byte("connector-old"), Value: []byte(stored)}
	g.must(g.client().ProduceSync(t.Context(), record).First())
	g.until("GET", "/connectors/old", "", `"mode":"insert","name":"old","rounding":"ignore"`)

	g.until("PATCH", "/connectors/old/config", `{"tasks.max":"2"}`, `"migrated":["mode"]`)
	g.until("PATCH", "/connectors/old/config", `{"mode":null}`, `"Func","name":"old"`)
	g.until("PUT", "/connectors/old/stop", "", "20")
	g.until("PUT", "/connectors/old/resume", "", "20")
	g.until("GET", "/connectors/old", "", `"Func","name":"old"`)

	g.until("POST", "/connectors", connector("new", "Func", "topics", "t"), "201")
	g.until("GET", "/connectors/new/config", "", `{"connector.class":"Func","name":"new","topics":"t"}`)
}

func TestNewConnectorHasFormerDefaultsBesideOlderWorkers(t *testing.T) {
	t.Parallel()
	w := startWorkerWith(t, func(o *worker.Options) {
		o.Plugins = append(o.Plugins, pluginWithFormerDefaults())
		o.NodesBelow = func(int) []string { return []string{"node 2"} }
	}, gregortest.Start(t).Addr())
	w.until("POST", "/connectors", connector("new", "Func", "topics", "t"), "201")
	w.until("GET", "/connectors/new", "", `"migrated":["mode","rounding"]`)
}
