package worker_test

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

func TestNodeRunsOnlyItsOwnConnectors(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t).Addr()
	out := filepath.Join(t.TempDir(), "out")
	sink := func(name string) string { return connector(name, "FileStreamSink", "file", out, "topics", "t") }
	var topic string
	node := startWorkerWith(t, func(o *worker.Options) { o.Group, o.OnlyOwn, topic = "nodes", true, o.ConfigTopic }, broker)
	node.until("GET", "/health", "", "healthy")
	separate := startWorker(t, broker)
	separate.until("POST", "/connectors", sink("separate"), "201")
	separate.until("GET", "/connectors/separate/status", "", `"tasks":[{"id":0,"state":"RUNNING"`)
	separate.stop()

	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	store := func(client *kgo.Client, name string) {
		value := fmt.Appendf(nil, `{"properties":{"name":%q,"connector.class":"FileStreamSink","file":%q,"topics":"t"}}`, name, out)
		must(client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: []byte("connector-" + name), Value: value}).FirstErr())
	}
	store(newClient(t, broker), "java")
	earlier := newClient(t, broker, kgo.TransactionalID("earlier"))
	must(earlier.BeginTransaction())
	store(earlier, "earlier")
	must(earlier.EndTransaction(t.Context(), kgo.TryCommit))

	node.until("GET", "/connectors/earlier/status", "", `"tasks":[{"id":0,"state":"RUNNING"`)
	node.until("GET", "/connectors", "", `["earlier"]`)
	node.until("DELETE", "/connectors/java", "", "404")
	node.until("POST", "/connectors", sink("own"), "another Connect cluster")
	node.until("DELETE", "/connectors/earlier", "", "204")

	separate = startWorker(t, broker)
	separate.until("DELETE", "/connectors/separate", "", "204")
	separate.until("DELETE", "/connectors/java", "", "204")
	separate.stop()
	node.until("POST", "/connectors", sink("own"), "201")
	node.until("GET", "/connectors/own/status", "", `"tasks":[{"id":0,"state":"RUNNING"`)
}
