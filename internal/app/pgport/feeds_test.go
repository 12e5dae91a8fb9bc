package pgport_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/test/harness"
)

func (n *node) run(statement string) {
	n.Helper()
	harness.Eventually(n, statement, func() bool { // the worker may still be starting
		return strings.HasPrefix(n.admin.Text("POST /v1/queries", fmt.Sprintf(`{"sql":%q}`, statement)), "200")
	})
}

func TestViewIsAsHealthyAsItsQueries(t *testing.T) {
	t.Parallel()
	n := start(t, apptest.Secure(t, ""))
	n.topic("payments", `{"shop": "a", "cents": 1}`, `{"shop": "a", "cents": 2}`)
	n.run("CREATE TABLE secret_step AS SELECT shop, cents FROM payments")
	n.run("CREATE MATERIALIZED VIEW totals AS SELECT shop, SUM(cents) AS cents FROM secret_step GROUP BY shop")
	n.allow("ann", "read=totals")
	config := n.connect("ann").Config()
	var warning atomic.Value
	config.OnNotice = func(_ *pgconn.PgConn, notice *pgconn.Notice) { warning.Store(notice.Message) }
	ann, err := pgx.ConnectConfig(t.Context(), config)
	n.must(err)
	defer ann.Close(t.Context())

	const waiting = "SET LOCAL upstream.wait = on; SELECT * FROM totals"
	n.want(ann, waiting, "[a 3]")
	n.produce("payments", `{"shop": "a", "cents": 4}`)
	n.want(ann, waiting, "[a 7]")

	n.run("PAUSE QUERY secret_step")
	harness.Eventually(t, "a warning comes", func() bool {
		n.want(ann, "SELECT * FROM totals", "[a 7]")
		return strings.HasSuffix(fmt.Sprint(warning.Load()), "which feeds totals, is paused")
	})
	n.want(ann, waiting, "55000")

	n.run("RESUME QUERY secret_step")
	n.produce("payments", `{"shop": "a", "cents": "four"}`)
	n.until(ann, "SELECT * FROM totals", "has failed")
	if got := n.ask(ann, "SELECT * FROM totals") + fmt.Sprint(warning.Load()); !strings.HasPrefix(got, "55000") || strings.Contains(got, "secret") {
		t.Errorf("a user who may not see the queries is told: %s", got)
	}
	n.want(n.connect("bob"), "SELECT * FROM totals", "42501")
}
