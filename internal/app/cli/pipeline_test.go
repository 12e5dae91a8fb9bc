//go:build integration

package cli

// These tests deploy a source, views and a sink with one "gregor apply", on real databases.

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/connect/connector/jdbc"
	"github.com/gregorhq/gregor/internal/connect/connector/mysql"
	"github.com/gregorhq/gregor/internal/connect/connector/postgres"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

const shopTables = `CREATE TABLE customers (id int PRIMARY KEY, country varchar(20), since date);
CREATE TABLE orders (id int PRIMARY KEY, customer_id int NOT NULL, total numeric(9,2), weight double precision)`

const shopRows = `INSERT INTO customers VALUES (1, 'Norway', '2020-02-03'), (2, 'Italy', NULL);
INSERT INTO orders VALUES (1, 1, 120, 0.5), (2, 1, 30.25, 1), (3, 2, 19.95, NULL)`

// Each reader comes before what it reads.
const shopPipeline = `topics:
  - name: notes
connectors:
  - name: report
    config:
      connector.class: JdbcSinkConnector
      topics: large
      connection.url: jdbc:postgresql://127.0.0.1:%[1]d/postgres
      connection.user: postgres
      <<: {%[2]s}
  - name: large
    config:
      connector.class: SQL
      sql: CREATE MATERIALIZED VIEW large AS SELECT country, total FROM revenue WHERE total > 100
  - name: revenue
    config:
      connector.class: SQL
      sql: |
        CREATE MATERIALIZED VIEW revenue AS
        SELECT c.country, SUM(o.total) AS total, MAX(o.weight) AS weight, MIN(c.since) AS since
        FROM shop.public.orders o JOIN shop.public.customers c ON c.id = o.customer_id
        GROUP BY c.country
  - name: shop
    config:
      connector.class: PostgresConnector
      topic.prefix: shop
      database.hostname: 127.0.0.1
      database.port: %[1]d
      database.dbname: postgres
      database.user: postgres
      table.include.list: public.customers,public.orders
      <<: {%[3]s}
`

func newPipelineShell(t *testing.T) queryShell {
	t.Parallel()
	databases := append(slices.Concat(mysql.Plugins(), jdbc.Plugins("4.4.0")), postgres.Plugin())
	return startQueryNode(t, host.Config{FS: vfs.NewMemory(), Dir: "/data"}, roomForQueries, databases...)
}

// awaitReport waits until the sink's table has one row. No connector may fail meanwhile.
func (sh queryShell) awaitReport(pg *connecttest.Postgres, want string) {
	sh.t.Helper()
	connecttest.Eventually(sh.t, func() bool {
		for _, name := range []string{"shop", "revenue", "large", "report"} {
			if status := sh.run("", "connector", "status", name).text(); strings.Contains(status, "failed") {
				sh.t.Fatal(status)
			}
		}
		rows, _ := pg.Query("SELECT country || ' ' || total::numeric(9,2) FROM large")
		return slices.Equal(rows, []string{want})
	}, "the sink's table does not have "+want)
}

func TestApplyDeploysAPipeline(t *testing.T) {
	const avro = "key.converter: AvroConverter, value.converter: AvroConverter"
	for name, c := range map[string]struct {
		source, sink string // more options
		isFilled     bool
	}{
		"empty":  {},
		"filled": {isFilled: true},
		"avro":   {source: avro, sink: avro},
		"flat": {source: "transforms: flat, transforms.flat.type: ExtractNewRecordState, " +
			"transforms.flat.delete.tombstone.handling.mode: tombstone"},
	} {
		t.Run(name, func(t *testing.T) {
			sh, pg := newPipelineShell(t), connecttest.StartPostgres(t)
			if pg.Run(shopTables); c.isFilled {
				pg.Run(shopRows)
			}
			files := fmt.Sprintf(shopPipeline, pg.Port, c.sink, c.source)
			sh.apply(strings.Replace(files, "country, total FROM", "country, totl FROM", 1), "--dry-run", 1, "cluster.yaml:14:", "totl")
			sh.apply(strings.Replace(files, "o.weight", "o.height", 1), "--yes", 1, "cluster.yaml:20:", "height")
			sh.apply(files, "--dry-run", 3, "5 to create")
			if topics := sh.says("topic list").stdout; strings.Contains(topics, "shop") || strings.Contains(topics, "notes") {
				t.Errorf("the checks have created topics:\n%s", topics)
			}

			sh.apply(files, "--yes", 0, "applied 5 changes")
			if !c.isFilled {
				sh.says("config get --topic shop.public.orders", "compact")
				pg.Run(shopRows)
			}
			sh.awaitReport(pg, "Norway 150.25")
			sh.reaches("SELECT * FROM revenue", "Norway,150.25,1,2020-02-03", "Italy,19.95,,")
			pg.Run("DELETE FROM orders WHERE id = 1;\nUPDATE orders SET total = 200 WHERE id = 3")
			sh.awaitReport(pg, "Italy 200.00")
			sh.apply(files, "--dry-run", 0, "no changes")
		})
	}
}

func TestDryRunOfAPipelineNeedsNoSecrets(t *testing.T) {
	sh := newPipelineShell(t)
	files := fmt.Sprintf(shopPipeline, 1, "", "database.password: {env: SHOP_PASSWORD}")
	sh.apply(files, "--dry-run", 3, "5 to create", "not checked, because the secret of another connector is missing: connector revenue")
	sh.apply(files, "--yes", 1, "SHOP_PASSWORD")
}

func TestViewReadsACapturedTableWithoutRows(t *testing.T) {
	sh, my := newPipelineShell(t), connecttest.StartMariaDB(t)
	my.Run(shopTables)
	sh.must("", "connector", "create", "name=shop", "connector.class=MariaDbConnector", "topic.prefix=shop", "database.hostname=127.0.0.1",
		fmt.Sprint("database.port=", my.Port), "database.user=root", "database.server.id=7", "database.include.list=test",
		"transforms=short", "transforms.short.type=RegexRouter", "transforms.short.regex=shop.test.(.*)", "transforms.short.replacement=$1")
	const view = "CREATE MATERIALIZED VIEW spent AS SELECT customer_id, SUM(total) AS total FROM orders GROUP BY customer_id"
	sh.rejection("the topic order does not exist", strings.Replace(view, "orders", "`order`", 1))
	sh.rejection("did you mean total", strings.Replace(view, "(total)", "(totl)", 1))
	sh.sql(view)
	my.Run(shopRows)
	sh.reaches("SELECT * FROM spent", "1,150.25", "2,19.95")
	sh.untilOutput("compact", "config", "get", "--topic", "customers", "cleanup.policy") // the source has created this one itself

	my.Kill()
	sh.rejection("the source shop may write it, but cannot describe its tables",
		strings.NewReplacer("orders", "refunds", "spent", "b").Replace(view))
}
