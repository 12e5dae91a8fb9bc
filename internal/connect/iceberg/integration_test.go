//go:build integration

package iceberg

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/rows"
	"github.com/gregorhq/gregor/internal/connect/testkit/icebergtest"
)

// insert commits a file for each row.
func insert(t *testing.T, table *Table, all ...rows.Row) *Table {
	for _, row := range all {
		f := File{Path: table.NewFilePath(), Partition: must(must(table.Partitioner()).Of(row))}
		out := must(table.Storage.Create(t.Context(), f.Path))
		w := must(rows.NewWriter(out, table.Schema, rows.WriterOptions{Codec: "zstd"}))
		check(w.Write(row))
		f.FileStats = must(w.Close())
		check(out.Close())
		table = must(table.Commit(t.Context(), Change{Added: []File{f}}))
	}
	return table
}

type scanner func(testing.TB, icebergtest.Table, icebergtest.Scan) []icebergtest.Row

func (scan scanner) wantIDs(t *testing.T, table icebergtest.Table, filter, want string) {
	t.Helper()
	var ids []int64
	for _, row := range scan(t, table, icebergtest.Scan{Filter: filter, Columns: []string{"id"}}) {
		ids = append(ids, row["id"].(int64))
	}
	if slices.Sort(ids); fmt.Sprint(ids) != want {
		t.Errorf("%s where %s: got %v, want %s", table.Name, filter, ids, want)
	}
}

// partitionCases have a value, its literal, and a different value.
var partitionCases = []struct {
	kind, by, literal string
	value, other      any
}{
	{"boolean", "c", "true", true, false},
	{"int", "c bucket(c,999) truncate(c,7)", "-300", int32(-300), int32(5)},
	{"long", "c bucket(c,999) truncate(c,7)", "-5000000000", -5000000000, 5},
	{"float", "c", "1.5", float32(1.5), float32(-2)},
	{"double", "c", "-1.5", -1.5, math.NaN()},
	{"decimal(9,2)", "c bucket(c,999) truncate(c,50)", "-1.29", int32(-129), int32(128)},
	{"decimal(38,2)", "c bucket(c,999) truncate(c,50)", "2.55", [16]byte{15: 255}, [16]byte{13: 1}},
	{"string", "c bucket(c,999) truncate(c,2)", "'äöü'", "äöü", ""},
	{"date", "c year(c) month(c) day(c) bucket(c,999)", "'1969-12-31'", int32(-1), int32(20000)},
	{"timestamp", "c month(c) hour(c)", "'1969-12-31T23:59:59.999999'", -1, 1 << 50},
	{"timestamptz", "c year(c) day(c) bucket(c,999)", "'1970-01-02T00:00:00+00:00'", 24 * microsPerHour, -1 << 50},
}

// testPartitions has an engine find rows by their partitions, in a merged manifest and in a new one.
func testPartitions(t *testing.T, scan scanner) {
	c := inDirectory(t, t.TempDir())
	for i, test := range partitionCases {
		for j, by := range strings.Fields(test.by) {
			name := Name{"a", fmt.Sprint("t", i, "_", j)}
			table := must(c.Create(t.Context(), name, Definition{Schema: schemaOf("id long", "c "+test.kind), PartitionBy: by}))
			table = insert(t, table, slices.Repeat([]rows.Row{rowOf(0, test.other)}, 6)...)
			insert(t, table, rowOf(1, test.value), rowOf(2, nil), rowOf(3, test.value))
			scan.wantIDs(t, icebergtest.InDirectory(c.Directory(), name.String()), "c = "+test.literal, "[1 3]")
			scan.wantIDs(t, icebergtest.InDirectory(c.Directory(), name.String()), "c is null", "[2]")
		}
	}
}

func TestPyIcebergFindsPartitions(t *testing.T) {
	testPartitions(t, icebergtest.StartPyIceberg(t).Scan)
}

func TestApachesCatalog(t *testing.T) {
	ctx, python, servers := t.Context(), icebergtest.StartPyIceberg(t), icebergtest.StartServers(t)
	c, theirs := must(newClient(t, "", servers.Config())), servers.Table(orders.String())
	wantError(t, errorOf(c.Load(ctx, orders)), ErrNoTable.Error())
	definition := Definition{Schema: schemaOf("id long", "größe int"), PartitionBy: "truncate(größe,10)"}
	definition.Schema.Columns[1].ID = 9 // the catalog numbers it anew
	stale := must(c.Create(ctx, orders, definition))
	wantError(t, errorOf(c.Create(ctx, orders, definition)), ErrExists.Error())
	insert(t, stale, rowOf(1, int32(-1)))
	wantError(t, errorOf(stale.Commit(ctx, Change{})), ErrConflict.Error())
	wantError(t, errorOf(stale.Evolve(ctx, stale.Schema, start)), ErrConflict.Error())

	python.Run(t, theirs, `table.append(pa.table({"id": [2], "größe": pa.array([-2], pa.int32())}))
table.manage_snapshots().create_tag(table.current_snapshot().snapshot_id, "kept").commit()`)
	table := c.load()
	tagged, wider := table.Current.ID, schemaOf("id long", "größe long", "note string")
	wider.Columns[0].ID, wider.Columns[1].ID = 1, 2
	table = must(table.Evolve(ctx, wider, start))
	for id := 3; id <= 9; id++ {
		table = insert(t, table, rowOf(id, -id, "new"))
	}
	files := must(table.Files(ctx))
	if slices.ContainsFunc(files, func(f File) bool { return f.Partition != files[0].Partition }) {
		t.Errorf("the partitions differ: %v", files)
	}
	table = must(table.Commit(ctx, Change{Operation: "delete", Removed: files[:1]}))
	table = must(must(table.Commit(ctx, Change{})).Expire(ctx, Retention{}, later))
	if _, err := table.Storage.ReadFile(ctx, files[0].Path); len(table.Snapshots) != 2 || !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%d snapshots remain, and reading the removed file gives %v", len(table.Snapshots), err)
	}
	scanner(python.Scan).wantIDs(t, theirs, "id > 1", "[2 3 4 5 6 7 8]")
	if found := python.Scan(t, theirs, icebergtest.Scan{Snapshot: tagged}); len(found) != 2 {
		t.Errorf("the tag has %v", found)
	}
	testLargeFile(t, table)
	testLargeFile(t, inDirectory(t, t.TempDir()).create())

	python.Run(t, theirs, `catalog.drop_table("shop.orders")`)
	wantError(t, errorOf(table.Commit(ctx, Change{})), ErrConflict.Error())
	must(c.Create(ctx, orders, definition))
	wantError(t, errorOf(stale.Commit(ctx, Change{})), ErrConflict.Error())
}

func testLargeFile(t *testing.T, table *Table) {
	content, path := make([]byte, 11<<20), table.NewFilePath()
	must(rand.Read(content))
	w := must(table.Storage.Create(t.Context(), path))
	for chunk := range slices.Chunk(content, 777_777) {
		must(w.Write(chunk))
	}
	check(w.Close())
	got := make([]byte, len(content))
	n, err := must(table.Storage.Open(t.Context(), path, int64(len(content)))).ReadAt(got, 5)
	if err != io.EOF || !bytes.Equal(got[:n], content[5:]) {
		t.Errorf("%s differs: %d bytes, %v", path, n, err)
	}
	wantError(t, errorOf(must(table.Storage.Open(t.Context(), path, 1<<30)).ReadAt(got, 5)), "shorter than its table says")
}

func TestSparkSharesTables(t *testing.T) {
	ctx, servers := t.Context(), icebergtest.StartServers(t)
	spark, c, theirs := icebergtest.StartSpark(t, servers), must(newClient(t, "", servers.Config())), servers.Table(orders.String())
	spark.SQL(t, "CREATE NAMESPACE shop")
	spark.SQL(t, `CREATE TABLE shop.orders (id bigint, price decimal(9,2)) USING iceberg PARTITIONED BY (truncate(1000, price))
TBLPROPERTIES ('format-version'='1', 'write.avro.compression-codec'='zstd', 'write.manifest.compression-codec'='zstd')`)
	spark.SQL(t, "INSERT INTO shop.orders VALUES (1, -0.01), (2, -0.02), (3, -0.03)")
	wantError(t, errorOf(c.load().Commit(ctx, Change{})), "has format version 1")
	spark.SQL(t, "ALTER TABLE shop.orders SET TBLPROPERTIES ('format-version'='2', 'write.delete.mode'='merge-on-read')")
	insert(t, c.load(), rowOf(4, int32(-4)))
	spark.SQL(t, "DELETE FROM shop.orders WHERE id = 2")

	const entries = "SELECT snapshot_id, sequence_number, file_sequence_number, data_file FROM shop.orders.entries " +
		"WHERE sequence_number < 3 ORDER BY sequence_number"
	before, table := spark.SQL(t, entries), c.load()
	for id := 5; id <= 11; id++ {
		table = insert(t, table, rowOf(id, int32(-id)))
	}
	table = must(table.Expire(ctx, Retention{}, later))
	if after := spark.SQL(t, entries); len(must(table.manifests(ctx, table.Current))) != 3 || !reflect.DeepEqual(before, after) {
		t.Errorf("the merge changed\n%v to\n%v", before, after)
	}
	scanner(spark.Scan).wantIDs(t, theirs, "price > -0.06", "[1 3 4 5]")

	spark.SQL(t, "CALL system.rewrite_data_files('shop.orders')")
	spark.SQL(t, "ALTER TABLE shop.orders ADD PARTITION FIELD bucket(4, id)")
	table = must(insert(t, c.load(), rowOf(12, nil)).Expire(ctx, Retention{}, later))
	if sums := measure(must(table.Files(ctx))); sums["data-files"] != 2 || len(c.warnings) > 0 {
		t.Errorf("after the compaction: %v, %q", sums, c.warnings)
	}
	scanner(spark.Scan).wantIDs(t, theirs, "", "[1 3 4 5 6 7 8 9 10 11 12]")
	testPartitions(t, spark.Scan)

	const nested = "CREATE TABLE shop.nested USING iceberg AS " +
		"SELECT map('a', array(1.5d, null)) m, struct(x'ff' b, 0.10 d, date'1969-12-31' t) s"
	spark.SQL(t, nested)
	want := []icebergtest.Row{{"m": []icebergtest.Entry{{Key: "a", Value: []any{1.5, nil}}},
		"s": icebergtest.Row{"b": []byte{0xff}, "d": icebergtest.Decimal("0.10"), "t": int64(-1)}}}
	table = must(c.Load(ctx, Name{"shop", "nested"}))
	must(table.Evolve(ctx, &rows.Schema{Columns: slices.Concat(table.Schema.Columns, schemaOf("more int").Columns)}, start))
	for _, scan := range []scanner{spark.Scan, icebergtest.StartPyIceberg(t).Scan} {
		if got := scan(t, servers.Table("shop.nested"), icebergtest.Scan{Columns: []string{"m", "s"}}); !reflect.DeepEqual(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}
