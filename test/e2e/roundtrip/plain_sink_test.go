//go:build integration

package roundtrip

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/test/harness"
)

func TestSinkWithoutOptionsPostgreSQL(t *testing.T) {
	t.Parallel()
	testSinkWithoutOptions(t, startPostgres(t))
}
func TestSinkWithoutOptionsMariaDB(t *testing.T) {
	t.Parallel()
	testSinkWithoutOptions(t, startMariaDB(t))
}

// testSinkWithoutOptions copies a table in plain JSON, as a node does by default, and verifies the copy.
func testSinkWithoutOptions(t *testing.T, s server) {
	plain := converter{"JsonConverter", map[string]string{"schemas.enable": "false"}}
	g, other := &group{server: s, name: "shop", zone: "UTC", converter: plain}, &group{server: s, name: "reports", zone: "UTC"}
	copies := s.create(t, other)
	r := &trip{group: g, T: t, db: s.create(t, g), broker: gregortest.Start(t).Addr(), log: &errorLog{}}
	r.start()
	const columns = "id, price, day, opt_in"
	r.execute("CREATE TABLE t (id int PRIMARY KEY, price decimal(10,2), day date, opt_in int DEFAULT 1)",
		"INSERT INTO t VALUES (1, 19.95, '2026-02-03', NULL), (2, 1, NULL, 0), (3, 2, NULL, 0)",
		"CREATE TABLE events (id int PRIMARY KEY)", "INSERT INTO events VALUES (1)")
	execute(t, copies, "CREATE TABLE events (id int)")
	strict, prefix := map[string]string{"errors.tolerance": "none"}, "db."+s.schema(g)+"."
	r.connector("source", strict, r.capture(g), map[string]string{"topic.prefix": "db"})
	sink := map[string]string{"connector.class": "JdbcSinkConnector", "topics": prefix + "t," + prefix + "events"}
	r.connector("sink", strict, sink, r.login(other))
	awaitEqual := func() {
		t.Helper()
		r.await("sink", func() bool { return rowsAsText(copies, columns) == rowsAsText(r.db, columns) })
	}
	awaitEqual()
	r.execute("DELETE FROM t WHERE id = 2", "UPDATE t SET id = 4, price = 0.01 WHERE id = 3")
	awaitEqual()

	if v := r.verifyTable("t", "sink", false); !v.Equal || len(v.Copies) != 2 || v.Copies[1].Name != "t" {
		t.Errorf("for an equal copy, the result is %+v", v)
	}
	execute(t, copies, "DELETE FROM t WHERE id = 1")
	if v := r.verifyTable("t", "sink", true); !v.Equal || len(v.Found) != 2 || v.Found[1].Missing != 1 {
		t.Errorf("for a missing row, the result is %+v", v)
	}
	awaitEqual()
	if v := r.verifyTable("events", "sink", true); !strings.Contains(v.Error, "no copy") {
		t.Errorf("for a history table, the result is %+v", v)
	}

	r.connector("loop", strict, sink, r.login(g))
	harness.Retry(t, func() error {
		var status any
		_ = workertest.Call("GET", r.url+"/connectors/loop/status", nil, &status) // a new connector has none
		if !strings.Contains(fmt.Sprint(status), "written back to its own table") {
			return fmt.Errorf("a sink to the source's database has not failed: %v", status)
		}
		return nil
	})
}

// rowsAsText returns some columns of the table t, or the error.
func rowsAsText(db *sql.DB, columns string) string {
	rows, err := db.Query("SELECT CONCAT_WS('|', " + columns + ") FROM t ORDER BY id")
	if err != nil {
		return err.Error()
	}
	defer rows.Close()
	var all []string
	for rows.Next() {
		var row string
		if err := rows.Scan(&row); err != nil {
			return err.Error()
		}
		all = append(all, row)
	}
	return fmt.Sprint(all, rows.Err())
}
