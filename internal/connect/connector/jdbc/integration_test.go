//go:build integration

package jdbc_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/jdbc"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
)

func TestPostgreSQL(t *testing.T) {
	t.Parallel()
	p := connecttest.StartPostgres(t)
	s := postgresOf(p)
	testDatabase(t, s)
	testServer(t, s)
	for name, test := range map[string]func(*testing.T, system){
		"objects": testObjects, "change records": testPostgresChanges, "errors": testPostgresErrors, "names": testPostgresNames, "odd values": testPostgresValues,
		"inheritance": testInheritance, "hidden rows": testHiddenRows, "key of an extension": testKeyOfExtension,
		"retyped timestamps": testRetypedTimestamps, "chosen types": testChosenTypes, "remedy for a retype": testRetypeRemedy,
	} {
		t.Run(name, func(t *testing.T) { test(t, s) })
	}
	t.Run("losses", func(t *testing.T) { testPostgresLosses(t, s) })
	t.Run("settings", func(t *testing.T) { testPostgresSettings(t, p) })
	t.Run("no encoding", func(t *testing.T) { testNoEncoding(t, p) })
	t.Run("commit order", func(t *testing.T) { testCommitOrder(t, p) })
}

// testObjects checks that a nested struct is stored as JSON, whether the sink uses COPY or INSERT.
func testObjects(t *testing.T, s system) {
	address := structOf(connect.Field{Name: "city", Schema: of(connect.TypeString)})
	schema := structOf(connect.Field{Name: "id", Schema: of(connect.TypeInt32)}, connect.Field{Name: "address", Schema: address})
	for i, mode := range []string{"insert", "upsert"} {
		sink := openSink(t, s, map[string]string{"insert.mode": mode, "pk.mode": "record_value", "pk.fields": "id", "auto.create": "true"})
		put(t, sink, record("objects", 0, nil, connect.NewStruct(schema).Set("id", int32(i)).Set("address", connect.NewStruct(address).Set("city", `"x"`))))
	}
	if rows, err := s.query("SELECT address->>'city' FROM objects"); err != nil || strings.Join(rows, " ") != `"x" "x"` {
		t.Errorf("got %q, %v", rows, err)
	}
}

func TestMariaDB(t *testing.T) {
	t.Parallel()
	s := mariadbOf(connecttest.StartMariaDB(t))
	testDatabase(t, s)
	testServer(t, s)
	t.Run("change records", func(t *testing.T) { testMariaDBChanges(t, s) })
	t.Run("errors", func(t *testing.T) { testMariaDBErrors(t, s) })
	t.Run("odd values", func(t *testing.T) { testMariaDBValues(t, s) })
	t.Run("catalog", func(t *testing.T) { testCatalog(t, s) })
	t.Run("hidden columns", func(t *testing.T) { testHiddenColumns(t, s) })
}

func TestMySQL(t *testing.T) {
	t.Parallel()
	s := mariadbOf(connecttest.StartMySQL(t))
	t.Run("upserts", func(t *testing.T) { testUpserts(t, s) })
	t.Run("defaults", func(t *testing.T) { testDefaults(t, s) })
	t.Run("distinct keys", func(t *testing.T) { testDistinctKeys(t, s) })
	t.Run("spelling", func(t *testing.T) { testSpelling(t, s) })
	t.Run("drops", func(t *testing.T) { testDrops(t, s) })
	t.Run("truncation", func(t *testing.T) { testTruncation(t, s) })
	t.Run("foreign keys", func(t *testing.T) { testForeignKeys(t, s) })
	t.Run("losses", func(t *testing.T) { testMySQLLosses(t, s) })
	t.Run("hidden columns", func(t *testing.T) { testHiddenColumns(t, s) })
	t.Run("exactly once", func(t *testing.T) { testExactlyOnce(t, s) })
	t.Run("without options", func(t *testing.T) { testWithoutOptions(t, s) })
	t.Run("required key", func(t *testing.T) { testRequiredPrimaryKey(t, s) })
}

func testPostgresLosses(t *testing.T, s system) {
	zonedTime, document := debezium.Named(connect.TypeString, "time.ZonedTime"), debezium.Named(connect.TypeString, "data.Json")
	testLosses(t, s,
		decimalFor("real", "1234567.89", "lost"),
		decimalFor("real", "0.1", "kept"),
		pairing{"time", zonedTime, "12:00:00+02:00", "lost"},
		pairing{"timetz", zonedTime, "12:00:00+02:00", "kept"},
		pairing{"time", connect.TimestampSchema(), time.UnixMilli(1700000000123), "lost"},
		pairing{"jsonb", document, `{"b": 1e2, "a": 12345678901234567890.123456789}`, "kept"},
		pairing{"jsonb", document, `{"a": 1, "a": 2}`, "changed"},
		pairing{"real[]", &connect.Schema{Type: connect.TypeArray, Items: of(connect.TypeInt32)}, []any{int32(16777217)}, "lost"},
		textFor("timestamp", "2024-02-29T12:00:00+02:00", "lost"),
		textFor("timestamp", "2024-02-29T12:00:00Z", "kept"),
		textFor("date", "2024-02-29 12:00:00", "lost"),
		textFor("varchar(3)", "abc  ", "changed"),
		textFor("name", strings.Repeat("x", 64), "changed"),
		textFor("interval[]", "{P1Y-2DT3.5S,PT0S,PT-1H}", "kept"),
		textFor("interval(0)[]", "{PT3.5S}", "changed"),
		textFor("tstzrange", `["2026-10-25 02:30:00+02",)`, "kept"))
}

func testMySQLLosses(t *testing.T, s system) {
	document := debezium.Named(connect.TypeString, "data.Json")
	testLosses(t, s,
		decimalFor("float", "1234567.89", "lost"),
		pairing{"json", document, `{"n": 12345678901234567890.123456789}`, "lost"},
		pairing{"json", document, `{"b": 18446744073709551615, "a": [0.10, "12345678901234567890.123456789"]}`, "kept"},
		pairing{"year", of(connect.TypeInt32), int32(42), "changed"},
		pairing{"binary(3)", of(connect.TypeBytes), []byte{1}, "changed"},
		textFor("enum('a')", "A", "changed"))
}

func postgresOf(p *connecttest.Postgres) system {
	return system{url: fmt.Sprintf("jdbc:postgresql://127.0.0.1:%d/postgres?sslmode=disable", p.Port), user: "postgres", query: p.Query}
}

func mariadbOf(m *connecttest.MariaDB) system {
	return system{url: fmt.Sprintf("jdbc:mariadb://127.0.0.1:%d/test", m.Port), user: "root", query: m.Query}
}

// TestTableReachesOtherDatabase copies a table from PostgreSQL to MariaDB. Along the way, a column is added, both
// servers crash, and the worker restarts.
func TestTableReachesOtherDatabase(t *testing.T) {
	t.Parallel()
	from, to := connecttest.StartPostgres(t), connecttest.StartMariaDB(t)
	from.Run("CREATE TABLE orders (id serial PRIMARY KEY, item text NOT NULL, price numeric(8,2))")
	broker := gregortest.Start(t)
	url, stop := workertest.Start(t, broker.Addr(), jdbc.Plugins("1")...)
	connecttest.Create(t, url, "read", map[string]string{
		"connector.class": "JdbcSource", "connection.url": postgresOf(from).url, "connection.user": "postgres", "topic.prefix": "shop_",
		"mode": "incrementing", "incrementing.column.name": "id", "poll.interval.ms": "50", "table.whitelist": "orders",
		"transforms": "key,id", "transforms.key.type": "org.apache.kafka.connect.transforms.ValueToKey", "transforms.key.fields": "id",
		"transforms.id.type": "org.apache.kafka.connect.transforms.ExtractField$Key", "transforms.id.field": "id",
	})
	connecttest.Create(t, url, "write", map[string]string{
		"connector.class": "JdbcSink", "connection.url": mariadbOf(to).url, "connection.user": "root", "topics": "shop_orders", "table.name.format": "orders",
		"insert.mode": "upsert", "pk.mode": "record_key", "pk.fields": "id", "auto.create": "true", "auto.evolve": "true",
	})
	arrived := func(want string) {
		t.Helper()
		connecttest.Eventually(t, func() bool {
			rows, err := to.Query("SELECT * FROM orders ORDER BY id")
			return err == nil && strings.Join(rows, "\n") == want
		}, "these rows did not arrive:\n"+want)
	}
	from.Run("INSERT INTO orders (item, price) VALUES ('tea', 2.50), ('milk', NULL)")
	want := "1|tea|2.50\n2|milk|NULL"
	arrived(want)
	to.Kill()
	from.Run("ALTER TABLE orders ADD note text;\nINSERT INTO orders (item, price, note) VALUES ('salt', 1, 'sea')")
	to.Start()
	want = "1|tea|2.50|NULL\n2|milk|NULL|NULL\n3|salt|1.00|sea"
	arrived(want)
	from.Kill()
	stop()
	from.Start()
	workertest.Start(t, broker.Addr(), jdbc.Plugins("1")...)
	from.Run("INSERT INTO orders (id, item) VALUES (100, 'oil')")
	arrived(want + "\n100|oil|NULL|NULL")
}

// BenchmarkCopy writes rows to PostgreSQL with the sink, and the same rows with psql.
func BenchmarkCopy(b *testing.B) {
	const batch, batches = 2000, 100
	p := connecttest.StartPostgres(b)
	p.Run("CREATE TABLE a (id bigint, name text, price float8, at timestamp);\nCREATE TABLE b (LIKE a)")
	schema := structOf(connect.Field{Name: "id", Schema: of(connect.TypeInt64)}, connect.Field{Name: "name", Schema: of(connect.TypeString)},
		connect.Field{Name: "price", Schema: of(connect.TypeFloat64)}, connect.Field{Name: "at", Schema: connect.TimestampSchema()})
	records := make([]*connect.Record, batch)
	var text bytes.Buffer
	for i := range records {
		at, name, price := time.Unix(int64(1.7e9)+int64(i), 0).UTC(), fmt.Sprintf("a product with the number %d", i), float64(i)/100
		records[i] = record("a", i, nil, connect.NewStruct(schema).Set("id", int64(i)).Set("name", name).Set("price", price).Set("at", at))
		fmt.Fprintf(&text, "%d\t%s\t%v\t%s\n", i, name, price, at.Format("2006-01-02 15:04:05"))
	}
	b.Run("sink", func(b *testing.B) {
		sink := openSink(b, postgresOf(p), nil)
		for b.Loop() {
			for range batches {
				if err := sink.Put(b.Context(), records); err != nil {
					b.Fatal(err)
				}
			}
		}
		b.ReportMetric(float64(batch*batches*b.N)/b.Elapsed().Seconds(), "rows/s")
	})
	b.Run("psql", func(b *testing.B) {
		for b.Loop() {
			p.Psql(bytes.NewReader(bytes.Repeat(text.Bytes(), batches)), `\copy b from stdin`)
		}
		b.ReportMetric(float64(batch*batches*b.N)/b.Elapsed().Seconds(), "rows/s")
	})
}
