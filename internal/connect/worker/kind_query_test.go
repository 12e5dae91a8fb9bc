package worker_test

import (
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	queries "github.com/gregorhq/gregor/internal/sql/connector"
)

func TestQueryWaitsForOlderNodes(t *testing.T) {
	w := startWorkerWith(t, func(o *worker.Options) {
		o.Plugins = []*connect.Plugin{queries.Plugin("4.4.0", 1<<30)}
		o.NodesBelow = func(level int) []string {
			if level < wire.QueryLevel {
				return nil
			}
			return []string{"node 7"}
		}
	}, gregortest.Start(t).Addr())
	w.until("PUT", "/connectors/copy/config", `{"connector.class":"SQL","sql":"CREATE TABLE copy AS SELECT * FROM t"}`, "upgrade node 7 first")
	w.until("GET", "/connectors", "", "[]")
}
