package pgwire

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

// things has the records that the tests of the dialect read. Their times are around the changes to and from summer time.
var things = []string{
	`{"id":1,"n":7,"price":9.50,"amount":12.25,"ratio":2.5,"name":"Ann","code":"10","ok":true,"day":"2027-01-31","kind":"a",` +
		`"at":"2027-03-27T01:30:00Z","wall":"2027-10-31T02:30:00","tags":["a","b c"],"info":{"city":"Oslo","zip":1,"note":null},` +
		`"doc":{"bb":[1,2.50,null],"a":"x","c":{"d":true}}}`,
	`{"id":2,"n":-3,"price":120,"amount":-0.75,"ratio":-0.5,"name":"émile o'NEIL","code":"9","ok":false,"day":"2024-02-29","kind":"b",` +
		`"at":"2027-10-31T00:30:00.25Z","wall":"2027-03-28T02:30:00.123456","tags":[],` +
		`"info":{"city":"Rome","zip":22},"doc":[1,"two",{"a":3}]}`,
	`{"id":3}`,
	`{"id":4,"n":0,"price":0.001,"amount":0,"ratio":0,"name":"","code":"007","ok":true,"day":"1999-12-31","kind":"a",` +
		`"at":"2027-10-31T01:30:00Z","wall":"1969-07-20T20:17:40.5","tags":["x",null,""],` +
		`"info":{"zip":3,"seen":"2027-01-01T00:00:00.50Z"},"doc":"text"}`,
	`{"id":5,"n":1200,"price":-33333.333,"amount":99999.99,"ratio":1024.125,"name":"50%_off\\","code":"10","ok":false,"day":"2027-03-28",` +
		`"kind":"c","at":"2027-01-03T23:59:59.999999Z","wall":"2027-01-01T00:00:00","tags":["a"],` +
		`"info":{"city":"Oslo","zip":4},"doc":12.0}`,
	`{"id":6,"n":7,"price":2.25,"amount":2.5,"ratio":3.5,"name":" bob  Ann","code":"2","day":"2027-01-03","kind":"b",` +
		`"at":"2027-03-14T06:59:00Z","wall":"2027-11-07T01:15:00","tags":["b c","z"],"doc":{"a":null}}`,
}

var kinds = []string{`{"kind":"a","label":"first","weight":1.5}`, `{"kind":"b","weight":2}`, `{"kind":"z","label":"last","weight":0.25}`}

// startThings returns a connection that has declared the types which a sample cannot tell.
func startThings(t *testing.T) (*node, *pgconn.PgConn) {
	n := start(t)
	n.topic("things", "", things...)
	n.topic("kinds", "", kinds...)
	conn := n.connect().PgConn()
	const declaration = `CREATE TEMPORARY TABLE things (id BIGINT, n BIGINT, amount DECIMAL(10, 2), ratio DOUBLE, doc JSON)`
	n.must(conn.Exec(t.Context(), declaration).Close())
	return n, conn
}

// answerOf returns the names and types of a result and then its rows, or the code of its error.
func answerOf(ctx context.Context, conn *pgconn.PgConn, statement string) (string, error) {
	r := conn.ExecParams(ctx, statement, nil, nil, nil, nil).Read()
	if failure, isFailure := errors.AsType[*pgconn.PgError](r.Err); isFailure {
		return "error " + failure.Code, failure
	}
	return formatResult(r.FieldDescriptions, r.Rows, "%s"), r.Err
}

func formatResult(fields []pgconn.FieldDescription, rows [][][]byte, verb string) string {
	var names []string
	for _, f := range fields {
		names = append(names, fmt.Sprintf("%s:%d", f.Name, f.DataTypeOID))
	}
	lines := []string{strings.Join(names, " | ")}
	for _, row := range rows {
		var texts []string
		for _, v := range row {
			if texts = append(texts, fmt.Sprintf(verb, v)); v == nil {
				texts[len(texts)-1] = "∅"
			}
		}
		lines = append(lines, "("+strings.Join(texts, " | ")+")")
	}
	return strings.Join(lines, "\n")
}

const answersFile = "testdata/dialect.txt"

// recordedAnswer is a paragraph of answersFile: comments, a line with a statement, and PostgreSQL's answer.
type recordedAnswer struct{ comments, statement, answer string }

func recordedAnswers(t *testing.T) (all []recordedAnswer) {
	text, err := os.ReadFile(answersFile)
	if err != nil {
		t.Fatal(err)
	}
	for paragraph := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n\n") {
		var r recordedAnswer
		for r.statement, r.answer, _ = strings.Cut(paragraph, "\n"); strings.HasPrefix(r.statement, "#"); {
			r.comments += r.statement + "\n"
			r.statement, r.answer, _ = strings.Cut(r.answer, "\n")
		}
		all = append(all, r)
	}
	return all
}

func TestDialectGivesTheRecordedAnswersOfPostgres(t *testing.T) {
	_, conn := startThings(t)
	for _, r := range recordedAnswers(t) {
		if got, err := answerOf(t.Context(), conn, r.statement); got != r.answer {
			t.Errorf("%s\ngot %v\n%s\nwant\n%s", r.statement, err, got, r.answer)
		}
	}
}

func TestDialectRefusesWhatWouldHaveAnotherAnswer(t *testing.T) {
	n, conn := startThings(t)
	n.topic("logins", "", `{"user":"bob"}`)
	for statement, code := range map[string]string{
		`SELECT user FROM logins`:                                          "42702",
		`SELECT ln(price) FROM things`:                                     "0A000",
		`SELECT power(price, 0.5) FROM things`:                             "0A000",
		`SELECT name ~ '\bAnn' FROM things`:                                "0A000",
		`SELECT substring(name FROM 'A|An') FROM things`:                   "0A000",
		`SELECT doc || doc FROM things`:                                    "0A000",
		`SELECT json_agg(doc) FROM things`:                                 "0A000",
		`SELECT name COLLATE "en_US" FROM things`:                          "0A000",
		`SELECT INTERVAL '1.5' HOUR FROM things`:                           "0A000",
		`SELECT at AT TIME ZONE 'CET' FROM things`:                         "22023",
		`SELECT at AT TIME ZONE '+02' FROM things`:                         "22023",
		`SELECT to_char(price, '999') FROM things`:                         "42883",
		`SELECT to_char(wall, 'TZ') FROM things`:                           "0A000",
		`SELECT name::char(3) FROM things`:                                 "42704",
		`SELECT at > 'infinity' FROM things`:                               "22007",
		`SELECT * FROM things FOR UPDATE`:                                  "25006",
		`SELECT id INTO copy FROM things`:                                  "25006",
		`WITH gone AS (DELETE FROM things RETURNING *) SELECT * FROM gone`: "25006",
		`WITH one AS (SELECT 1) INSERT INTO things SELECT * FROM one`:      "25006",
	} {
		got, err := answerOf(t.Context(), conn, statement)
		failure, _ := errors.AsType[*pgconn.PgError](err)
		if got != "error "+code || code == "25006" && !strings.Contains(failure.Hint, "gregor sql") {
			t.Errorf("%s: got %s (%v), want %s", statement, got, err, code)
		}
	}
}

func TestDialectKeepsWhatOnlyTopicsHave(t *testing.T) {
	n, conn := startThings(t)
	n.topic("shop.big-orders", "", `{"orderId":1,"at":"2027-01-01T00:00:00.123456789Z"}`)
	n.must(conn.Exec(t.Context(), `CREATE TEMPORARY TABLE kinds (half AS 7 / 2)`).Close())
	for statement, want := range map[string]string{
		`SELECT orderid FROM public."shop.big-orders" WHERE at = '2027-01-01 00:00:00.123456'`: "orderId:1700\n(1)",
		`SELECT "orderid" FROM "shop.big-orders"`:                                              "error 42703",
		`SELECT info.city, current_user, current_database() FROM things WHERE id = 1`: "city:25 | current_user:19 | current_database:19\n" +
			"(Oslo | ann | gregor)",
		`SELECT half FROM kinds LIMIT 1`: "half:1700\n(3.5)",
		`SELECT count(*) FROM TUMBLE(TABLE things, DESCRIPTOR(_timestamp), INTERVAL '1000' DAY) WHERE id < 3`: "count:20\n(2)",
		`SELECT id FROM things QUALIFY row_number() OVER (ORDER BY n DESC) = 1`:                               "id:20\n(3)",
	} {
		if got, err := answerOf(t.Context(), conn, statement); got != want {
			t.Errorf("%s: got %s (%v), want %s", statement, got, err, want)
		}
	}
	n.must(conn.Exec(t.Context(), `SET search_path = other`).Close())
	if got, _ := answerOf(t.Context(), conn, `SELECT id FROM things`); got != "error 42P01" {
		t.Errorf("without public in the search path: got %s", got)
	}
}

func TestParametersDriveSeeks(t *testing.T) {
	n := start(t)
	n.topic("accounts", compacted+" key.index.enable=true", `a => {"total":1}`, `b => {"total":2}`)
	n.topic("events", "", `{"n":1}`)
	conn := n.connect().PgConn()
	for _, c := range []struct{ statement, parameter, seek string }{
		{`SELECT total FROM accounts WHERE _key = $1`, "a", "_key = 'a', in the key index"},
		{`SELECT total FROM accounts WHERE _key = $1::varchar`, "a", "_key = 'a', in the key index"},
		{`SELECT total FROM accounts WHERE _key = ANY($1)`, "{a,b}", "_key IN ('a', 'b'), in the key index"},
		{`SELECT n FROM events WHERE _offset >= $1::int2`, "1", "_offset >= 1"},
		{`SELECT n FROM events WHERE _timestamp > $1`, "2027-01-01 10:00:00+02", "_timestamp > TIMESTAMP_LTZ '2027-01-01T08:00:00Z'"},
	} {
		r := conn.ExecParams(t.Context(), "EXPLAIN "+c.statement, [][]byte{[]byte(c.parameter)}, nil, nil, nil).Read()
		if plan := formatResult(nil, r.Rows, "%s"); r.Err != nil || !strings.Contains(plan, "seek | "+c.seek) {
			t.Errorf("%s: %v%s", c.statement, r.Err, plan)
		}
	}
}
