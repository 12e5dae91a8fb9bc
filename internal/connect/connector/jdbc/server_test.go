//go:build integration

package jdbc_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

// testServer runs the tests that PostgreSQL and MariaDB have in common.
func testServer(t *testing.T, s system) {
	t.Run("repeated hour", func(t *testing.T) { testRepeatedHour(t, s) })
	t.Run("foreign keys", func(t *testing.T) { testForeignKeys(t, s) })
	t.Run("older copy", func(t *testing.T) { testOlderCopy(t, s) })
	t.Run("remedy for rounding", func(t *testing.T) { testRoundingRemedy(t, s) })
	t.Run("retyped columns", func(t *testing.T) { testRetypedColumns(t, s) })
	t.Run("rounding", func(t *testing.T) { testRounding(t, s) })
}

// testRepeatedHour reads points in time from both passes of an hour, and local times from the hour that is skipped. The
// source restarts after each batch.
func testRepeatedHour(t *testing.T, s system) {
	zoned, local, utc := "timestamptz", "timestamp", "SET TIME ZONE 'UTC'"
	if !s.is("postgresql") {
		zoned, local, utc = "timestamp", "datetime", "SET time_zone = '+00:00'"
	}
	for column, first := range map[string]time.Time{zoned: time.Date(2020, 10, 25, 0, 0, 0, 0, time.UTC), local: time.Date(2020, 3, 29, 1, 50, 0, 0, time.UTC)} {
		var rows []string
		for i := range 12 {
			rows = append(rows, fmt.Sprintf("(%d, '%s')", i, first.Add(time.Duration(i)*10*time.Minute).Format(time.DateTime)))
		}
		s.run(t, fmt.Sprintf("%s; CREATE TABLE hour_%s (id int NOT NULL, at %[2]s NOT NULL); INSERT INTO hour_%[2]s VALUES %s", utc, column, strings.Join(rows, ", ")))
		positions := map[string]map[string]any{}
		var got []connect.SourceRecord
		for range 5 {
			source := openSource(t, s, positions, map[string]string{"mode": "timestamp+incrementing", "timestamp.column.name": "at", "incrementing.column.name": "id",
				"topic.prefix": "", "table.whitelist": "hour_" + column, "db.timezone": "Europe/Berlin", "batch.max.rows": "3"})
			for _, r := range poll(t, source, 1) {
				got, positions[fmt.Sprint(r.Source)] = append(got, r), r.Position
			}
			source.Close()
		}
		if ids := field(got, "id"); ids != "0 1 2 3 4 5 6 7 8 9 10 11" {
			t.Errorf("%s: got %s", column, ids)
		}
	}
}

func testForeignKeys(t *testing.T, s system) {
	s.run(t, "CREATE TABLE parent (id int PRIMARY KEY)")
	s.run(t, "CREATE TABLE child (id int PRIMARY KEY, CONSTRAINT up FOREIGN KEY (id) REFERENCES parent (id))")
	sink := openSink(t, s, upserts())
	expectRejected(t, sink, 0, "drop the foreign key", object("child", "id", int64(1)))
	s.run(t, "ALTER TABLE child DROP CONSTRAINT up")
	put(t, sink, object("child", "id", int64(1)))
}

// testRounding checks precision.loss in both connectors.
func testRounding(t *testing.T, s system) {
	s.run(t, "CREATE TABLE rounded (id int, n decimal(10,2), at time(6)); INSERT INTO rounded VALUES (1, 1, '01:02:03.0045')")
	long, _ := connect.ParseDecimal("12.345")
	short, _ := connect.ParseDecimal("12.3400")
	options := map[string]string{"precision.loss": "fail", "mode": "bulk", "topic.prefix": "", "table.whitelist": "rounded"}
	if got := poll(t, openSource(t, s, nil, options), 1); !strings.Contains(fmt.Sprint(got[0].Err), "column at: records count whole milliseconds") {
		t.Errorf("got %v", got)
	}
	expectRejected(t, openSink(t, s, options), 0, "field n: the column keeps only 2 digits", object("rounded", "id", int64(2), "n", long), object("rounded", "id", int64(3), "n", short))
	put(t, openSink(t, s, nil), object("rounded", "id", int64(4), "n", long))
	s.expect(t, "SELECT id, n FROM rounded ORDER BY id", "1|1.00 3|12.34 4|12.35")
}

// testOlderCopy follows migrations with a table whose columns are NOT NULL.
func testOlderCopy(t *testing.T, s system) {
	s.run(t, "CREATE TABLE older (id int PRIMARY KEY, dropped text NOT NULL, nulled int NOT NULL DEFAULT 7, qty int NOT NULL DEFAULT 8)")
	migrated := changed("older", "id", 1, "nulled", nil, "qty", "2.5")
	expectRejected(t, openSink(t, s, copyOptions("auto.create", "false")), 0, "older", migrated)
	put(t, openSink(t, s, copyOptions()), migrated)
	s.run(t, "INSERT INTO older (id) VALUES (2)")
	s.expect(t, "SELECT id FROM older WHERE nulled IS NULL AND qty = 2.5 OR nulled = 7 AND qty = 8 ORDER BY id", "1 2")
	s.expect(t, "SELECT column_name FROM information_schema.columns WHERE table_name = 'older' AND is_nullable = 'NO' ORDER BY 1", "id qty")
}

// testRoundingRemedy runs the statement that the status has for a column whose type the user has chosen.
func testRoundingRemedy(t *testing.T, s system) {
	s.run(t, "CREATE TABLE chosen (id int PRIMARY KEY, price decimal(8,2) NOT NULL)")
	write := func(mode string) (warning string) {
		plugin, config := complete(t, s, "JdbcSinkConnector", copyOptions("precision.loss", mode))
		sink, err := plugin.Sink(host.With(t.Context(), host.Host{OnWarning: func(text string) { warning = text }}), config)
		if err != nil {
			t.Fatal(err)
		}
		defer sink.Close()
		put(t, sink, changed("chosen", "id", 1, "price", "0.0049"))
		return warning
	}
	if warning := write("allow"); warning != "" {
		t.Errorf("an accepted loss: %s", warning)
	}
	_, remedy, _ := strings.Cut(write("warn"), "; run ")
	statement, _, _ := strings.Cut(remedy, ", restart")
	s.expect(t, "SELECT price FROM chosen", "0.00")
	s.run(t, statement)
	if warning := write("warn"); warning != "" {
		t.Errorf("after %s: %s", statement, warning)
	}
	s.expect(t, "SELECT price FROM chosen", "0.0049")
}

// testCommitOrder commits id 2 before id 1.
func testCommitOrder(t *testing.T, p *connecttest.Postgres) {
	s := postgresOf(p)
	s.run(t, "CREATE TABLE commits (id serial)")
	slow, err := pgconn.Connect(t.Context(), fmt.Sprintf("postgres://postgres@127.0.0.1:%d/postgres", p.Port))
	if err != nil {
		t.Fatal(err)
	}
	defer slow.Close(t.Context())
	open := func(delay string) connect.Source {
		return openSource(t, s, nil, map[string]string{"mode": "incrementing", "incrementing.column.name": "id", "topic.prefix": "", "table.whitelist": "commits", "timestamp.delay.interval.ms": delay})
	}
	if err := slow.Exec(t.Context(), "BEGIN; INSERT INTO commits DEFAULT VALUES").Close(); err != nil {
		t.Fatal(err)
	}
	s.run(t, "INSERT INTO commits DEFAULT VALUES")
	if early := poll(t, open("3600000"), 4); len(early) > 0 {
		t.Errorf("got %s before the delay has passed", field(early, "id"))
	}
	source := open("50")
	got := poll(t, source, 1)
	if err := slow.Exec(t.Context(), "COMMIT").Close(); err != nil {
		t.Fatal(err)
	}
	if ids := field(append(got, read(t, source, map[string]map[string]any{}, 2)...), "id"); ids != "1 2" {
		t.Errorf("got %s", ids)
	}
}

// change is a value of a change record, and the value that a column must then have.
type change struct {
	column string
	schema *connect.Schema
	value  any
	want   string // an SQL literal
}

// testChanges writes each value in each insert mode. The database compares, in a session that is in UTC.
func testChanges(t *testing.T, s system, compare string, changes []change) {
	for _, mode := range []string{"insert", "upsert", "update"} {
		sink := openSink(t, s, upserts("insert.mode", mode, "db.timezone", "Europe/Berlin", "precision.loss", "fail"))
		var setup, checks []string
		var records []*connect.Record
		for i, c := range changes {
			table := fmt.Sprintf("%s_%d", mode, i)
			if setup = append(setup, fmt.Sprintf("CREATE TABLE %s (id int PRIMARY KEY, v %s NULL)", table, c.column)); mode != "insert" {
				setup = append(setup, "INSERT INTO "+table+" (id) VALUES (1)")
			}
			schema := structOf(connect.Field{Name: "id", Schema: of(connect.TypeInt32)}, connect.Field{Name: "v", Schema: c.schema})
			records = append(records, record(table, 0, nil, &connect.Struct{Schema: schema, Values: []any{int32(1), c.value}}))
			checks = append(checks, fmt.Sprintf("SELECT '%s' FROM %[1]s HAVING count(CASE WHEN "+compare+" THEN 1 END) <> 1", table, c.want, c.column))
		}
		s.run(t, strings.Join(setup, "; "))
		put(t, sink, records...)
		utc := map[bool]string{true: "SET TIME ZONE 'UTC'; ", false: "SET time_zone = '+00:00'; "}[s.is("postgresql")]
		s.expect(t, utc+strings.Join(checks, " UNION ALL "), "")
	}
}

func bitsOf(length int) *connect.Schema {
	schema := debezium.Named(connect.TypeBytes, "data.Bits")
	schema.Parameters = map[string]string{"length": fmt.Sprint(length)}
	return schema
}

var (
	microTimestamp, zonedTimestamp = debezium.Named(connect.TypeInt64, "time.MicroTimestamp"), debezium.Named(connect.TypeString, "time.ZonedTimestamp")
	microTime, july                = debezium.Named(connect.TypeInt64, "time.MicroTime"), time.Date(2026, 7, 1, 12, 0, 0, 0, time.UTC).UnixMicro()
)

func testPostgresChanges(t *testing.T, s system) {
	duration, date := debezium.Named(connect.TypeInt64, "time.MicroDuration"), debezium.Named(connect.TypeInt32, "time.Date")
	numeric := debezium.Named(connect.TypeStruct, "data.VariableScaleDecimal")
	numeric.Fields = []connect.Field{debezium.Field("scale", connect.TypeInt32), debezium.Field("value", connect.TypeBytes)}
	number := &connect.Struct{Schema: numeric, Values: []any{int32(3), []byte{0x30, 0x39}}}
	testChanges(t, s, "v::text = %[2]s::%[3]s::text", []change{
		{"interval", duration, int64(86400e6), "'1 day'"},
		{"interval day", duration, int64(-86400e6), "'-1 day'"},
		{"interval[]", &connect.Schema{Type: connect.TypeArray, Items: duration}, []any{int64(86400e6), int64(-1)}, "'{1 day,-0.000001 seconds}'"},
		{"timestamp", microTimestamp, int64(math.MaxInt64), "'infinity'"},
		{"timestamp", microTimestamp, july, "'2026-07-01 12:00'"},
		{"timestamptz", zonedTimestamp, "2026-10-25T00:30:00.000000Z", "'2026-10-25 00:30+00'"},
		{"timestamptz", zonedTimestamp, "-0043-03-15T12:00:00.000000Z", "'0044-03-15 12:00+00 BC'"},
		{"numeric", numeric, number, "12.345"},
		{"date", date, int32(math.MaxInt32), "'infinity'"},
		{"date", date, int32(-719469), "'0001-02-29 BC'"},
		{"time", microTime, int64(86400e6), "'24:00'"},
		{"bit(3)", bitsOf(3), []byte{1}, "'001'"},
		{"point", debezium.PointSchema, connect.NewStruct(debezium.PointSchema).Set("x", 1.5).Set("y", -2.0), "'(1.5,-2)'"},
		{"jsonb", debezium.Named(connect.TypeString, "data.Json"), "null", "'null'"},
		{"box[]", &connect.Schema{Type: connect.TypeArray, Items: of(connect.TypeString)}, []any{"(1,1),(0,0)", "(3,3),(2,2)"}, "'{(1,1),(0,0);(3,3),(2,2)}'"},
	})
	put(t, openSink(t, s, map[string]string{"auto.create": "true"}), record("created", 0, nil, connect.NewStruct(structOf(connect.Field{Name: "v", Schema: numeric})).Set("v", number)))
	s.expect(t, "SELECT v, pg_typeof(v) FROM created", "12.345|numeric")
	s.run(t, "CREATE TABLE large (id int PRIMARY KEY, n int, ia int[], fa float8[] NOT NULL); INSERT INTO large VALUES (1, 0, '{1}', '{2.5}')")
	unsent := func(items connect.Type) any {
		return debezium.DefaultPlaceholder.Value(&connect.Schema{Type: connect.TypeArray, Items: of(items)})
	}
	put(t, openSink(t, s, upserts()), object("large", "id", int64(1), "n", int64(1), "ia", unsent(connect.TypeInt32), "fa", unsent(connect.TypeFloat64)))
	s.expect(t, "SELECT * FROM large", "1|1|{1}|{2.5}")
	untyped := object("insert_0", "id", int64(2), "v", int64(86400e6))
	untyped.Headers = []connect.Header{{Name: "__debezium.context.connectorName"}}
	expectRejected(t, openSink(t, s, nil), 0, "field v: the converter has dropped the type", untyped)
}

func testMariaDBChanges(t *testing.T, s system) {
	testChanges(t, s, "v = %[2]s", []change{
		{"time", microTime, int64(123*3600+4*60+5) * 1e6, "'123:04:05'"},
		{"time", microTime, int64(-3600e6), "'-01:00:00'"},
		{"bit(9)", bitsOf(9), []byte{1, 0}, "1"},
		{"datetime", microTimestamp, july, "'2026-07-01 12:00'"},
		{"timestamp", zonedTimestamp, "2026-10-25T00:30:00Z", "'2026-10-25 00:30'"},
		{"timestamp", zonedTimestamp, "2026-10-25T01:30:00Z", "'2026-10-25 01:30'"},
		{"timestamp", of(connect.TypeString), "2026-07-01 12:00:00", "'2026-07-01 10:00'"},
		{"point", debezium.PointSchema, connect.NewStruct(debezium.PointSchema).Set("x", 1.5).Set("y", -2.0), "POINT(1.5, -2)"},
	})
}

// testPostgresSettings uses a database whose settings change the text of values.
func testPostgresSettings(t *testing.T, p *connecttest.Postgres) {
	p.Script("postgres", "CREATE DATABASE latin ENCODING 'LATIN1' LOCALE 'C' TEMPLATE template0", "ALTER DATABASE latin SET DateStyle = German",
		"ALTER DATABASE latin SET extra_float_digits = -3", "ALTER DATABASE latin SET bytea_output = escape", "ALTER DATABASE latin SET array_nulls = off")
	p.Script("latin", "CREATE TABLE t (id int PRIMARY KEY, name text, days date[], floats float8[], blobs bytea[])",
		`INSERT INTO t VALUES (1, 'M' || chr(252) || 'ller', '{2026-01-02}', '{0.30000000000000004}', ARRAY['a'::bytea])`)
	s := postgresOf(p)
	s.url = strings.Replace(s.url, "/postgres?", "/latin?", 1)
	put(t, openSink(t, s, nil), object("t", "id", int64(2), "name", "Müller", "floats", []any{nil}))
	sink := openSink(t, s, upserts())
	expectRejected(t, sink, 1, "field name: ", object("t", "id", int64(3), "name", "Müller"), object("t", "id", int64(4), "name", "日本"))
	want := `1 Müller {2026-01-02} {0.30000000000000004} {"\\x61"}|2 Müller <nil> {NULL} <nil>|3 Müller <nil> <nil> <nil>`
	if got := strings.Join(rows(t, s, "t", 3), "|"); got != want {
		t.Errorf("got %s", got)
	}
	p.Script("latin", "ALTER TABLE t ADD CHECK (length(name) = 6)")
}

// testNoEncoding reads a database without an encoding, in which one row is not UTF-8.
func testNoEncoding(t *testing.T, p *connecttest.Postgres) {
	p.Script("postgres", "CREATE DATABASE bytes ENCODING 'SQL_ASCII' LOCALE 'C' TEMPLATE template0")
	p.Script("bytes", "CREATE TABLE t (id int PRIMARY KEY, name text)", `INSERT INTO t VALUES (1, E'\xfc')`, "ALTER TABLE t ADD n int DEFAULT 1")
	s := postgresOf(p)
	s.url = strings.Replace(s.url, "/postgres?", "/bytes?", 1)
	put(t, openSink(t, s, upserts()), object("t", "id", int64(2), "name", "Müller"))
	got := poll(t, openSource(t, s, nil, map[string]string{"mode": "incrementing", "incrementing.column.name": "id", "topic.prefix": ""}), 1)
	if names := field(got, "name"); names != "error Müller" {
		t.Errorf("got %s", names)
	}
}

func testCatalog(t *testing.T, s system) {
	s.run(t, "CREATE DATABASE other; CREATE TABLE other.t (n int); INSERT INTO other.t VALUES (7)")
	if got := poll(t, openSource(t, s, nil, map[string]string{"mode": "bulk", "topic.prefix": "", "catalog.pattern": "other"}), 1); field(got, "n") != "7" {
		t.Errorf("got %v", got)
	}
}

// expectRetry checks that a write fails temporarily, and succeeds after the remedy.
func expectRetry(t *testing.T, sink connect.Sink, r *connect.Record, remedy func()) {
	t.Helper()
	var retry *connect.RetryError
	if err := sink.Put(t.Context(), []*connect.Record{r}); !errors.As(err, &retry) {
		t.Errorf("got %v, want a temporary error", err)
	}
	remedy()
	put(t, sink, r)
}

func testPostgresErrors(t *testing.T, s system) {
	s.run(t, `CREATE EXTENSION IF NOT EXISTS citext; CREATE TABLE errors (id citext PRIMARY KEY, n int, q tsquery);
		CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''unlucky''; END';
		CREATE TRIGGER refuse BEFORE INSERT ON errors FOR EACH ROW WHEN (NEW.n = 13) EXECUTE FUNCTION refuse();
		CREATE ROLE standby LOGIN SUPERUSER; ALTER ROLE standby SET default_transaction_read_only = on`)
	row := func(id string, n int64) *connect.Record { return object("errors", "id", id, "n", n) }
	sink := openSink(t, s, upserts())
	put(t, sink, row("a", 1), row("A", 2), row("a", 3))
	s.expect(t, "SELECT n FROM errors", "3")
	put(t, openSink(t, s, upserts("insert.mode", "update")), row("a", 4), row("A", 5), row("a", 6))
	s.expect(t, "SELECT n FROM errors", "6")
	var long strings.Builder
	for long.Len() < 8000 {
		long.WriteString(rand.Text())
	}
	expectRejected(t, sink, 1, "54000", row("b", 1), row(long.String(), 1))
	expectRejected(t, sink, 0, "unlucky", row("c", 13), row("d", 1))
	expectRejected(t, sink, 0, "field id: ", row("\xff", 1))
	expectRejected(t, sink, 0, "field q: ", object("errors", "id", "e", "q", "a & & b"))
	expectRetry(t, openSink(t, system{url: s.url, user: "standby"}, upserts()), row("f", 1), func() { s.run(t, "ALTER ROLE standby RESET ALL") })
	s.expect(t, "SELECT id FROM errors ORDER BY id", "a b d f")
	s.run(t, "CREATE EXTENSION IF NOT EXISTS hstore; CREATE TABLE stores (id int PRIMARY KEY, h hstore)")
	expectRejected(t, sink, 0, "field h: ", object("stores", "id", int64(1), "h", "plain"))
	s.run(t, "CREATE TABLE counted (id int PRIMARY KEY, n serial)")
	s.run(t, "ALTER SEQUENCE counted_n_seq MAXVALUE 2; SELECT setval('counted_n_seq', 2)")
	expectRetry(t, sink, object("counted", "id", int64(1)), func() { s.run(t, "ALTER SEQUENCE counted_n_seq NO MAXVALUE") })
}

func testMariaDBErrors(t *testing.T, s system) {
	s.run(t, `CREATE TABLE errors (id varchar(9) CHARACTER SET latin1 PRIMARY KEY, n double, b longblob);
		CREATE TABLE parts (id int) PARTITION BY RANGE (id) (PARTITION p VALUES LESS THAN (5));
		CREATE TABLE counted (id int AUTO_INCREMENT PRIMARY KEY); CREATE USER writer@localhost; GRANT ALL ON test.* TO writer@localhost`)
	row := func(id string, n float64) *connect.Record { return object("errors", "ID", id, "n", n) }
	sink := openSink(t, s, upserts("pk.fields", "ID"))
	put(t, sink, row("a", 1), row("A", 2), row("a", 3))
	expectRejected(t, sink, 0, "field n: the database cannot store +Inf", row("b", math.Inf(1)), row("c", 1))
	expectRejected(t, openSink(t, s, upserts("pk.fields", "ID", "insert.mode", "update")), 0, "collations", row("日本", 1))
	expectRejected(t, sink, 0, "max_allowed_packet", object("errors", "ID", "d", "b", make([]byte, 17<<20)))
	expectRejected(t, openSink(t, s, nil), 1, "no partition", object("parts", "id", int64(1)), object("parts", "id", int64(5)))
	writer := openSink(t, system{url: s.url, user: "writer"}, nil)
	s.run(t, "SET GLOBAL read_only = 1")
	expectRetry(t, writer, row("e", 1), func() { s.run(t, "SET GLOBAL read_only = 0") })
	s.expect(t, "SELECT id, n FROM errors ORDER BY id", "a|3 c|1 e|1")
	put(t, openSink(t, s, upserts()), object("counted", "id", int64(0)))
	s.expect(t, "SELECT id FROM counted", "0")
}

func testPostgresNames(t *testing.T, s system) {
	s.run(t, `CREATE DOMAIN needed AS int NOT NULL DEFAULT 7; CREATE TABLE line (id int PRIMARY KEY, n needed);
		CREATE TABLE box (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY); CREATE VIEW boxes AS SELECT * FROM box`)
	put(t, openSink(t, s, upserts()), object("line", "id", int64(1)), object("box", "id", int64(5)))
	put(t, openSink(t, s, nil), object("boxes", "id", int64(6)))
	s.expect(t, "SELECT * FROM line, box ORDER BY 3", "1|7|5 1|7|6")
	name := strings.Repeat("ü", 40)
	schema := structOf(connect.Field{Name: "id", Schema: of(connect.TypeInt32)}, connect.Field{Name: name, Schema: optional(of(connect.TypeInt32))})
	sink := openSink(t, s, upserts("auto.evolve", "true"))
	put(t, sink, record("line", 0, nil, &connect.Struct{Schema: schema, Values: []any{int32(1), int32(2)}}))
	s.expect(t, "SELECT * FROM line", "1|7|2")
	expectRejected(t, sink, 0, "both mean the column", object("line", "id", int64(1), name, int64(3), name+"2", int64(4)))
}

// testOddValues reads a table whose second row Kafka Connect's types cannot hold.
func testOddValues(t *testing.T, s system, table, want string) {
	options := map[string]string{"mode": "incrementing", "incrementing.column.name": "id", "topic.prefix": "", "table.whitelist": table}
	readAll := func() []connect.SourceRecord {
		return read(t, openSource(t, s, nil, options), map[string]map[string]any{}, 3)
	}
	got := readAll()
	if field(got, "id") != "1 error 3" || got[2].Position["incrementing"] != int64(3) ||
		!strings.Contains(got[1].Err.Error(), "the row with id=2 of the table") || !strings.Contains(got[1].Err.Error(), "column v: ") {
		t.Errorf("%s: got %v", table, got)
	}
	options["time.handling.mode"], options["numeric.mapping"] = "string", "best_fit"
	if texts := field(readAll(), "v"); texts != "<nil> "+want+" <nil>" {
		t.Errorf("%s: got %s", table, texts)
	}
}

func oddValues(t *testing.T, s system, setup string, values map[string]string) {
	for column, value := range values {
		table, _, _ := strings.Cut("odd_"+column, "(")
		s.run(t, fmt.Sprintf("%s CREATE TABLE %s (id int PRIMARY KEY, v %s NULL); INSERT INTO %[2]s VALUES (1, NULL), (2, '%[4]s'), (3, NULL)", setup, table, column, value))
		testOddValues(t, s, table, value)
	}
}

func testPostgresValues(t *testing.T, s system) {
	oddValues(t, s, "", map[string]string{"timestamp": "infinity", "date": "-infinity", "time": "24:00:00", "numeric(10,2)": "NaN"})
}

func testMariaDBValues(t *testing.T, s system) {
	oddValues(t, s, "SET sql_mode = '';", map[string]string{"date": "0000-00-00", "datetime": "2026-00-00 01:02:03", "time": "-01:00:00"})
}
