//go:build integration

package roundtrip

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/cli"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/connect/testkit/icebergtest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/test/harness"
)

func TestDjangoMigrationsReachIceberg(t *testing.T) {
	t.Parallel()
	postgres, mariadb, judge := startPostgres(t), startMariaDB(t), icebergtest.StartPyIceberg(t)
	for engine, pair := range map[string][2]server{"postgresql": {postgres, mariadb}, "mysql": {mariadb, postgres}} {
		t.Run(engine, func(t *testing.T) {
			t.Parallel()
			l := &migratedLake{dir: t.TempDir(), crossCopy: startCrossCopy(t, "lake_"+engine, pair[0], pair[1]), judge: judge}
			l.eachMigration(engine, l.follow)
		})
	}
}

type migratedLake struct {
	*crossCopy
	dir   string
	judge *icebergtest.PyIceberg
}

func (l *migratedLake) follow(migration string) {
	if migration == "create" {
		l.connectSource()
		l.connector("sink", map[string]string{"connector.class": "IcebergSink", "errors.tolerance": "none", "topics": l.topicOf("shop_item"),
			"iceberg.tables": "shop.item", "iceberg.catalog.warehouse": l.dir, "iceberg.control.commit.interval-ms": "1000"})
	}
	l.awaitSameRows()
}

func (r *trip) runPrinted(arguments string) {
	var out strings.Builder
	args := append([]string{"connector", "--connect", r.url}, strings.Fields(arguments)...)
	if cli.Main(nil, command.ProcessEnvironment(), args, strings.NewReader(""), &out, &out) != 0 {
		r.Fatalf("%s: %s", arguments, &out)
	}
}

const printRows = `
rows = sorted(table.scan().to_arrow().to_pylist(), key=lambda row: row["id"])
words = {None: "NULL", True: "1", False: "0"}
text = lambda v: words[v] if v is None or isinstance(v, bool) else str(v).removesuffix("+00:00")
result = "\n".join("|".join(text(row.get(name, "absent")) for name in %q.split()) for row in rows)
`

func (l *migratedLake) awaitSameRows() {
	columns := l.sourceColumns()
	want, err := rowTexts(l.db, l.server, "shop_item", columns)
	l.check(err)
	harness.Retry(l, func() error {
		var status struct {
			Tasks []struct {
				State, Trace string
				Warnings     []string
				worker.TableList
			}
		}
		_ = workertest.Call("GET", l.url+"/connectors/sink/status", nil, &status) // a new connector has none
		tasks := status.Tasks
		if len(tasks) > 0 && tasks[0].State == "FAILED" {
			return harness.Permanent(errors.New(tasks[0].Trace))
		}
		if len(tasks) == 0 || len(tasks[0].Warnings) > 0 || len(tasks[0].Tables) == 0 || tasks[0].Tables[0].Rows != int64(len(want)) {
			return fmt.Errorf("the status is %+v, with %d rows in the source", tasks, len(want))
		}
		text := l.judge.Run(l, icebergtest.InDirectory(l.dir, "shop.item"), fmt.Sprintf(printRows, strings.Join(columns, " "))).(string)
		if got := strings.Split(respell(text), "\n"); !slices.Equal(got, want) {
			return fmt.Errorf("the table has\n%.2000s\ninstead of\n%.2000s", fmt.Sprint(got), fmt.Sprint(want))
		}
		return nil
	})
}
