//go:build integration

package jdbc_test

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

// TestInsertsWithoutOffsetTable has a user that may not create gregor_offsets.
func TestInsertsWithoutOffsetTable(t *testing.T) {
	t.Parallel()
	s := postgresOf(connecttest.StartPostgres(t))
	n := newInserter(t, s, "humble", "(n int)")
	s.run(t, "REVOKE CREATE ON SCHEMA public FROM PUBLIC; CREATE USER clerk; GRANT INSERT ON humble TO clerk")
	n.config["connection.user"] = "clerk"
	n.crashAfter(n.create, 1, 2, 3, 4)
	n.restart()
	n.expectRows(100, "1 2 3 4")

	// The connection ends during COMMIT.
	s.run(t, `CREATE FUNCTION vanish() RETURNS trigger LANGUAGE plpgsql
		AS 'BEGIN PERFORM pg_terminate_backend(pg_backend_pid()), pg_sleep(60); END';
		CREATE CONSTRAINT TRIGGER vanish AFTER INSERT ON humble INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION vanish()`)
	n.produce(6)
	trace := n.awaitFailure("cannot tell whether")
	s.run(t, "DROP TRIGGER vanish ON humble")
	offset := regexp.MustCompile(`otherwise "gregor group reset connect-humble --offsets humble:0=(\d+)"`).FindStringSubmatch(trace)
	_, statement, _ := strings.Cut(trace, "to prevent this, run ")
	statement, _, _ = strings.Cut(statement, ", and grant")
	if offset == nil || statement == "" {
		t.Fatalf("no remedy in %s", trace)
	}
	s.run(t, statement)
	s.run(t, "GRANT SELECT, INSERT, UPDATE, DELETE ON gregor_offsets TO clerk")
	at, _ := strconv.ParseInt(offset[1], 10, 64)
	n.moveOffset(0, at)
	n.expectRows(200, "1 2 3 4 6")
	s.expect(t, "SELECT count(*) FROM gregor_offsets WHERE connector = 'humble'", "2")
}
