//go:build integration

package jdbc_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/test/harness"
)

// superuserPool returns connections that need no new process, unlike those of system.query.
func (d distant) superuserPool(t *testing.T) *sql.DB {
	db, err := sql.Open(d.driver, d.superuser)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return db
}

func expectPostponed(t *testing.T, sink connect.Sink, r *connect.Record, wants ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()
	err := sink.Put(ctx, []*connect.Record{r})
	for _, want := range wants {
		if _, isRetry := errors.AsType[*connect.RetryError](err); !isRetry || !strings.Contains(err.Error(), want) {
			t.Fatalf("got %v, want a temporary error with %q", err, want)
		}
	}
}

// testAlterOfLockedTable leaves a reading transaction open. Other readers queue behind an ALTER TABLE, so it has to give up.
func testAlterOfLockedTable(t *testing.T, d distant) {
	sink := openSink(t, d.system, copyOptions())
	put(t, sink, changed("busy", "id", 1, "n", 1))
	for _, r := range []*connect.Record{changed("busy", "id", 2, "n", int64(1)<<40), changed("busy", "id", 3, "added", nil)} {
		reader, err := d.superuserPool(t).BeginTx(t.Context(), nil)
		if err == nil {
			_, err = reader.Exec("SELECT * FROM busy")
		}
		if err != nil {
			t.Fatal(err)
		}
		expectPostponed(t, sink, r, "busy", "end the long transactions")
		if err := reader.Commit(); err != nil {
			t.Fatal(err)
		}
		harness.Retry(t, func() error { return sink.Put(t.Context(), []*connect.Record{r}) })
	}
	d.expect(t, "SELECT id FROM busy ORDER BY id", "1 2 3")
}

// testCanceledRewrite cancels one ALTER TABLE. A second one would succeed, but the sink must leave it to the user.
func testCanceledRewrite(t *testing.T, d distant) {
	statement := `ALTER TABLE "huge" ALTER "n" TYPE BIGINT`
	wide := changed("huge", "id", 2, "n", int64(1)<<40)
	sink := openSink(t, d.system, copyOptions())
	put(t, sink, changed("huge", "id", 1, "n", 1))
	if d.is("postgresql") {
		d.run(t, `CREATE FUNCTION cancel() RETURNS event_trigger LANGUAGE plpgsql
			AS 'BEGIN PERFORM pg_cancel_backend(pg_backend_pid()), pg_sleep(60); END';
			CREATE EVENT TRIGGER cancel ON table_rewrite EXECUTE FUNCTION cancel()`)
		t.Cleanup(func() { d.run(t, "DROP EVENT TRIGGER IF EXISTS cancel") })
		expectPostponed(t, sink, wide, statement)
		d.run(t, "DROP EVENT TRIGGER cancel")
	} else {
		statement = "ALTER TABLE `huge` MODIFY `n` BIGINT"
		killAlter(t, d, func() error { return sink.Put(t.Context(), []*connect.Record{wide}) })
	}
	expectPostponed(t, sink, wide, statement, "yourself")
	d.run(t, statement)
	put(t, sink, wide)
	d.expect(t, "SELECT n FROM huge ORDER BY id", "1 1099511627776")
}

// killAlter calls write until it has killed an ALTER TABLE of MySQL. A reader keeps the statement from finishing first.
func killAlter(t *testing.T, d distant, write func() error) {
	db := d.superuserPool(t)
	reader, err := db.BeginTx(t.Context(), nil)
	if err == nil {
		_, err = reader.Exec("SELECT * FROM huge")
	}
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Rollback()
	written := make(chan error, 1)
	written <- nil
	connecttest.Eventually(t, func() bool {
		var id int
		if db.QueryRow("SELECT id FROM information_schema.processlist WHERE info LIKE 'ALTER TABLE%'").Scan(&id) == nil {
			_, _ = db.Exec(fmt.Sprint("KILL QUERY ", id)) // it may have ended
		}
		if len(written) == 0 {
			return false
		}
		if strings.Contains(fmt.Sprint(<-written), "interrupted") {
			return true
		}
		go func() { written <- write() }()
		return false
	}, "no ALTER TABLE was interrupted")
}
