//go:build integration

package jdbc_test

import (
	"database/sql"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

// lateCase has a source whose user may only read, and writers with another user.
type lateCase struct {
	admin, reader system
	db            *sql.DB
}

// create creates a table with an id, a value n and a time, and a view of it.
func (c lateCase) create(t *testing.T, table string) {
	columns := "(id serial PRIMARY KEY, n int, at timestamptz NOT NULL DEFAULT now())"
	if !c.admin.is("postgresql") {
		columns = "(id int AUTO_INCREMENT PRIMARY KEY, n int, at timestamp NOT NULL DEFAULT now() ON UPDATE now(), shape point, doc json)"
	}
	c.admin.run(t, fmt.Sprintf("CREATE TABLE %s %s; CREATE VIEW %[1]s_view AS SELECT * FROM %[1]s", table, columns))
}

func (c lateCase) watch(t *testing.T, table string) (sources []*watchedSource) {
	for _, mode := range trackingModes {
		sources = append(sources, watchSource(t, c.reader, mode, table))
	}
	return sources
}

func TestSourceSkipsNoLateCommit(t *testing.T) {
	t.Parallel()
	for _, kind := range distantKinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			c := startLateCase(t, kind)
			t.Run("open transaction", func(t *testing.T) { testOpenTransaction(t, c) })
			t.Run("busy writers", func(t *testing.T) {
				c.create(t, "busy")
				testBusyWriters(t, c.reader, c.db, "busy")
			})
			t.Run("renumbering", func(t *testing.T) { testRenumbering(t, c.admin, c.reader) })
			defer t.Run("blind", func(t *testing.T) { testBlindSource(t, c) })
			if kind == "PostgreSQL" {
				t.Run("not yet written", func(t *testing.T) { testTransactionWithoutRows(t, c) })
				t.Run("prepared", func(t *testing.T) { testPreparedTransaction(t, c) })
			} else {
				t.Run("backlog", func(t *testing.T) { testLongBacklog(t, c) })
				t.Run("same second", func(t *testing.T) { testUpdateInSameSecond(t, c) })
				t.Run("blocked statement", func(t *testing.T) { testBlockedStatement(t, c) })
			}
		})
	}
}

func startLateCase(t *testing.T, kind string) (c lateCase) {
	var d distant
	if kind == "PostgreSQL" {
		p := connecttest.StartPostgres(t)
		p.Run("ALTER SYSTEM SET max_prepared_transactions = 2")
		p.Kill()
		p.Start()
		d = distant{system: postgresOf(p), driver: "pgx", superuser: fmt.Sprintf("postgres://postgres@127.0.0.1:%d/postgres", p.Port)}
		d.run(t, "CREATE USER reader; ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO reader")
	} else {
		start := connecttest.StartMariaDB
		if kind == "MySQL" {
			start = connecttest.StartMySQL
		}
		m := start(t)
		d = distant{system: mariadbOf(m), driver: "mysql", superuser: fmt.Sprintf("root@tcp(127.0.0.1:%d)/test", m.Port)}
		d.run(t, "CREATE USER reader@'127.0.0.1'; GRANT SELECT ON test.* TO reader@'127.0.0.1'")
	}
	return lateCase{d.system, system{url: d.url, user: "reader"}, d.superuserPool(t)}
}

var trackingModes = []string{"incrementing", "timestamp", "timestamp+incrementing"}

// testBusyWriters has four writers, whose transactions end in another order than they begin.
func testBusyWriters(t *testing.T, s system, db *sql.DB, table string) {
	const writers, each = 4, 12
	var sources []*watchedSource
	for _, mode := range trackingModes {
		sources = append(sources, watchSource(t, s, mode, table))
	}
	var want []string
	var group sync.WaitGroup
	defer group.Wait()
	for writer := range writers {
		for i := range each {
			want = append(want, fmt.Sprint(writer*each+i))
		}
		group.Go(func() {
			for i := range each {
				commit := begin(t, db, fmt.Sprintf("INSERT INTO %s (n) VALUES (%d)", table, writer*each+i))
				time.Sleep(rand.N(400 * time.Millisecond))
				commit()
			}
		})
	}
	sources[0].pollUntil("returned all rows in each mode", func() bool {
		for _, w := range sources[1:] {
			w.rows = append(w.rows, poll(t, w.Source, 2)...)
		}
		return !slices.ContainsFunc(sources, func(w *watchedSource) bool { return len(w.rows) < len(want) })
	})
	slices.Sort(want)
	for _, w := range sources {
		w.expectValues(strings.Join(want, " "))
	}
}

func testOpenTransaction(t *testing.T, c lateCase) {
	c.create(t, "late")
	c.admin.run(t, "INSERT INTO late (n) VALUES (1)")
	sources := c.watch(t, "late")
	for _, mode := range trackingModes {
		sources = append(sources, watchSource(t, c.reader, mode, "", "query", "SELECT id, n, at, now() AS seen FROM late"),
			watchSource(t, c.reader, mode, "late_view", "table.types", "VIEW", "validate.non.null", "false"),
			watchSource(t, c.admin, mode, "late"))
	}
	for _, w := range sources {
		w.expectValues("1")
	}
	commit := begin(t, c.db, "INSERT INTO late (n) VALUES (2)")
	c.admin.run(t, "INSERT INTO late (n) VALUES (3)")
	sources = append(sources, c.watch(t, "late")...) // these have never seen the table without the transaction
	for _, w := range sources {
		w.awaitHold("3")
	}
	commit("INSERT INTO late (n) VALUES (4)")
	for _, w := range sources {
		w.expectValues("1 2 3 4")
	}
}

// testTransactionWithoutRows has transactions that have read only the clock, or the sequence.
func testTransactionWithoutRows(t *testing.T, c lateCase) {
	c.create(t, "early")
	c.create(t, "other")
	byID, byTime := watchSource(t, c.reader, "incrementing", "early"), watchSource(t, c.reader, "timestamp", "early")
	unrelated := begin(t, c.db, "INSERT INTO other (n) VALUES (1)")
	c.admin.run(t, "INSERT INTO early (n) VALUES (1)")
	byID.expectValues("1")
	unrelated()
	byTime.expectValues("1")

	commit := begin(t, c.db, "SELECT nextval('early_id_seq')")
	c.admin.run(t, "INSERT INTO early (n) VALUES (3)")
	byID.awaitHold("3")
	byTime.awaitHold("3")
	commit("INSERT INTO early (id, n) VALUES (currval('early_id_seq'), 2)")
	byID.expectValues("1 2 3")
	byTime.expectValues("1 2 3")
}

func testPreparedTransaction(t *testing.T, c lateCase) {
	c.create(t, "twice")
	sources := c.watch(t, "twice")
	prepare := begin(t, c.db, "INSERT INTO twice (n) VALUES (1)")
	c.admin.run(t, "INSERT INTO twice (n) VALUES (2)")
	for _, w := range sources {
		w.awaitHold("2")
	}
	prepare("PREPARE TRANSACTION 'late'", "BEGIN")
	for _, w := range sources {
		w.pollUntil("seen the prepared transaction", func() bool {
			return len(w.rows) > 0 || strings.Contains(fmt.Sprint(w.waits), "prepared")
		})
	}
	c.admin.run(t, "COMMIT PREPARED 'late'")
	for _, w := range sources {
		w.expectValues("1 2")
	}
}

// testBlindSource checks that a source goes on, with a warning, if it cannot see the open transactions.
func testBlindSource(t *testing.T, c lateCase) {
	c.create(t, "hidden")
	c.admin.run(t, "INSERT INTO hidden (n) VALUES (1)")
	seeing := watchSource(t, c.reader, "incrementing", "hidden")
	seeing.expectValues("1")
	if c.admin.is("postgresql") {
		c.admin.run(t, "REVOKE SELECT ON pg_locks FROM PUBLIC")
	} else {
		c.admin.run(t, "SET GLOBAL read_only = ON")
	}
	blind := watchSource(t, c.reader, "incrementing", "hidden")
	delayed := watchSource(t, c.reader, "incrementing", "hidden", "timestamp.delay.interval.ms", "50")
	blind.expectValues("1")
	delayed.expectValues("1")
	if seeing.warning != "" || delayed.warning != "" || !strings.Contains(blind.warning, "timestamp.delay.interval.ms") {
		t.Errorf("got the warnings %q, %q and %q", seeing.warning, delayed.warning, blind.warning)
	}
}

// testLongBacklog has more rows than the source compares at a time. It must not pause between those parts.
func testLongBacklog(t *testing.T, c lateCase) {
	const count = 1 << 18
	c.admin.run(t, "CREATE TABLE backlog (id int AUTO_INCREMENT PRIMARY KEY); INSERT INTO backlog VALUES ();"+
		strings.Repeat("INSERT INTO backlog SELECT NULL FROM backlog;", 18))
	source := watchSource(t, c.reader, "incrementing", "backlog", "poll.interval.ms", "3600000", "batch.max.rows", "30000")
	if got := len(read(t, source, map[string]map[string]any{}, count)); got != count {
		t.Errorf("got %d rows", got)
	}
}

// testUpdateInSameSecond changes a row without changing its id or its time.
func testUpdateInSameSecond(t *testing.T, c lateCase) {
	c.create(t, "again")
	c.admin.run(t, "INSERT INTO again (n, at, shape, doc) VALUES (1, '2020-01-01', POINT(1, 2), '[]')")
	commit := begin(t, c.db, "UPDATE again SET n = 2, at = at")
	w := watchSource(t, c.reader, "timestamp+incrementing", "again")
	w.awaitHold("1")
	commit()
	w.expectValues("2")
}

// testBlockedStatement has an UPDATE that has read the clock, and waits for a lock. Only its own user, or one with PROCESS, sees that.
func testBlockedStatement(t *testing.T, c lateCase) {
	c.create(t, "blocked")
	c.admin.run(t, "INSERT INTO blocked (n) VALUES (1)")
	w := watchSource(t, c.admin, "timestamp", "blocked")
	w.expectValues("1")
	unlock := begin(t, c.db, "SELECT * FROM blocked WHERE id = 1 FOR UPDATE")
	updated := make(chan error)
	go func() {
		_, err := c.db.Exec("UPDATE blocked SET n = 2 WHERE id = 1")
		updated <- err
	}()
	connecttest.Eventually(t, func() bool {
		return c.admin.run(t, "SELECT count(*) FROM information_schema.processlist WHERE info LIKE 'UPDATE blocked%'") == "1"
	}, "the UPDATE has not begun")
	c.admin.run(t, "INSERT INTO blocked (n) VALUES (3)")
	w.awaitHold("3")
	unlock()
	if err := <-updated; err != nil {
		t.Fatal(err)
	}
	w.expectValues("1 2 3")
}
