package jdbc_test

import (
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

// watchedSource reads one table, and remembers its rows and what it waits for.
type watchedSource struct {
	*testing.T
	connect.Source
	rows    []connect.SourceRecord
	waits   map[string]bool
	warning string
}

func watchSource(t *testing.T, s system, mode, table string, more ...string) *watchedSource {
	options := map[string]string{
		"mode": mode, "incrementing.column.name": "id", "timestamp.column.name": "at", "topic.prefix": "x", "table.whitelist": table,
		"poll.interval.ms": "20", "batch.max.rows": "7",
	}
	for pair := range slices.Chunk(more, 2) {
		options[pair[0]] = pair[1]
	}
	w := &watchedSource{T: t, waits: map[string]bool{}}
	onWait := func(what string) func() {
		if !strings.Contains(what, "before it reads") { // a wait for an answer, on another goroutine
			return func() {}
		}
		w.waits[what] = true
		return func() { delete(w.waits, what) }
	}
	plugin, config := complete(t, s, "JdbcSourceConnector", options)
	h := host.Host{OnWait: onWait, OnWarning: func(text string) { w.warning = text }}
	var err error
	w.Source, err = plugin.Source(host.With(t.Context(), h), config, func(map[string]any) map[string]any { return nil })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { w.Close() })
	return w
}

func (w *watchedSource) pollUntil(what string, done func() bool) {
	w.Helper()
	connecttest.Eventually(w.T, func() bool {
		w.rows = append(w.rows, poll(w.T, w.Source, 2)...)
		return done()
	}, "the source has not "+what)
}

// awaitHold polls until the source waits for a transaction, or has wrongly returned a value of n.
func (w *watchedSource) awaitHold(n string) {
	w.Helper()
	w.pollUntil("waited", func() bool { return len(w.waits) > 0 || slices.Contains(strings.Fields(field(w.rows, "n")), n) })
	if len(w.waits) == 0 {
		w.Fatalf("the source has passed an open transaction: %s", field(w.rows, "n"))
	}
}

// expectValues checks the values of n, in any order.
func (w *watchedSource) expectValues(want string) {
	w.Helper()
	w.pollUntil("returned "+want, func() bool { return len(w.rows) >= len(strings.Fields(want)) })
	if got := strings.Join(slices.Sorted(slices.Values(strings.Fields(field(w.rows, "n")))), " "); got != want {
		w.Errorf("got %s, want %s", got, want)
	}
	w.pollUntil(fmt.Sprint("stopped waiting for ", slices.Collect(maps.Keys(w.waits))), func() bool { return len(w.waits) == 0 })
}

func begin(t *testing.T, db *sql.DB, statements ...string) (commit func(statements ...string)) {
	t.Helper()
	tx, err := db.BeginTx(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	run := func(statements []string) {
		for _, statement := range statements {
			if _, err := tx.Exec(statement); err != nil {
				t.Fatalf("%s: %v", statement, err)
			}
		}
	}
	run(statements)
	return func(statements ...string) {
		run(statements)
		if err := tx.Commit(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestSQLiteAwaitsItsWriter(t *testing.T) {
	t.Parallel()
	s := newSQLite(t)
	s.run(t, "PRAGMA journal_mode = WAL; CREATE TABLE t (id INTEGER PRIMARY KEY, n int, at timestamp NOT NULL)")
	s.run(t, "INSERT INTO t VALUES (5, 1, '2020-01-01 00:00:00'), (6, 2, '2020-01-01 00:00:01')")
	db, err := sql.Open("sqlite", strings.TrimPrefix(s.url, "jdbc:sqlite:"))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	commit := begin(t, db, "UPDATE t SET n = 3, at = '2020-01-01 00:00:01' WHERE id = 5")
	sources := []*watchedSource{watchSource(t, s, "timestamp", "t"), watchSource(t, s, "timestamp+incrementing", "t")}
	for _, w := range sources {
		w.awaitHold("2")
	}
	commit()
	for _, w := range sources {
		w.expectValues("1 2 3")
	}
}
