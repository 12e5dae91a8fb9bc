//go:build integration && linux

package guides

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/icebergtest"
)

func TestIntegrationGuide(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	r.env = append(r.env, "PGHOST=localhost", "PGUSER=gregor")
	const node, secure = "gregor start\n", "gregor start --secure"
	pages := []string{"docs/use/schemas.md", "docs/use/connectors/example.md", "docs/use/connectors/mirror.md", "docs/use/http.md"}
	r.follow(pages, map[string]step{
		node:                        {serves: true, want: serving},
		"gregor consume shipments.": {want: "no schema.*__connect.errors.exception.message"},
		"gregor connector create name=shop": {before: r.startShop, after: func() {
			r.until("gregor consume shop.public.orders --decode schema -e", "chair.*table")
		}},
		"psql": {after: func() {
			r.until("gregor consume shop.public.orders --decode schema -e", `19\.95.*a gift`)
			r.run(`gregor sql "SELECT __op, COUNT(*), SUM(price) FROM shop.public.orders WHERE price > 10 GROUP BY __op"`,
				outputPattern("__op COUNT(*) SUM(price)\nc 1 19.95\nr 2 298.90\n"))
			r.until("gregor connector status lake", "is running")
		}},
		"gregor connector create name=old": {before: func() {
			r.open("old", "gregor start --data-dir old --listen 127.0.0.2:9092 --http off", serving)
			r.run("seq 3000 | gregor produce invoices --create -b old:9092", "")
		}},
		"gregor connector offsets old":                           {waits: true, want: `invoices +lag=0.*\n0 records remain to be copied`},
		"gregor connector delete old":                            {after: func() { r.run("gregor consume invoices -e | wc -l", "3000") }},
		"curl localhost:8082/v3/clusters/$ID/topics/payments/re": {want: `"error_code":200`},
		"curl localhost:8082/consumers/billing/instances/one/re": {waits: true, want: `"amount":5`},
		secure: {serves: true, want: serving, before: func() { r.stop(node, syscall.SIGINT) }},
		"curl --cacert ann/ca.pem -u \"$LOGIN\" https": {want: `^\[\]`},
	})
}

func TestCommandLineGuide(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	r.open("node", "gregor start", serving)
	r.write(".kafka-password", "secret")
	r.follow([]string{"docs/use/cli.md"}, map[string]step{
		"gregor context use":  {after: func() { r.run("gregor context delete prod", "") }}, // that cluster does not exist
		"gregor topic delete": {waits: true},
	})
}

func TestSQLGuide(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	r.open("node", "gregor start", serving)
	r.follow([]string{"docs/use/sql.md", "docs/reference/sql.md", "docs/reference/sql-queries.md"}, map[string]step{
		`gregor sql "SELECT id FROM payments WHERE amount > '`: {fails: true},
		`gregor sql "SELECT id, merchant FROM payments WHERE`:  {serves: true, want: `5 +books`},
	})
}

func TestContinuousQueriesGuide(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	r.open("node", "gregor start", serving)
	r.follow([]string{"docs/use/continuous-queries.md"}, map[string]step{
		`gregor sql "SELECT`:   {waits: true},
		`gregor sql "DESCRIBE`: {waits: true},
	})
	r.run("gregor topic create clicks", "")
	r.write("queries.yaml", r.fencedBlocks("docs/reference/sql-queries.md", "yaml")[0])
	r.run("gregor apply -f queries.yaml --yes", "cart_clicks")
	r.run("gregor status", "healthy")
}

func TestMaterializedViewsGuide(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	r.open("node", "gregor start", serving)
	r.follow([]string{"docs/use/materialized-views.md"}, map[string]step{`gregor sql "SELECT`: {waits: true}})
	for view, key := range map[string]string{"revenue": `{"customer_id":7}`, "named_orders": "1", "largest": `{"customer_id":7,"place":1}`} {
		r.until("gregor consume "+view+" --from-beginning --exit-at-end -f '%k\\n'", "(?m)^"+regexp.QuoteMeta(key)+"$")
	}
	r.run("gregor status", "healthy")
}

func TestGuidesToFlinkScriptsAndResults(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	r.open("node", "gregor start", serving)
	r.follow([]string{"docs/start/from-flink.md", "docs/use/sql-results.md"}, map[string]step{
		`gregor sql "SELECT`: {waits: true}, `gregor sql "CREATE STREAM`: {fails: true}, "curl": {waits: true},
	})
	r.run("gregor status", "healthy")
}

func TestPostgresClients(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	r.run(fmt.Sprintf("PATH=%s:$PATH; cp %s/postgresql-*.jar postgresql.jar",
		filepath.Dir(os.Getenv("GREGOR_PG_PYTHON")), os.Getenv("GREGOR_PG_JARS")), "")
	r.open("node", "gregor start", serving)
	r.follow([]string{"docs/use/postgres.md"}, map[string]step{"psql postgres://127.0.0.1:9432/gregor -c": {waits: true}})
	r.run("gregor produce sales '{\"shop\":\"south\",\"total\":1}'", "")
	r.run(`psql 'postgres://127.0.0.1:9432/gregor?options=-c%20upstream.wait%3Don' -Atc 'SELECT SUM(total) FROM totals'`, "^34.50\n$")
}

func TestSQLRecipes(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	const page = "docs/use/sql-recipes.md"
	r.install()
	r.open("node", "gregor start", serving)
	r.follow([]string{page}, map[string]step{`gregor sql "SELECT * FROM unique_orders`: {waits: true}})

	// The page says that each recipe also runs as a continuous query, with the WATERMARK that its error may print.
	recipes := r.findInPage(page, "(?ms)^\\$ gregor sql <<'EOF'\n(SELECT .*?)^EOF$")
	if len(recipes) != 10 {
		t.Fatalf("%s has %d recipes", page, len(recipes))
	}
	for _, recipe := range recipes {
		r.write("recipe.sql", "CREATE TABLE results AS "+recipe)
		r.run(`gregor sql <recipe.sql 2>error && exit; { grep -o 'CREATE TEMPORARY[^;]*;' error; cat recipe.sql; } | gregor sql`, "")
		r.until(`gregor sql "DESCRIBE QUERY results"`, `written +[1-9]`)
		r.run(`gregor sql "DROP QUERY results"; gregor topic delete results --yes`, "")
	}
}

// prepareQueueWorker saves the guide's program and builds it.
const prepareQueueWorker = `
sed -n "/^\x60\{3\}go$/,/^\x60\{3\}$/{/^\x60/!p}" ../../../docs/use/queues.md > "$1/worker.go"
go build -o "$1/worker" "$1/worker.go"`

func TestQueuesGuide(t *testing.T) {
	r := isolate(t, func(home string) {
		if out, err := exec.Command("bash", "-ec", prepareQueueWorker, "-", home).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	})
	if r == nil {
		return
	}
	r.install()
	r.open("node", "gregor start", serving)
	r.follow([]string{"docs/use/queues.md"}, map[string]step{
		"./worker":              {serves: true},
		"gregor consume _":      {waits: true}, // for the worker to reject the job
		"gregor group describe": {waits: true},
	})
}

func TestConnectorsGuide(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	r.follow([]string{"docs/use/connectors/README.md"}, map[string]step{
		"gregor start":          {serves: true, want: serving},
		"cat":                   {waits: true},
		"gregor connector list": {waits: true},
		"gregor consume orders": {waits: true, want: `^\{"ordertime":\d+,"orderid":0,"itemid":`},
		// The offset depends on the number of the source's transactions.
		"gregor connector offsets": {waits: true, want: `kafka_topic=lines +kafka_offset=\d+ +0\s+0 records remain to be copied`},
	})
}

func TestPostgreSQLGuide(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	r.open("node", "gregor start", serving)
	db := connecttest.StartPostgres(r)
	db.Run("CREATE DATABASE shop")
	r.forward(5432, db.Port)
	r.env = append(r.env, "PGHOST=localhost", "PGUSER=postgres")
	r.run(`psql shop -c "CREATE TABLE orders (id int PRIMARY KEY, product text); INSERT INTO orders VALUES (1, 'chair')"`, "")
	r.follow([]string{"docs/use/connectors/postgresql.md"}, map[string]step{
		"gregor connector create": {after: func() { r.until("gregor consume shop.public.orders -e --isolation committed", "chair") }},
	})
	r.follow([]string{"docs/use/connectors/jdbc.md"}, map[string]step{"psql": {waits: true}, "gregor consume": {waits: true}})
}

func TestIcebergGuide(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	r.run("PATH="+filepath.Dir(os.Getenv("GREGOR_PYICEBERG"))+":$PATH", "")
	shows := func(connector, row string) func() {
		return func() { r.until("gregor connector status "+connector, row) }
	}
	r.follow([]string{"docs/use/connectors/iceberg.md"}, map[string]step{
		"gregor start":                           {serves: true, want: serving},
		"gregor connector status":                {waits: true},
		"gregor connector create name=stock":     {after: shows("stock", `default.stock +stock +2 `)},
		"gregor connector create name=warehouse": {before: r.startCatalog, after: shows("warehouse", `default.orders +orders +3 `)},
		"gregor connector create --replace":      {after: shows("lake", `default.orders_2 +orders +1 `)},
	})
}

// startCatalog starts the catalog and the store that the guide to Iceberg names.
func (r *reader) startCatalog() {
	servers := icebergtest.StartServers(r)
	r.forward(8181, int(netip.MustParseAddrPort(servers.Catalog).Port()))
	r.forward(8333, int(netip.MustParseAddrPort(servers.Store).Port()))
	config := servers.Config()
	r.env = append(r.env, "S3_KEY="+config["iceberg.catalog.s3.access-key-id"], "S3_SECRET="+config["iceberg.catalog.s3.secret-access-key"])
}
