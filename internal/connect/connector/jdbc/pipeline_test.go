//go:build integration

package jdbc_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

// distant is a managed database. The system's queries are those of a superuser.
type distant struct {
	system
	*connecttest.Managed
	driver, superuser string // for sql.Open
}

var distantKinds = []string{"PostgreSQL", "MariaDB", "MySQL"}

func startDistant(t testing.TB, kind string) (d distant) {
	limits, database := connecttest.Limits{Statement: time.Minute, Idle: time.Minute, PoolSize: 1}, "test"
	if kind == "PostgreSQL" {
		p := connecttest.StartPostgres(t)
		d = distant{postgresOf(p), p.Manage(limits), "pgx", fmt.Sprintf("postgres://postgres@127.0.0.1:%d/postgres", p.Port)}
		database = "postgres"
	} else {
		start := connecttest.StartMariaDB
		if kind == "MySQL" {
			start = connecttest.StartMySQL
		}
		m := start(t)
		d = distant{mariadbOf(m), m.Manage(limits), "mysql", fmt.Sprintf("root@tcp(127.0.0.1:%d)/test", m.Port)}
	}
	d.url = d.JDBC(database)["connection.url"] + "&user=" + connecttest.ManagedUser + "&password=" + connecttest.ManagedPassword
	d.user = ""
	return d
}

func onDistant(t *testing.T, tests map[string]func(*testing.T, distant)) {
	t.Parallel()
	for _, kind := range distantKinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			d := startDistant(t, kind)
			for name, test := range tests {
				t.Run(name, func(t *testing.T) { test(t, d) })
			}
		})
	}
}

const (
	documentColumns = " (id int PRIMARY KEY, n int, body text NOT NULL)"
	unsentBody      = string(debezium.DefaultPlaceholder)
)

func documentOf(table string, id, n int, body string) *connect.Record {
	r := object(table, "n", int64(n), "body", body)
	r.Key = int32(id)
	return r
}

func tombstoneOf(table string, id int) *connect.Record { return record(table, 0, int32(id), nil) }

func openDeletingSink(t testing.TB, d distant, mode string) connect.Sink {
	return openSink(t, d.system, upserts("insert.mode", mode, "pk.mode", "record_key", "delete.enabled", "true", "auto.create", "true"))
}

func TestGrowthOfTheSinksRoundTrips(t *testing.T) {
	onDistant(t, map[string]func(*testing.T, distant){"growth": testRoundTripGrowth})
}

func testRoundTripGrowth(t *testing.T, d distant) {
	const few, many = 4, 24
	tables := []string{"CREATE TABLE docs" + documentColumns}
	for i := range many {
		tables = append(tables, fmt.Sprint("CREATE TABLE docs", i, documentColumns))
	}
	d.Run(strings.Join(tables, ";\n"))
	replace := func(table string, id int) []*connect.Record {
		return []*connect.Record{tombstoneOf(table, id), documentOf(table, id, 1, "a")}
	}
	for _, c := range []struct {
		name, mode string
		changes    func(i int) []*connect.Record
	}{
		{"tombstones", "upsert", func(i int) []*connect.Record { return replace("docs", i) }},
		{"tombstones between inserts", "insert", func(i int) []*connect.Record { return replace("docs", i) }},
		{"tables", "upsert", func(i int) []*connect.Record { return replace(fmt.Sprint("docs", i), i) }},
		{"tombstones without a table", "upsert", func(i int) []*connect.Record { return replace("absent", i)[:1] }},
		{"updates", "update", func(i int) []*connect.Record { return replace("docs", i)[1:] }},
		{"unsent values", "upsert", func(i int) []*connect.Record {
			return []*connect.Record{documentOf("docs", i, 1, "a"), documentOf("docs", i, 2, unsentBody)}
		}},
	} {
		sink := openDeletingSink(t, d, c.mode)
		roundTrips := func(count int) int64 {
			var records []*connect.Record
			for i := range count {
				records = append(records, c.changes(i)...)
			}
			before := d.Pooled.RoundTrips()
			put(t, sink, records...)
			return d.Pooled.RoundTrips() - before
		}
		roundTrips(many) // reads the tables' columns
		if small, large := roundTrips(few), roundTrips(many); large > small+8 {
			t.Errorf("%s: %d take %d round trips, and %d take %d", c.name, few, small, many, large)
		}
	}
	d.expect(t, "SELECT count(*) FROM docs WHERE n = 2 AND body = 'a'", fmt.Sprint(many))
}

func TestSinkOfAManagedDatabase(t *testing.T) {
	onDistant(t, map[string]func(*testing.T, distant){
		"order": testPipelineOrder, "errors": testPipelineErrors, "locked table": testAlterOfLockedTable, "canceled": testCanceledRewrite,
	})
}

// testPipelineOrder passes a unique value from row to row, which works in only one order.
func testPipelineOrder(t *testing.T, d distant) {
	d.Run("CREATE TABLE passed (id int PRIMARY KEY, n int UNIQUE, body text NOT NULL)")
	var records []*connect.Record
	for id := 1; id < 600; id += 2 {
		records = append(records, documentOf("passed", id, 0, strings.Repeat("';?", 2000)), documentOf("passed", id, id, unsentBody),
			documentOf("passed", id+1, 0, "b"), tombstoneOf("passed", id+1))
	}
	put(t, openDeletingSink(t, d, "upsert"), records...)
	d.expect(t, "SELECT count(*), max(abs(id - n)), min(length(body)) FROM passed", "300|0|6000")
}

func testPipelineErrors(t *testing.T, d distant) {
	d.Run("CREATE TABLE good" + documentColumns + ";\nCREATE TABLE picky (id int PRIMARY KEY, n int CHECK (n > 0), body text)")
	sink := openDeletingSink(t, d, "upsert")
	expectRejected(t, sink, 3, "the table picky",
		documentOf("good", 1, 1, "a"), tombstoneOf("good", 1), documentOf("good", 2, 1, "a"), documentOf("picky", 1, 0, "a"),
		documentOf("good", 1, 5, unsentBody), documentOf("picky", 2, 1, "a"), documentOf("good", 2, 2, unsentBody))
	d.expect(t, "SELECT * FROM good UNION ALL SELECT * FROM picky", "2|2|a 2|1|a")

	d.Run("CREATE TABLE kept (id int PRIMARY KEY, n int NOT NULL);\nCREATE TABLE freed (id int PRIMARY KEY, n int NOT NULL)")
	put(t, openSink(t, d.system, copyOptions()), changed("kept", "id", 1, "n", 1), changed("freed", "id", 1, "n", nil))
	d.expect(t, "SELECT table_name FROM information_schema.columns WHERE table_name IN ('kept', 'freed') AND is_nullable = 'YES'", "freed")
	if !d.is("postgresql") {
		return
	}

	d.Run("CREATE TABLE ruled" + documentColumns + ";\nCREATE RULE ignored AS ON INSERT TO ruled DO INSTEAD NOTHING")
	put(t, openDeletingSink(t, d, "insert"), tombstoneOf("ruled", 1), documentOf("ruled", 1, 1, "a"))
	d.expect(t, "SELECT id FROM ruled", "1")

	neighbor, err := pgx.Connect(t.Context(), strings.TrimPrefix(d.url, "jdbc:")+"&default_query_exec_mode=exec")
	if err != nil {
		t.Fatal(err)
	}
	defer neighbor.Close(t.Context())
	var left int
	if err := neighbor.QueryRow(t.Context(), "SELECT count(*) FROM pg_prepared_statements").Scan(&left); err != nil || left > 0 {
		t.Errorf("the pool's session has %d prepared statements: %v", left, err)
	}
}

// BenchmarkScatteredChanges changes 15,000 rows at a distance of 5 ms. Its ratio compares the time with that of plain upserts,
// and the target is at most 2.
func BenchmarkScatteredChanges(b *testing.B) {
	random := rand.New(rand.NewPCG(1, 1))
	var large string // just large enough for PostgreSQL to leave it out of a change
	for len(large) < 2100 {
		large += fmt.Sprintf("%x", random.Uint64())
	}
	for _, kind := range distantKinds {
		b.Run(kind, func(b *testing.B) {
			d := startDistant(b, kind)
			b.Run("tombstones", func(b *testing.B) { benchmarkScattered(b, d, "small", "a short text", 10, tombstoneOf) })
			b.Run("unsent", func(b *testing.B) {
				benchmarkScattered(b, d, "large", large, 2, func(table string, id int) *connect.Record {
					return documentOf(table, id, 2, unsentBody)
				})
			})
		})
	}
}

func benchmarkScattered(b *testing.B, d distant, table, body string, every int, other func(table string, id int) *connect.Record) {
	d.Run("CREATE TABLE IF NOT EXISTS " + table + documentColumns)
	var plain, mixed []*connect.Record
	for id := range 15000 {
		plain, mixed = append(plain, documentOf(table, id, 1, body)), append(mixed, documentOf(table, id, 2, body))
		if id%every == 0 {
			mixed[id] = other(table, id)
		}
	}
	sink := openDeletingSink(b, d, "upsert")
	seconds := func(records []*connect.Record) float64 {
		start := time.Now()
		if err := sink.Put(b.Context(), records); err != nil {
			b.Fatal(err)
		}
		return time.Since(start).Seconds()
	}
	seconds(plain)
	var plainTime, mixedTime float64
	for b.Loop() {
		mixedTime += seconds(mixed)
		plainTime += seconds(plain)
	}
	b.ReportMetric(plainTime/float64(b.N), "plain-s")
	b.ReportMetric(mixedTime/float64(b.N), "mixed-s")
	b.ReportMetric(mixedTime/plainTime, "ratio")
}
