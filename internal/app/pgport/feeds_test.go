package pgport_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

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

func TestViewHasItsQuerysTypesFromTheStart(t *testing.T) {
	t.Parallel()
	n := start(t, open())
	n.topic("t", `{"s": "2027-01-01", "x": 1}`, `{"s": "2027-01-01", "x": 1}`, `{"s": "2027-01-01", "x": 1}`, `{"s": "other", "x": 0}`)
	conn := n.connect("ann")
	n.want(conn, "SET upstream.wait = on", "")
	for _, view := range []string{"first", "second"} {
		n.run("CREATE MATERIALIZED VIEW " + view + " AS SELECT s, COUNT(*) AS n, CAST(SUM(x) AS DOUBLE) AS d FROM t WHERE x > 0 GROUP BY s")
		for range 2 {
			n.want(conn, "SELECT s || '!', n / 2, d / 2 FROM "+view, "[2027-01-01! 1 1.5]")
		}
	}
}

func TestNewViewWarnsUntilItIsComplete(t *testing.T) {
	t.Parallel()
	const rows = 30_000
	n := start(t, open())
	var values []string
	for i := range rows {
		values = append(values, fmt.Sprintf(`{"id": %d}`, i))
	}
	n.topic("t", values...)
	config, hasWarned := n.connect("ann").Config(), false
	config.OnNotice = func(*pgconn.PgConn, *pgconn.Notice) { hasWarned = true }
	conn, err := pgx.ConnectConfig(t.Context(), config)
	n.must(err)
	defer conn.Close(t.Context())
	n.run("CREATE MATERIALIZED VIEW v AS SELECT id, COUNT(*) AS n FROM t GROUP BY id")
	var got string
	harness.Eventually(t, "the view is read without a warning", func() bool {
		hasWarned = false
		got = n.ask(conn, "SELECT COUNT(*) FROM v")
		return !hasWarned && strings.HasPrefix(got, "[")
	})
	if got != fmt.Sprintf("[%d]", rows) {
		t.Errorf("without a warning, the view has %s rows", got)
	}
}

func TestNewCleanupPolicyEndsTheSample(t *testing.T) {
	t.Parallel()
	n := start(t, open())
	n.topic("t")
	for _, text := range []string{`{"v": 1}`, `{"v": 2}`} {
		n.must(n.kafka.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: []byte("a"), Value: []byte(text)}).FirstErr())
	}
	conn := n.connect("ann")
	n.want(conn, "SELECT SUM(v) FROM t", "[3]")
	_, err := kadm.NewClient(n.kafka).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}}, "t")
	n.must(err)
	n.want(conn, "SET upstream.wait = on; SELECT SUM(v) FROM t", "[2]") // the setting makes it ask the node at once
}
