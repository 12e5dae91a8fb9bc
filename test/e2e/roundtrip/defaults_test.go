//go:build integration

package roundtrip

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/testkit/laketest"
	query "github.com/gregorhq/gregor/internal/sql"
	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	topics "github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/test/harness"
)

// ordinaryEvent is something that happens to the table t, whose readers have only connection settings.
type ordinaryEvent struct {
	name           string
	create, change []string
	// result is a query with the columns a and b, and %s for the table. It also defines a view, unless it needs the change.
	result      string
	needsChange bool
	inLake      string            // a text column that an Iceberg table must have too
	options     map[string]string // of the source
	isAvro      bool
	onlyIn      string // a server
}

const (
	accounts     = "CREATE TABLE t (id int PRIMARY KEY, grp int, bal int)"
	someAccounts = "INSERT INTO t VALUES (1, 1, 20), (2, 2, 30)"
	balances     = "SELECT grp AS a, SUM(bal) AS b FROM %s GROUP BY grp"
	// largeText has 10 kB, which PostgreSQL stores outside the row.
	largeText = "(SELECT string_agg(md5(i::text), '') FROM generate_series(1, 320) i)"
)

var optIns = []string{"CREATE TABLE t (id int PRIMARY KEY, opt_in boolean DEFAULT true)", "INSERT INTO t VALUES (1, NULL), (2, true)"}

var ordinaryEvents = []ordinaryEvent{
	{name: "null_json", create: optIns, change: []string{"INSERT INTO t VALUES (3, NULL)"},
		result: "SELECT COUNT(*) AS a, COUNT(opt_in) AS b FROM %s"},
	{name: "null_avro", create: optIns, change: []string{"INSERT INTO t VALUES (3, NULL)"}, isAvro: true,
		result: "SELECT COUNT(*) AS a, COUNT(opt_in) AS b FROM %s"},
	{name: "typed", create: []string{"CREATE TABLE t (id int PRIMARY KEY, price decimal(10,2), due date)",
		"INSERT INTO t VALUES (1, 19.95, '2026-05-01'), (2, 1.50, '2026-05-02')"},
		result: "SELECT price AS a, due AS b FROM %s"},
	{name: "typed_filter", result: "SELECT id AS a, price AS b FROM %s WHERE price = 19.95",
		create: []string{"CREATE TABLE t (id int PRIMARY KEY, price decimal(10,2))", "INSERT INTO t VALUES (1, 19.95), (2, 1)"}},
	{name: "added_column", create: []string{accounts, someAccounts}, needsChange: true, inLake: "currency",
		change: []string{"ALTER TABLE t ADD currency varchar(3) NOT NULL DEFAULT 'EUR'", "INSERT INTO t VALUES (3, 1, 10, 'EUR')"},
		result: "SELECT currency AS a, SUM(bal) AS b FROM %s GROUP BY currency"},
	{name: "renamed_column", create: []string{accounts, someAccounts}, needsChange: true,
		change: []string{"ALTER TABLE t RENAME COLUMN bal TO amount", "INSERT INTO t VALUES (3, 1, 10)"},
		result: "SELECT COUNT(*) AS a, SUM(amount) AS b FROM %s"},
	{name: "truncated", create: []string{accounts, someAccounts}, change: []string{"TRUNCATE t", "INSERT INTO t VALUES (3, 1, 1)"},
		result: balances},
	{name: "truncate_event", create: []string{accounts, someAccounts}, change: []string{"TRUNCATE t", "INSERT INTO t VALUES (3, 1, 1)"},
		result: balances, options: map[string]string{"skipped.operations": "none", "topic.creation.default.cleanup.policy": "compact"}},
	{name: "recreated", create: []string{accounts, someAccounts}, result: balances,
		change: []string{"DROP TABLE t", accounts, "INSERT INTO t VALUES (3, 1, 1)"}},
	{name: "cascaded", change: []string{"DELETE FROM grp WHERE id = 1"}, result: balances,
		create: []string{"CREATE TABLE grp (id int PRIMARY KEY)", "INSERT INTO grp VALUES (1), (2)", accounts, someAccounts,
			"ALTER TABLE t ADD FOREIGN KEY (grp) REFERENCES grp (id) ON DELETE CASCADE"}},
	{name: "large_text", onlyIn: "postgres", change: []string{"UPDATE t SET bal = 2"},
		create: []string{"CREATE TABLE t (id int PRIMARY KEY, doc text, bal int)", "INSERT INTO t VALUES (1, " + largeText + ", 1)"},
		result: "SELECT SUM(CHAR_LENGTH(doc)) AS a, SUM(bal) AS b FROM %s"},
	{name: "large_json", onlyIn: "postgres", result: "SELECT prefs->>'tier' AS a, SUM(bal) AS b FROM %s GROUP BY prefs->>'tier'",
		create: []string{"CREATE TABLE t (id int PRIMARY KEY, prefs jsonb, bal int)", `INSERT INTO t VALUES (1, '{"tier": "gold"}', 1)`},
		change: []string{"UPDATE t SET prefs = prefs || jsonb_build_object('notes', " + largeText + ")", "UPDATE t SET bal = 2"}},
}

// TestReadersAgreeWithTheDatabase puts the same question to a table, to its topic, to a view and to its copies.
func TestReadersAgreeWithTheDatabase(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*testing.T) server{"postgres": startPostgres, "mariadb": startMariaDB} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t)
			slots := make(chan struct{}, 6) // a server has only ten replication slots
			for _, e := range ordinaryEvents {
				if e.onlyIn != "" && e.onlyIn != name {
					continue
				}
				t.Run(e.name, func(t *testing.T) {
					t.Parallel()
					slots <- struct{}{}
					t.Cleanup(func() { <-slots })
					startReaders(t, s, e).follow()
				})
			}
		})
	}
}

// readers are the connectors around the table of an event.
type readers struct {
	*trip
	event     ordinaryEvent
	copy      copyDatabase
	sql       *topics.Cluster
	warehouse string
}

// startPlainTrip starts a worker, and creates a database.
func startPlainTrip(t *testing.T, s server, name string) *trip {
	g := &group{server: s, name: name, zone: "UTC", converter: plainJSON}
	r := &trip{group: g, T: t, db: s.create(t, g), broker: gregortest.Start(t).Addr(), log: &errorLog{}}
	r.start()
	return r
}

var intolerant = map[string]string{"errors.tolerance": "none"}

func startReaders(t *testing.T, s server, e ordinaryEvent) readers {
	copied := &group{server: s, name: e.name + "_sink", zone: "UTC"}
	r := readers{event: e, copy: copyDatabase{copied, s.create(t, copied)}, warehouse: t.TempDir()}
	r.trip = startPlainTrip(t, s, e.name)
	if r.sql = r.sqlCluster(); e.isAvro {
		r.converter = converter{class: "AvroConverter"}
	}
	r.execute(e.create...)
	source := r.capture(r.group)
	delete(source, "publication.autocreate.mode")
	r.connector("source", source, intolerant, e.options, map[string]string{"topic.prefix": r.name})
	r.await("source", func() bool { return len(r.records(r.topicOf("t"))) > 0 })

	topic := map[string]string{"topics": r.topicOf("t")}
	r.connector("sink", jdbcSink, r.login(copied), intolerant, topic)
	if e.inLake != "" {
		r.connector("lake", intolerant, topic, map[string]string{"connector.class": "IcebergSink",
			"iceberg.catalog.warehouse": r.warehouse, "iceberg.control.commit.interval-ms": "1000"})
	}
	if !e.needsChange {
		statement := "CREATE MATERIALIZED VIEW result AS " + fmt.Sprintf(e.result, topics.QuoteTopic(r.topicOf("t")))
		r.createConnector("view", map[string]string{"connector.class": "SQL", "sql": statement})
	}
	return r
}

// follow makes the change once the readers have the earlier rows.
func (r readers) follow() {
	if r.event.needsChange {
		r.await("sink", func() bool { _, err := r.textsIn(r.copy.db, "t", []string{"id"}); return err == nil })
	} else {
		harness.Retry(r, r.compare)
	}
	if r.event.inLake != "" {
		r.await("lake", func() bool {
			tasks := r.status("lake").Tasks
			return len(tasks) > 0 && len(tasks[0].Tables) > 0 && tasks[0].Tables[0].Rows > 0
		})
	}
	r.execute(r.event.change...)
	harness.Retry(r, r.compare)
}

func (r readers) compare() error {
	const asTexts = "SELECT CAST(a AS STRING), CAST(b AS STRING) FROM "
	inDatabase, columns := "("+fmt.Sprintf(r.event.result, "t")+") result", []string{"a", "b"}
	want := r.rowsIn(r.db, inDatabase, columns...)
	var problems []error
	check := func(name, connector string, got []string, err error) {
		if err != nil || !slices.Equal(got, want) {
			problems = append(problems, fmt.Errorf("%s has %q, want %q: %v %s", name, got, want, err, r.failure(connector)))
		}
	}
	got, err := r.textsIn(r.copy.db, inDatabase, columns)
	check("the JDBC copy", "sink", got, err)
	got, err = r.selectTexts(r.sql, asTexts+"("+fmt.Sprintf(r.event.result, topics.QuoteTopic(r.topicOf("t")))+") result")
	check("the SELECT", "source", got, err)
	if !r.event.needsChange {
		got, err = r.selectTexts(r.sql, asTexts+"result")
		check("the view", "view", got, err)
	}
	if column := r.event.inLake; column != "" {
		want = r.rowsIn(r.db, "t", column)
		got, err = laketest.Column(r.Context(), r.warehouse, "default."+strings.ReplaceAll(r.topicOf("t"), ".", "_"), column)
		check("the Iceberg table", "lake", got, err)
	}
	if mismatches := r.status("source").Mismatches; len(mismatches) > 0 {
		problems = append(problems, fmt.Errorf("the source warns of %+v", mismatches))
	}
	return errors.Join(problems...)
}

// selectTexts returns the rows of a query in the form of textsIn.
func (r *trip) selectTexts(cluster *topics.Cluster, statement string) (rows []string, err error) {
	statements, err := syntax.Parse(statement)
	r.check(err)
	options := scan.Options{Workers: 1, Memory: 1 << 26, Progress: new(scan.Progress), Warn: func(string) {}}
	err = query.NewSession(cluster, options).Run(r.Context(), statements[0], textRows{&rows})
	slices.Sort(rows)
	return rows, err
}
