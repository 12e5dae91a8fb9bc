package worker_test

import (
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

func TestUnknownClassNamesItsNamesake(t *testing.T) {
	t.Parallel()
	const theirs, ours = "io.debezium.connector.jdbc.JdbcSinkConnector", "io.confluent.connect.jdbc.JdbcSinkConnector"
	w := startWorkerWith(t, func(o *worker.Options) { o.Plugins = append(o.Plugins, &connect.Plugin{Class: ours}) }, gregortest.Start(t).Addr())
	w.until("GET", "/health", "", "healthy")
	w.until("POST", "/connectors", connector("copy", theirs, "topics", "t"), "use "+ours)
	w.until("PUT", "/connector-plugins/"+theirs+"/config/validate", `{"topics":"t"}`, "use "+ours)
}
