//go:build integration

package jdbc_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// comparedIDs returns the ids that a comparison finds in a table with the columns id and v, or its error.
func comparedIDs(t *testing.T, s system, table string) string {
	t.Helper()
	rows, err := openSink(t, s, upserts()).(debezium.Target).OpenTable(t.Context(), object(table, "id", int64(1), "v", "a"))
	if err != nil {
		return err.Error()
	}
	defer rows.Close()
	var ids []string
	err = rows.Scan(t.Context(), func(r debezium.StoredRow) error {
		ids = append(ids, r.Values[0].Text)
		return nil
	})
	if err != nil {
		return err.Error()
	}
	return strings.Join(ids, " ")
}

func expectCompared(t *testing.T, s system, table, want string) {
	t.Helper()
	if got := comparedIDs(t, s, table); got != want && (len(want) < 10 || !strings.Contains(got, want)) {
		t.Errorf("%s: got %q, want %q", table, got, want)
	}
}

// testInheritance sends an update, a deletion and a truncation to parents whose child has the rows 1 and 2.
func testInheritance(t *testing.T, s system) {
	broker := gregortest.Start(t)
	h := host.Host{Client: func(...kgo.Opt) (*kgo.Client, error) { return kgo.NewClient(kgo.SeedBrokers(broker.Addr())) }}
	client, err := h.Client()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	const inherits = "CREATE TABLE $ (id int, v text); CREATE TABLE $_1 () INHERITS ($)"
	for table, layout := range map[string]string{
		"plain": inherits,
		"split": "CREATE TABLE $ (id int, v text) PARTITION BY RANGE (id); CREATE TABLE $_1 PARTITION OF $ DEFAULT",
		"ruled": inherits + "; CREATE RULE move AS ON INSERT TO $ DO INSTEAD INSERT INTO $_1 VALUES (NEW.*)",
		"moved": inherits + "; CREATE FUNCTION move() RETURNS trigger LANGUAGE plpgsql AS " +
			"'BEGIN INSERT INTO $_1 VALUES (NEW.*); RETURN NULL; END'; CREATE TRIGGER move BEFORE INSERT ON $ FOR EACH ROW EXECUTE FUNCTION move()",
	} {
		s.run(t, strings.ReplaceAll(layout+"; INSERT INTO $_1 VALUES (1, 'a'), (2, 'a')", "$", table))
		compared, changed, truncated := "1 2", "1|b", ""
		if table == "plain" {
			compared, changed, truncated = "", "1|a 2|a", "1|a 2|a"
		}
		expectCompared(t, s, table, compared)
		p, config := complete(t, s, "JdbcSinkConnector", upserts("insert.mode", "update", "pk.mode", "record_key", "delete.enabled", "true"))
		update := object(table, "v", "b")
		update.Key = int32(1)
		put(t, openSink(t, s, config), update, record(table, 1, int32(2), nil))
		s.expect(t, "SELECT * FROM "+table+"_1 ORDER BY id", changed)

		if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, table); err != nil {
			t.Fatal(err)
		}
		config["insert.mode"], config["truncate.enabled"] = "upsert", "true"
		sink, err := p.Sink(host.With(t.Context(), h), config)
		if err != nil {
			t.Fatal(err)
		}
		defer sink.Close()
		put(t, sink, truncationOf(table, table))
		s.expect(t, "SELECT * FROM "+table+"_1 ORDER BY id", truncated)

		parent, _ := sink.(debezium.Target).Locate(t.Context(), table)
		child, err := sink.(debezium.Target).Locate(t.Context(), table+"_1")
		if err != nil || strings.HasPrefix(child, parent) == (table == "plain") {
			t.Errorf("%s is at %s, and its child at %s: %v", table, parent, child, err)
		}
	}
}

func testHiddenRows(t *testing.T, s system) {
	s.run(t, `CREATE TABLE guarded (id int PRIMARY KEY, v text); INSERT INTO guarded VALUES (1), (2); CREATE ROLE tenant LOGIN;
		GRANT ALL ON guarded TO tenant; ALTER TABLE guarded ENABLE ROW LEVEL SECURITY`)
	tenant := s
	tenant.user = "tenant"
	for i, step := range [][2]string{
		{"USING (id = 1)", "row-level security may hide"}, {"TO postgres USING (true)", "row-level security may hide"},
		{"TO tenant USING (true)", "1 2"}, {"AS RESTRICTIVE USING (id = 1)", "row-level security may hide"},
	} {
		s.run(t, fmt.Sprintf("CREATE POLICY p%d ON guarded %s", i, step[0]))
		expectCompared(t, tenant, "guarded", step[1])
	}
}

func testHiddenColumns(t *testing.T, s system) {
	s.run(t, `CREATE DATABASE private; USE private; CREATE TABLE guarded (id int PRIMARY KEY, v text); INSERT INTO guarded VALUES (1, 'a');
		CREATE USER tenant@'127.0.0.1'; GRANT CREATE TEMPORARY TABLES ON private.* TO tenant@'127.0.0.1'`)
	tenant := s
	tenant.user, tenant.url = "tenant", strings.Replace(s.url, "/test", "/private", 1) // MariaDB lets all users read test
	expectCompared(t, tenant, "guarded", "may not read the column id")
	s.run(t, "GRANT SELECT (id) ON private.guarded TO tenant@'127.0.0.1'")
	expectCompared(t, tenant, "guarded", "may not read the column v")
	s.run(t, "GRANT SELECT ON private.guarded TO tenant@'127.0.0.1'")
	expectCompared(t, tenant, "guarded", "1")
}

func testRequiredPrimaryKey(t *testing.T, s system) {
	s.run(t, "CREATE TABLE keyed (id int PRIMARY KEY, v text); SET GLOBAL sql_require_primary_key = ON")
	defer s.run(t, "SET GLOBAL sql_require_primary_key = OFF")
	records := []*connect.Record{object("keyed", "id", int64(1), "v", "a"), object("keyed", "id", int64(1), "v", "b")}
	rows, err := openSink(t, s, upserts()).(debezium.Target).OpenTable(t.Context(), records[0])
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	if got, err := rows.Render(t.Context(), records); err != nil || got[1].Values[1].Text != "b" {
		t.Errorf("got %v, %v", got, err)
	}
}

func testKeyOfExtension(t *testing.T, s system) {
	s.run(t, `CREATE SCHEMA apart; CREATE EXTENSION ltree SCHEMA apart; CREATE TABLE paths (id apart.ltree PRIMARY KEY);
		INSERT INTO paths VALUES ('a'), ('a.b')`)
	put(t, openSink(t, s, upserts("pk.mode", "record_key", "delete.enabled", "true")), record("paths", 0, "a", nil))
	s.expect(t, "SELECT * FROM paths", "a.b")
}
