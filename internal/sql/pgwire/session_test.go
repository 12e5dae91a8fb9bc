package pgwire

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// say sends text in the simple protocol. It returns the rows and the tag of each statement, and the code of an error.
func (n *node) say(conn *pgx.Conn, text string) string {
	results, err := conn.PgConn().Exec(n.Context(), text).ReadAll()
	var parts []string
	for _, r := range results {
		for _, row := range r.Rows {
			parts = append(parts, fmt.Sprintf("%s", row))
		}
		if r.Err == nil {
			parts = append(parts, r.CommandTag.String())
		}
	}
	if err != nil {
		parts = append(parts, codeOf(err))
	}
	return strings.Join(parts, " ")
}

func codeOf(err error) string {
	if refusal, isRefusal := errors.AsType[*pgconn.PgError](err); isRefusal {
		return refusal.Code
	}
	return fmt.Sprint(err)
}

// converse takes pairs of a text and its answer.
func (n *node) converse(conn *pgx.Conn, pairs ...string) {
	n.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if got := n.say(conn, pairs[i]); got != pairs[i+1] {
			n.Errorf("%s:\n got %s\nwant %s", pairs[i], got, pairs[i+1])
		}
	}
}

func TestSimpleQueries(t *testing.T) {
	n := start(t)
	n.topic("t", compacted, `a => {"id": 1, "s": ""}`, `b => {"id": 2}`)
	n.converse(n.connect(),
		"SELECT id, s FROM t ORDER BY id; ; SELECT COUNT(*) FROM t", "[1 ] [2 ] SELECT 2 [2] SELECT 1",
		"SELECT id FROM t WHERE id = 1; DELETE FROM t; SELECT 1", "[1] SELECT 1 25006",
		"SHOW TABLES", "[t] SHOW",
		"COPY t TO STDOUT", "0A000",
		"SELECT 'a", "42601",
		"SELECT $1", "42P02")
}

// dialogues are pairs of a text and its answer. PostgreSQL must give the same.
var dialogues = map[string][]string{
	"a failed block": {
		"BEGIN; SET application_name = 'a'; SELECT nope FROM t", "BEGIN SET 42703",
		"SELECT 1", "25P02",
		"COMMIT; SHOW application_name", "ROLLBACK [] SHOW"},
	"savepoints": {
		"SAVEPOINT a", "25P01",
		"START TRANSACTION READ ONLY; SAVEPOINT a; SET TIME ZONE 'europe/berlin'; SHOW TIME ZONE; DECLARE c CURSOR FOR SELECT 1",
		"START TRANSACTION SAVEPOINT SET [Europe/Berlin] SHOW DECLARE CURSOR",
		"RELEASE b", "3B001",
		"ROLLBACK TO SAVEPOINT a; SHOW timezone; FETCH c", "ROLLBACK [UTC] SHOW 34000",
		"ROLLBACK TO a; RELEASE a; COMMIT AND CHAIN; SAVEPOINT c; END", "ROLLBACK RELEASE COMMIT SAVEPOINT COMMIT"},
	"settings end with their transaction": {
		"SET application_name TO kept", "SET",
		"SET application_name TO lost; SELECT nope FROM t", "SET 42703",
		"BEGIN; SET LOCAL application_name = local; SHOW application_name; COMMIT; SHOW application_name", "BEGIN SET [local] SHOW COMMIT [kept] SHOW",
		"RESET application_name; SHOW application_name", "RESET [] SHOW"},
	"settings": {
		"SET search_path TO 'My Schema', public; SHOW search_path", `SET ["My Schema", public] SHOW`,
		"SET search_path = other; SELECT id FROM public.t WHERE id = 1; SELECT id FROM t", "SET [1] SELECT 1 42P01",
		"SET TIME ZONE -3; SHOW timezone; SELECT TIMESTAMPTZ '2027-01-01 00:00Z'", "SET [<-03>+03] SHOW [2026-12-31 21:00:00-03] SELECT 1",
		"SET timezone = '-05'; SELECT TIMESTAMPTZ '2027-01-01 00:00Z'", "SET [2026-12-31 19:00:00-05] SELECT 1",
		"SET timezone = '02'; SELECT TIMESTAMPTZ '2027-01-01 00:00Z'", "SET [2027-01-01 02:00:00+02] SELECT 1",
		"SET timezone = '+02:00'; SELECT TIMESTAMPTZ '2027-01-01 00:00Z'", "SET [2026-12-31 22:00:00-02] SELECT 1",
		"SET timezone = 5.5; SHOW timezone; SELECT TIMESTAMPTZ '2027-01-01 00:00Z'",
		"SET [<+05:30>-05:30] SHOW [2027-01-01 05:30:00+05:30] SELECT 1",
		"SET timezone = 'GMT-05:30'; SELECT TIMESTAMPTZ '2027-01-01 00:00Z'", "SET [2027-01-01 05:30:00+05:30] SELECT 1",
		"SET datestyle = iso; SET extra_float_digits = 3; SET jit = false; SHOW DateStyle; SHOW jit", "SET SET SET [ISO, MDY] SHOW [off] SHOW",
		"SET timezone = 'Mars'", "22023",
		"SET nonsense = 1", "42704",
		"SET server_version = 1", "55P02"},
	"isolation": {
		"SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY", "SET",
		"BEGIN; SHOW TRANSACTION ISOLATION LEVEL; SELECT COUNT(*) FROM t; SET TRANSACTION ISOLATION LEVEL SERIALIZABLE",
		"BEGIN [repeatable read] SHOW [3] SELECT 1 25001"},
	"cursors": {
		"DECLARE c CURSOR FOR SELECT 1", "25P01",
		"BEGIN; DECLARE c NO SCROLL CURSOR FOR SELECT id FROM t ORDER BY id; MOVE c; FETCH FORWARD 1 FROM c; FETCH ALL IN c; FETCH c",
		"BEGIN DECLARE CURSOR MOVE 1 [2] FETCH 1 [3] FETCH 1 FETCH 0",
		`DECLARE "H" CURSOR WITH HOLD FOR SELECT id FROM t ORDER BY id; COMMIT; FETCH 2 "H"; FETCH c`, "DECLARE CURSOR COMMIT [1] [2] FETCH 2 34000",
		`FETCH NEXT "H"; CLOSE "H"; CLOSE "H"`, "[3] FETCH 1 CLOSE CURSOR 34000",
		"BEGIN; DECLARE c NO SCROLL CURSOR FOR SELECT 1; FETCH BACKWARD 1 c", "BEGIN DECLARE CURSOR 55000"},
	"a pool's reset": {
		"SET TIME ZONE 'Asia/Tokyo'; DECLARE c CURSOR WITH HOLD FOR SELECT 1", "SET DECLARE CURSOR",
		"DISCARD ALL", "DISCARD ALL",
		"SHOW timezone; FETCH c", "[UTC] SHOW 34000",
		"SET SESSION AUTHORIZATION DEFAULT; RESET ALL; CLOSE ALL; UNLISTEN *; DEALLOCATE ALL; DISCARD TEMP; DISCARD SEQUENCES",
		"SET RESET CLOSE CURSOR ALL UNLISTEN DEALLOCATE ALL DISCARD TEMP DISCARD SEQUENCES",
		"DEALLOCATE nothing", "26000"},
}

func TestDialogues(t *testing.T) {
	n := start(t)
	n.topic("t", "", `{"id": 1}`, `{"id": 2}`, `{"id": 3}`)
	for _, pairs := range dialogues {
		n.converse(n.connect(), pairs...)
	}
}

func TestSettingsThatChangeAnswersAreRefused(t *testing.T) {
	n := start(t)
	conn := n.connect()
	for _, setting := range []string{"DateStyle = 'German'", "client_encoding = 'LATIN1'", "extra_float_digits = 0", "bytea_output = escape",
		"standard_conforming_strings = off", "role = admin"} {
		n.converse(conn, "SET "+setting, "22023")
	}
	n.converse(conn, "SET SESSION AUTHORIZATION admin", "55P02", "SET array_nulls = off", "42704")
}

func TestWritesNameTheCommand(t *testing.T) {
	n := start(t)
	n.topic("t", "", `{"id": 1}`)
	conn := n.connect()
	for _, text := range []string{"INSERT INTO t VALUES (1)", "CREATE MATERIALIZED VIEW v AS SELECT * FROM t", "DROP TABLE t", "TRUNCATE t",
		"CREATE TEMPORARY TABLE u AS SELECT 1", "PAUSE QUERY v", "RESET QUERY v", "WITH d AS (DELETE FROM t) SELECT 1"} {
		if _, err := conn.Exec(t.Context(), text); codeOf(err) != "25006" || !strings.Contains(fmt.Sprintf("%#v", err), "gregor sql") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestRemediesRunAsPrinted(t *testing.T) {
	n := start(t)
	n.topic("t", "", `{"id": 1}`, `not JSON`, `{"id": 2}`)
	n.converse(n.connect(),
		"SELECT id FROM t ORDER BY id", "22000",
		"SET 'errors.tolerance' = 'all'; CREATE TEMPORARY TABLE t (rare STRING); SELECT id, rare FROM t ORDER BY id",
		"SET CREATE TABLE [1 ] [2 ] SELECT 2",
		"DISCARD TEMP; SELECT rare FROM t", "DISCARD TEMP 42703")
}

func TestErrorsHaveTheirPosition(t *testing.T) {
	n := start(t)
	n.topic("t", "", `{"id": 1, "s": "a\u0000b"}`)
	conn := n.connect()
	_, err := conn.Exec(t.Context(), "SELECT 'äö'; SELECT nope FROM t")
	if refusal, _ := errors.AsType[*pgconn.PgError](err); refusal == nil || refusal.Position != 21 {
		t.Errorf("%+v", refusal)
	}
	n.converse(conn, "SELECT s FROM t", "22021")
}

func TestRepeatableRead(t *testing.T) {
	n := start(t)
	n.topic("t", compacted, `a => {"id": 1}`)
	strict, usual := n.connect(), n.connect()
	n.converse(strict, "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT id FROM t; SELECT id FROM t", "BEGIN [1] SELECT 1 [1] SELECT 1")
	n.converse(usual, "BEGIN; SELECT id FROM t", "BEGIN [1] SELECT 1")
	n.produce("t", `a => {"id": 2}`)
	n.converse(strict, "SELECT id FROM t", "40001", "ROLLBACK; SELECT id FROM t", "ROLLBACK [2] SELECT 1")
	n.converse(usual, "SELECT id FROM t", "[2] SELECT 1")
}

func TestHintsLeadToAnAnswer(t *testing.T) {
	n := start(t)
	n.topic("shop.orders", "", `{"id": 1}`)
	conn := n.connect()
	n.converse(conn, `DECLARE c CURSOR WITH HOLD FOR SELECT id FROM "shop.orders"`, "DECLARE CURSOR")
	for _, c := range []struct{ mistake, hint, mended, want string }{
		{`SELECT ln(id) FROM "shop.orders"`, "ln(id::float8)", `SELECT %s FROM "shop.orders"`, "[0] SELECT 1"},
		{"SELECT set_config('timezone', NULL, false)", "RESET", "%s timezone", "RESET"},
		{"FETCH PRIOR c", "NEXT", "FETCH %s c", "[1] FETCH 1"},
		{"SHOW zone", "SHOW ALL", "%s", "[TimeZone UTC ]"},
		{"SELECT id FROM shop.orders", `"shop.orders"`, "SELECT id FROM %s", "[1] SELECT 1"},
		{"SELECT INTERVAL 7 DAY", "INTERVAL '7 days'", "SELECT %s", "[7 days] SELECT 1"},
	} {
		_, err := conn.Exec(t.Context(), c.mistake)
		if refusal, _ := errors.AsType[*pgconn.PgError](err); refusal == nil || !strings.Contains(refusal.Hint, c.hint) {
			t.Errorf("%s: %#v", c.mistake, err)
		}
		if got := n.say(conn, fmt.Sprintf(c.mended, c.hint)); !strings.Contains(got, c.want) {
			t.Errorf("%s: after the hint, got %s", c.mistake, got)
		}
	}
}
