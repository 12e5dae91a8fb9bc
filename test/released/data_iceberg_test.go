package released

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/rows"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/test/harness"
)

// The archive of icebergFormat also has a node with two Iceberg tables in a directory. One connector appends to orders, and
// another upserts into stock. Each topic ends with a record that its table does not have yet.
const (
	icebergFormat = 7
	icebergDir    = "iceberg"
	// warehouse is a link to the tables. They name their files by absolute paths, so the link's own path can never change.
	warehouse = "/tmp/gregor-released-warehouse"
)

var (
	storedOrders = []string{"0|chair", "1|table", "2|lamp"}
	storedStock  = []string{"chair|third", "table|second"}
)

func TestStoredIcebergTablesGoOn(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(unpack(t, icebergFormat), icebergDir)
	tables := linkWarehouse(t, dir)
	check(t, tables.have(storedOrders, storedStock))

	n := startToday(t, 1, dir, "--set", "connector.files.dir="+dir)
	n.command("produce", "orders", `{"text":"shelf"}`)
	n.command("produce", "stock", "--key", "chair", `{"text":"sixth"}`)
	for _, connector := range []string{"orders", "stock"} {
		harness.Retry(t, func() error {
			if status, text := n.try("PUT /connect/connectors/"+connector+"/resume", ""); status >= 300 {
				return fmt.Errorf("resume %s: %d %s", connector, status, text)
			}
			return nil
		})
	}
	harness.Retry(t, func() error {
		return tables.have(append(storedOrders, "3|sofa", "4|shelf"), []string{"chair|sixth", "table|fifth"})
	})
}

// writeIcebergTables has a release write both tables in two commits, and leaves them and the node's directory in dir.
func writeIcebergTables(t *testing.T, binary, dir string) {
	check(t, os.MkdirAll(filepath.Join(dir, "warehouse"), 0o755))
	tables := linkWarehouse(t, dir)
	c := harness.NewCluster(t, binary)
	node := c.Add("--set=log.retention.ms=-1", "--set=connector.files.dir="+dir, "--set=offsets.topic.num.partitions=2")
	node.Dir = filepath.Join(dir, "data")
	node.Start()
	c.Env = []string{"GREGOR_CONNECT=http://" + node.HTTP + "/connect"}
	c.Run("gregor topic create orders stock -p 1 -c retention.ms=-1")
	const create = "gregor connector create name=%s topics=%[1]s connector.class=IcebergSink iceberg.catalog.warehouse=%s " +
		"iceberg.control.commit.interval-ms=1000 iceberg.tables.upsert-mode-enabled=%t"
	c.Run(create, "orders", warehouse, false)
	c.Run(create, "stock", warehouse, true)

	c.Run(`gregor produce orders '{"text":"chair"}' '{"text":"table"}'`)
	c.Run(`gregor produce stock --key-delimiter : 'chair:{"text":"first"}' 'table:{"text":"second"}'`)
	harness.Retry(t, func() error { return tables.have(storedOrders[:2], []string{"chair|first", "table|second"}) })
	c.Run(`gregor produce orders '{"text":"lamp"}' && gregor produce stock --key chair '{"text":"third"}'`)
	harness.Retry(t, func() error { return tables.have(storedOrders, storedStock) })

	for _, connector := range []string{"orders", "stock"} {
		c.Run("gregor connector pause %s", connector)
		c.Eventually("the task is paused", c.Succeeds("gregor connector status "+connector+" | grep -E '^ *0 +paused'"))
	}
	c.Run(`gregor produce orders '{"text":"sofa"}' && gregor produce stock --key table '{"text":"fifth"}'`)
	node.Stop()
	check(t, tables.have(storedOrders, storedStock))
}

// lake reads the tables in the warehouse.
type lake struct {
	*testing.T
	dir string
}

// linkWarehouse points the link at the tables in dir until the test ends. Other runs on this machine wait for their turn.
func linkWarehouse(t *testing.T, dir string) lake {
	turn := must(os.Open(filepath.Dir(warehouse)))(t)
	t.Cleanup(func() { check(t, turn.Close()) })
	check(t, syscall.Flock(int(turn.Fd()), syscall.LOCK_EX))
	if err := os.Remove(warehouse); !os.IsNotExist(err) { // a run that was killed leaves its link
		check(t, err)
	}
	check(t, os.Symlink(filepath.Join(dir, "warehouse"), warehouse))
	t.Cleanup(func() { check(t, os.Remove(warehouse)) })
	return lake{t, dir}
}

// have returns an error unless the tables have exactly these rows.
func (l lake) have(orders, stock []string) error {
	for _, table := range []struct {
		name, firstColumn string
		want              []string
	}{{"orders", "_offset", orders}, {"stock", "_key", stock}} {
		got, err := l.scan(table.name, table.firstColumn, "text")
		if err != nil || !slices.Equal(got, table.want) {
			return fmt.Errorf("the table %s has %q, want %q; error: %v", table.name, got, table.want, err)
		}
	}
	return nil
}

// positionDeletes has the columns that Iceberg's specification gives to a file of deleted positions.
var positionDeletes = &rows.Schema{Columns: []rows.Column{
	{ID: 2147483546, Name: "file_path", Required: true, Type: rows.Type{Kind: rows.String}},
	{ID: 2147483545, Name: "pos", Required: true, Type: rows.Type{Kind: rows.Long}},
}}

// scan returns two columns of a table's live rows, sorted.
func (l lake) scan(name, first, second string) (live []string, err error) {
	h := host.Host{Files: kit.Files{Users: "tests", Dir: l.dir}, Logger: slog.New(slog.DiscardHandler)}
	catalog := must(iceberg.Connect(l.Context(), h, connect.Config{iceberg.WarehouseOption: warehouse}))(l)
	defer catalog.Close()
	table, err := catalog.Load(l.Context(), iceberg.Name{Namespace: "default", Table: name})
	if err != nil {
		return nil, err
	}
	files, all := must(table.Files(l.Context()))(l), table.Schema
	var deleted []string
	for _, f := range files {
		if f.Content == iceberg.PositionDeletes {
			deleted = append(deleted, l.read(f, positionDeletes)...)
		}
	}
	for _, f := range slices.DeleteFunc(files, func(f iceberg.File) bool { return f.Content != iceberg.Data }) {
		columns := &rows.Schema{Columns: []rows.Column{all.Columns[all.Index(first)], all.Columns[all.Index(second)]}}
		for position, row := range l.read(f, columns) {
			if !slices.Contains(deleted, fmt.Sprint(f.Path, "|", position)) {
				live = append(live, row)
			}
		}
	}
	slices.Sort(live)
	return live, nil
}

// read returns the rows of a file, with | between their two columns.
func (l lake) read(f iceberg.File, columns *rows.Schema) (texts []string) {
	content := strings.NewReader(string(must(os.ReadFile(strings.TrimPrefix(f.Path, "file:")))(l)))
	check(l, must(rows.OpenFile(content, f.Bytes))(l).Scan(columns, func(row rows.Row) error {
		texts = append(texts, row[0].String()+"|"+row[1].String())
		return nil
	}))
	return texts
}
