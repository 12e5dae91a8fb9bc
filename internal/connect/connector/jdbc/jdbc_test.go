package jdbc_test

import (
	"cmp"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/connector/jdbc"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// system is a database under test.
type system struct {
	url, user string
	query     func(statements string) ([]string, error) // columns are separated by "|"
}

// run runs statements, and returns the rows of the last one, separated by spaces.
func (s system) run(t *testing.T, statements string) string {
	t.Helper()
	rows, err := s.query(statements)
	if err != nil {
		t.Fatalf("%s: %v", statements, err)
	}
	return strings.Join(rows, " ")
}

func (s system) expect(t *testing.T, query, want string) {
	t.Helper()
	if got := s.run(t, query); got != want {
		t.Errorf("%s:\n got %s\nwant %s", query, got, want)
	}
}

func newSQLite(t *testing.T) system {
	file := filepath.Join(t.TempDir(), "test.db")
	db, err := sql.Open("sqlite", "file:"+file+"?_pragma=busy_timeout(10000)")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return system{url: "jdbc:sqlite:" + file, query: func(statements string) (all []string, err error) {
		if !strings.HasPrefix(statements, "SELECT") {
			_, err := db.Exec(statements)
			return nil, err
		}
		rows, err := db.Query(statements)
		if err != nil {
			return nil, err
		}
		defer rows.Close()
		names, _ := rows.Columns()
		for rows.Next() {
			row, into := make([]string, len(names)), make([]any, len(names))
			for i := range row {
				into[i] = &row[i]
			}
			if err := rows.Scan(into...); err != nil {
				return nil, err
			}
			all = append(all, strings.Join(row, "|"))
		}
		return all, rows.Err()
	}}
}

func TestSQLite(t *testing.T) {
	t.Parallel()
	testDatabase(t, newSQLite(t))
}

// TestSQLiteNumbers reads numbers that are larger or more precise than their column types suggest.
func TestSQLiteNumbers(t *testing.T) {
	file := filepath.Join(t.TempDir(), "test.db")
	db, err := sql.Open("sqlite", file)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.ExecContext(t.Context(), "CREATE TABLE numbers (a INT, b TINYINT, c FLOAT); INSERT INTO numbers VALUES (1700000000000, 1000, 0.123456789)"); err != nil {
		t.Fatal(err)
	}
	if got := rows(t, system{url: "jdbc:sqlite:" + file}, "numbers", 1); got[0] != "1700000000000 1000 0.123456789" {
		t.Errorf("got %s", got[0])
	}
}

// testDatabase runs the tests that all databases have in common.
func testDatabase(t *testing.T, s system) {
	t.Run("types", func(t *testing.T) { testTypes(t, s) })
	t.Run("upserts", func(t *testing.T) { testUpserts(t, s) })
	t.Run("updates", func(t *testing.T) { testUpdates(t, s) })
	t.Run("bad records", func(t *testing.T) { testBadRecords(t, s) })
	t.Run("missing tables and columns", func(t *testing.T) { testMissing(t, s) })
	t.Run("positions", func(t *testing.T) { testPositions(t, s) })
	t.Run("two tables", func(t *testing.T) { testTwoTables(t, s) })
	t.Run("equal timestamps", func(t *testing.T) { testSameTimes(t, s) })
	t.Run("time zones", func(t *testing.T) { testTimeZones(t, s) })
	t.Run("whole seconds", func(t *testing.T) { testWholeSeconds(t, s) })
	t.Run("repeated ids", func(t *testing.T) { testRepeatedIDs(t, s) })
	t.Run("selected tables", func(t *testing.T) { testSelection(t, s) })
	t.Run("unsent values", func(t *testing.T) { testUnsent(t, s) })
	t.Run("generated columns", func(t *testing.T) { testGenerated(t, s) })
	t.Run("defaults", func(t *testing.T) { testDefaults(t, s) })
	t.Run("distinct keys", func(t *testing.T) { testDistinctKeys(t, s) })
	t.Run("null in keys", func(t *testing.T) { testNullKeys(t, s) })
	t.Run("truncation", func(t *testing.T) { testTruncation(t, s) })
	t.Run("deletion first", func(t *testing.T) { testDeletionFirst(t, s) })
	t.Run("spelling", func(t *testing.T) { testSpelling(t, s) })
	t.Run("migrations", func(t *testing.T) { testMigrations(t, s) })
	t.Run("dotted topic", func(t *testing.T) { testDottedTopic(t, s) })
	t.Run("drops", func(t *testing.T) { testDrops(t, s) })
	t.Run("exactly once", func(t *testing.T) { testExactlyOnce(t, s) })
	t.Run("without options", func(t *testing.T) { testWithoutOptions(t, s) })
}

// complete returns a configuration with all defaults, as a worker does.
func complete(t testing.TB, s system, class string, options map[string]string) (*connect.Plugin, connect.Config) {
	t.Helper()
	for _, p := range jdbc.Plugins("1") {
		if !strings.HasSuffix(p.Class, class) {
			continue
		}
		config := connect.Config{"connection.url": s.url, "connection.user": s.user}
		maps.Copy(config, options)
		for _, o := range p.Options {
			if value, ok := options[o.Name]; ok {
				config[o.Name] = value
			} else if config[o.Name] == "" {
				config[o.Name] = o.Default
			}
		}
		return p, config
	}
	t.Fatal(class)
	return nil, nil
}

func openSink(t testing.TB, s system, options map[string]string) connect.Sink {
	t.Helper()
	p, config := complete(t, s, "JdbcSinkConnector", options)
	sink, err := p.Sink(host.With(t.Context(), host.Host{Files: kit.Files{Dir: "/"}}), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { sink.Close() })
	return sink
}

func openSource(t *testing.T, s system, positions map[string]map[string]any, options map[string]string) connect.Source {
	t.Helper()
	options["poll.interval.ms"] = cmp.Or(options["poll.interval.ms"], "10")
	p, config := complete(t, s, "JdbcSourceConnector", options)
	source, err := p.Source(t.Context(), config, func(id map[string]any) map[string]any { return positions[fmt.Sprint(id)] })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { source.Close() })
	return source
}

// read returns at least count rows from a source, and updates positions.
func read(t *testing.T, source connect.Source, positions map[string]map[string]any, count int) []connect.SourceRecord {
	t.Helper()
	var records []connect.SourceRecord
	for deadline := time.Now().Add(time.Minute); len(records) < count; {
		polled, err := source.Poll(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if time.Now().After(deadline) {
			t.Fatalf("got only %d of %d rows", len(records), count)
		}
		for _, r := range polled {
			positions[fmt.Sprint(r.Source)] = r.Position
		}
		records = append(records, polled...)
	}
	return records
}

// rows returns a table's rows as sorted strings. The table must have count rows.
func rows(t *testing.T, s system, table string, count int) []string {
	t.Helper()
	source := openSource(t, s, nil, map[string]string{"mode": "bulk", "topic.prefix": "", "table.whitelist": table})
	var result []string
	for _, r := range read(t, source, map[string]map[string]any{}, count) {
		var parts []string
		for _, v := range r.Value.(*connect.Struct).Values {
			parts = append(parts, fmt.Sprint(v))
		}
		result = append(result, strings.Join(parts, " "))
	}
	slices.Sort(result)
	return result
}

func optional(s *connect.Schema) *connect.Schema {
	s.Optional = true
	return s
}

func of(t connect.Type) *connect.Schema { return &connect.Schema{Type: t} }

func structOf(fields ...connect.Field) *connect.Schema {
	return &connect.Schema{Type: connect.TypeStruct, Fields: fields}
}

// record returns a record for the given topic.
func record(topic string, offset int, key any, value *connect.Struct) *connect.Record {
	partition, at := int32(0), int64(offset)
	r := &connect.Record{Topic: topic, Partition: &partition, Offset: &at, Key: key}
	if key != nil {
		r.KeySchema = of(connect.TypeInt32)
	}
	if value != nil {
		r.ValueSchema, r.Value = value.Schema, value
	}
	return r
}

func put(t *testing.T, sink connect.Sink, records ...*connect.Record) {
	t.Helper()
	if err := sink.Put(t.Context(), records); err != nil {
		t.Fatal(err)
	}
}

// testTypes writes all types to a new table, and reads them back.
func testTypes(t *testing.T, s system) {
	schema := structOf(
		connect.Field{Name: "id", Schema: of(connect.TypeInt32)},
		connect.Field{Name: "big", Schema: optional(of(connect.TypeInt64))},
		connect.Field{Name: "text", Schema: optional(of(connect.TypeString))},
		connect.Field{Name: "double", Schema: optional(of(connect.TypeFloat64))},
		connect.Field{Name: "yes", Schema: optional(of(connect.TypeBoolean))},
		connect.Field{Name: "bytes", Schema: optional(of(connect.TypeBytes))},
		connect.Field{Name: "price", Schema: optional(connect.DecimalSchema(2))},
		connect.Field{Name: "day", Schema: optional(connect.DateSchema())},
		connect.Field{Name: "clock", Schema: optional(connect.TimeSchema())},
		connect.Field{Name: "at", Schema: optional(connect.TimestampSchema())},
		connect.Field{Name: "list", Schema: optional(&connect.Schema{Type: connect.TypeArray, Items: of(connect.TypeString)})},
	)
	at := time.Date(2026, 2, 3, 4, 5, 6, 789e6, time.UTC)
	full := &connect.Struct{Schema: schema, Values: []any{int32(1), int64(-1 << 62), "a\tb\\c\n\"d\" 'é'", 0.1, true, []byte{0, '\\', 255},
		connect.Decimal{Unscaled: big.NewInt(-1025), Scale: 2}, time.Date(2026, 2, 3, 0, 0, 0, 0, time.UTC), time.Date(1970, 1, 1, 4, 5, 6, 0, time.UTC), at, []any{"x", `y,"z"`}}}
	empty := connect.NewStruct(schema).Set("id", int32(2))
	sink := openSink(t, s, map[string]string{"auto.create": "true"})
	put(t, sink, record("types", 0, nil, full), record("types", 1, nil, empty))

	source := openSource(t, s, nil, map[string]string{"mode": "bulk", "topic.prefix": "from-", "table.whitelist": "types"})
	got := read(t, source, map[string]map[string]any{}, 2)
	if got[0].Topic != "from-types" {
		t.Errorf("got topic %s", got[0].Topic)
	}
	for i, want := range full.Values[:10] {
		name := schema.Fields[i].Name
		value := got[0].Value.(*connect.Struct).Get(name)
		if moment, ok := value.(time.Time); ok {
			value = moment.UTC()
		}
		if fmt.Sprint(value) != fmt.Sprint(want) && !(name == "yes" && fmt.Sprint(value) == "1") {
			t.Errorf("%s: got %v, want %v", name, value, want)
		}
		if other := got[1].Value.(*connect.Struct).Get(name); i > 0 && other != nil {
			t.Errorf("%s: got %v, want null", name, other)
		}
	}
}

// testUpserts applies the same random changes to a table and to a map, and then compares the two. Halfway through, a
// field is added to the records.
func testUpserts(t *testing.T, s system) {
	before := structOf(connect.Field{Name: "id", Schema: of(connect.TypeInt32)}, connect.Field{Name: "n", Schema: of(connect.TypeInt64)})
	after := structOf(append(slices.Clone(before.Fields), connect.Field{Name: "note", Schema: optional(of(connect.TypeString))})...)
	sink := openSink(t, s, map[string]string{"insert.mode": "upsert", "pk.mode": "record_key", "pk.fields": "id", "delete.enabled": "true", "auto.create": "true", "auto.evolve": "true", "batch.size": "70"})
	random := rand.New(rand.NewPCG(1, 2))
	want := map[int32]string{}
	for round := range 8 {
		var records []*connect.Record
		for i := range 100 {
			id, n := 50_000_000*random.Int32N(40), random.Int64()
			switch {
			case random.IntN(5) == 0:
				delete(want, id)
				records = append(records, record("upserts", i, id, nil))
			case round < 4:
				want[id] = fmt.Sprintf("%d %d <nil>", id, n)
				records = append(records, record("upserts", i, id, connect.NewStruct(before).Set("id", id).Set("n", n)))
			default:
				want[id] = fmt.Sprintf("%d %d new", id, n)
				records = append(records, record("upserts", i, id, connect.NewStruct(after).Set("id", id).Set("n", n).Set("note", "new")))
			}
		}
		put(t, sink, records...)
	}
	if got := rows(t, s, "upserts", len(want)); !slices.Equal(got, slices.Sorted(maps.Values(want))) {
		t.Errorf("got  %q\nwant %q", got, slices.Sorted(maps.Values(want)))
	}
}

func testUpdates(t *testing.T, s system) {
	schema := structOf(connect.Field{Name: "id", Schema: of(connect.TypeInt32)}, connect.Field{Name: "n", Schema: of(connect.TypeInt64)})
	row := func(id int32, n int64) *connect.Record {
		return record("updates", 0, nil, connect.NewStruct(schema).Set("id", id).Set("n", n))
	}
	keys := map[string]string{"pk.mode": "record_value", "pk.fields": "id", "auto.create": "true"}
	put(t, openSink(t, s, keys), row(1, 1), row(2, 2))
	keys["insert.mode"] = "update"
	put(t, openSink(t, s, keys), row(2, 5), row(3, 6))
	if got := rows(t, s, "updates", 2); !slices.Equal(got, []string{"1 1", "2 5"}) {
		t.Errorf("got %q", got)
	}
}

// testBadRecords checks that the sink rejects only the records that the database does not accept.
func testBadRecords(t *testing.T, s system) {
	schema := structOf(connect.Field{Name: "id", Schema: of(connect.TypeInt32)})
	sink := openSink(t, s, map[string]string{"pk.mode": "record_value", "pk.fields": "id", "auto.create": "true"})
	var records []*connect.Record
	for i := range 50 {
		records = append(records, record("bad", i, nil, connect.NewStruct(schema).Set("id", int32(i))))
	}
	records[7] = record("bad", 7, nil, connect.NewStruct(schema).Set("id", int32(3))) // duplicate key
	records[30] = record("bad", 30, nil, nil)
	err := sink.Put(t.Context(), records)
	var rejected connect.Rejected
	if !errors.As(err, &rejected) || !reflect.DeepEqual(slices.Sorted(maps.Keys(rejected)), []int{7, 30}) {
		t.Fatalf("got %v", err)
	}
	if got := rows(t, s, "bad", 48); len(got) != 48 {
		t.Errorf("got %d rows", len(got))
	}
	put(t, sink, record("bad", 50, nil, connect.NewStruct(schema).Set("id", int32(50))))
}

// testMissing checks the errors for tables and columns that the connector may not create.
func testMissing(t *testing.T, s system) {
	schema := structOf(connect.Field{Name: "id", Schema: of(connect.TypeInt32)})
	wider := structOf(append(slices.Clone(schema.Fields), connect.Field{Name: "more", Schema: of(connect.TypeString)})...)
	first, second := connect.NewStruct(schema).Set("id", int32(1)), connect.NewStruct(wider).Set("id", int32(1)).Set("more", "x")
	expect := func(options map[string]string, value any, want string) {
		t.Helper()
		r := record("missing", 0, nil, nil)
		r.Value = value
		if err := openSink(t, s, options).Put(t.Context(), []*connect.Record{r}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	create := map[string]string{"auto.create": "true"}
	expect(nil, first, "the table missing does not exist; create it, or set auto.create=true")
	expect(create, map[string]any{"id": int64(1)}, "value.converter.schemas.enable=true")
	expect(create, "text", "the record has no fields")
	put(t, openSink(t, s, create), record("missing", 0, nil, first))
	expect(create, second, "the table missing lacks the columns more; add them, or set auto.evolve=true")
	expect(map[string]string{"auto.evolve": "true"}, second, "make the field optional")
	put(t, openSink(t, s, nil), &connect.Record{Topic: "missing", Value: map[string]any{"id": int64(2)}}) // no schema: the types come from the table
	if got := rows(t, s, "missing", 2); !slices.Equal(got, []string{"1", "2"}) {
		t.Errorf("got %q", got)
	}
}

// testPositions restarts a source while a table grows and gains a column.
func testPositions(t *testing.T, s system) {
	schema := structOf(connect.Field{Name: "id", Schema: of(connect.TypeInt64)})
	wider := structOf(append(slices.Clone(schema.Fields), connect.Field{Name: "more", Schema: optional(of(connect.TypeString))})...)
	sink := openSink(t, s, map[string]string{"auto.create": "true", "auto.evolve": "true", "pk.mode": "record_value", "pk.fields": "id"})
	next := int64(1)
	grow := func(schema *connect.Schema) {
		for range 10 {
			row := connect.NewStruct(schema).Set("id", next)
			if len(row.Values) > 1 {
				row.Set("more", "x")
			}
			put(t, sink, record("positions", int(next), nil, row))
			next++
		}
	}
	positions := map[string]map[string]any{}
	options := map[string]string{"mode": "incrementing", "incrementing.column.name": "id", "topic.prefix": "", "table.whitelist": "positions", "batch.max.rows": "3"}
	grow(schema)
	var got []connect.SourceRecord
	source := openSource(t, s, positions, options)
	got = append(got, read(t, source, positions, 4)...)
	source.Close()
	source = openSource(t, s, positions, options)
	grow(schema)
	got = append(got, read(t, source, positions, 20-len(got))...)
	grow(wider)
	got = append(got, read(t, source, positions, 30-len(got))...)
	for i, r := range got {
		row := r.Value.(*connect.Struct)
		if row.Get("id") != int64(i+1) || (row.Get("more") == "x") != (i >= 20) {
			t.Errorf("row %d is %v", i+1, row.Values)
		}
	}
}

// testTwoTables checks that a source reads all rows of a table without pauses, even if other tables have nothing new.
func testTwoTables(t *testing.T, s system) {
	schema := structOf(connect.Field{Name: "id", Schema: of(connect.TypeInt64)})
	sink := openSink(t, s, map[string]string{"auto.create": "true"})
	put(t, sink, record("one_row", 1, nil, connect.NewStruct(schema).Set("id", int64(1))))
	for i := range 30 {
		put(t, sink, record("thirty_rows", i+1, nil, connect.NewStruct(schema).Set("id", int64(i+1))))
	}
	source := openSource(t, s, nil, map[string]string{"mode": "incrementing", "incrementing.column.name": "id", "topic.prefix": "",
		"table.whitelist": "one_row,thirty_rows", "batch.max.rows": "4", "poll.interval.ms": "3600000"})
	read(t, source, map[string]map[string]any{}, 31)
}

// testSameTimes checks that a source does not miss rows with equal timestamps.
func testSameTimes(t *testing.T, s system) {
	schema := structOf(connect.Field{Name: "id", Schema: of(connect.TypeInt64)}, connect.Field{Name: "changed", Schema: connect.TimestampSchema()})
	sink := openSink(t, s, map[string]string{"auto.create": "true"})
	for i := range 30 {
		put(t, sink, record("times", i, nil, connect.NewStruct(schema).Set("id", int64(i)).Set("changed", time.Unix(int64(1e9+i/10), 0))))
	}
	for _, mode := range []string{"timestamp", "timestamp+incrementing"} {
		positions := map[string]map[string]any{}
		options := map[string]string{"mode": mode, "timestamp.column.name": "changed", "incrementing.column.name": "id", "topic.prefix": "", "table.whitelist": "times", "batch.max.rows": "4"}
		seen := map[any]bool{}
		for len(seen) < 30 { // the source is restarted after each batch
			source := openSource(t, s, positions, options)
			for range 4 {
				for _, r := range read(t, source, positions, 1) {
					seen[r.Value.(*connect.Struct).Get("id")] = true
				}
				if len(seen) == 30 {
					break
				}
			}
			source.Close()
		}
	}
}

// testTimeZones checks that a source reads times in db.timezone if they have no time zone of their own, and that it
// resumes correctly from a position with such a time.
func testTimeZones(t *testing.T, s system) {
	schema := structOf(connect.Field{Name: "id", Schema: of(connect.TypeInt64)}, connect.Field{Name: "changed", Schema: connect.TimestampSchema()})
	for table, zone := range map[string]string{"east": "Asia/Tokyo", "west": "America/New_York"} {
		sink := openSink(t, s, map[string]string{"auto.create": "true", "db.timezone": zone})
		var source connect.Source
		positions := map[string]map[string]any{}
		for i := range 3 {
			at := time.Date(2020, 2, 3, i, 0, 0, 0, time.UTC)
			put(t, sink, record(table, i, nil, connect.NewStruct(schema).Set("id", int64(i)).Set("changed", at)))
			if source == nil {
				source = openSource(t, s, positions, map[string]string{"mode": "timestamp", "timestamp.column.name": "changed", "topic.prefix": "", "table.whitelist": table, "db.timezone": zone})
			}
			row := read(t, source, positions, 1)[0].Value.(*connect.Struct)
			if got := row.Get("changed").(time.Time); row.Get("id") != int64(i) || !got.Equal(at) {
				t.Errorf("%s: got row %v with %v, want row %d with %v", zone, row.Get("id"), got, i, at)
			}
		}
	}
}

// TestFilesAreKnown checks that the worker learns which files a connector opens.
func TestFilesAreKnown(t *testing.T) {
	file := jdbc.Plugins("1")[0].Options[0].File
	for url, want := range map[string]string{"jdbc:sqlite:/etc/x": "/etc/x", "jdbc:postgresql://db/shop?sslrootcert=/etc/y": "/etc/y", "jdbc:mysql://db/shop": ""} {
		if got := file(url); got != want {
			t.Errorf("%s: got %q", url, got)
		}
	}
	p, config := complete(t, system{url: "jdbc:sqlite:" + filepath.Join(t.TempDir(), "test.db")}, "JdbcSourceConnector", map[string]string{"mode": "bulk", "topic.prefix": "x", "query": "SELECT 1; ATTACH DATABASE '/etc/x' AS x"})
	if _, err := p.Source(t.Context(), config, func(map[string]any) map[string]any { return nil }); err == nil {
		t.Error("a query can open other files")
	}
}

func TestAddresses(t *testing.T) {
	check := jdbc.Plugins("1")[0].Options[0].Check
	for _, url := range []string{"jdbc:postgresql://db/shop", "jdbc:postgresql://[::1]:5432/shop?user=a", "jdbc:mariadb://db:3306/shop", "jdbc:mysql://db/shop", "jdbc:sqlite:/tmp/x"} {
		if err := check(url); err != nil {
			t.Errorf("%s: %v", url, err)
		}
	}
	for _, url := range []string{"", "postgresql://db/shop", "jdbc:oracle:thin:@db:1521:x", "jdbc:sqlserver://db", "jdbc:postgresql:shop"} {
		if err := check(url); err == nil {
			t.Errorf("%s is accepted", url)
		}
	}
}

// putAndCount writes records to a new SQLite database, and counts the rows of table t that meet a condition.
func putAndCount(t *testing.T, options map[string]string, condition string, records ...*connect.Record) (count int) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "test.db")
	options["auto.create"] = "true"
	if err := openSink(t, system{url: "jdbc:sqlite:" + file}, options).Put(t.Context(), records); err != nil {
		t.Fatal(err)
	}
	db, err := sql.Open("sqlite", file)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if err := db.QueryRowContext(t.Context(), "SELECT COUNT(*) FROM t WHERE "+condition).Scan(&count); err != nil {
		t.Fatal(err)
	}
	return count
}

// nullStatus returns a record for table t. Its only field is null, and has a default.
func nullStatus(origin string) *connect.Record {
	status := &connect.Schema{Type: connect.TypeString, Optional: true, Default: "new"}
	schema := &connect.Schema{Type: connect.TypeStruct, Fields: []connect.Field{{Name: "status", Schema: status}}}
	return &connect.Record{Topic: "t", Origin: origin, Partition: new(int32), Offset: new(int64),
		ValueSchema: schema, Value: connect.NewStruct(schema)}
}

// TestRoutedRecordsKeepTheirIdentity writes records from two topics that a transformation has routed to one topic.
func TestRoutedRecordsKeepTheirIdentity(t *testing.T) {
	options := map[string]string{"pk.mode": "kafka", "insert.mode": "upsert"}
	if n := putAndCount(t, options, "TRUE", nullStatus("eu"), nullStatus("us")); n != 2 {
		t.Errorf("got %d rows, want 2", n)
	}
}

func TestNullCanStayNull(t *testing.T) {
	for replace, condition := range map[string]string{"true": "status = 'new'", "false": "status IS NULL"} {
		if putAndCount(t, map[string]string{"replace.null.with.default": replace}, condition, nullStatus("t")) != 1 {
			t.Errorf("replace.null.with.default=%s: no row with %s", replace, condition)
		}
	}
}
