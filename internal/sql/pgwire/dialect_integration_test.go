//go:build integration

package pgwire

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

var (
	queryCount = flag.Int("queries", 1000, "how many queries to generate")
	querySeed  = flag.Uint64("seed", 1, "the seed of the generated queries")
	records    = flag.Bool("record", false, "write PostgreSQL's answers to "+answersFile)
)

// startReference returns a connection to a real PostgreSQL with the rows of startThings.
func startReference(t *testing.T) *pgconn.PgConn {
	server := connecttest.StartPostgres(t)
	if _, err := server.Query(`CREATE DATABASE gregor TEMPLATE template0 ENCODING 'UTF8' LOCALE 'C'`); err != nil {
		t.Fatal(err)
	}
	conn, err := pgconn.Connect(t.Context(), fmt.Sprintf("postgres://postgres@127.0.0.1:%d/gregor?sslmode=disable", server.Port))
	if err != nil {
		t.Fatal(err)
	}
	script := fmt.Sprintf(`SET TIME ZONE 'UTC'; SET jit = off;
		CREATE TABLE things (id int8, n int8, price numeric, amount numeric(10, 2), ratio float8, name text, code text, ok bool, day date,
			kind text, at timestamptz, wall timestamp, tags text[], info jsonb, doc jsonb);
		CREATE TABLE kinds (kind text, label text, weight numeric);
		INSERT INTO things SELECT * FROM jsonb_populate_recordset(NULL::things, $$[%s]$$);
		INSERT INTO kinds SELECT * FROM jsonb_populate_recordset(NULL::kinds, $$[%s]$$)`,
		strings.Join(things, ","), strings.Join(kinds, ","))
	if err := conn.Exec(t.Context(), script).Close(); err != nil {
		t.Fatal(err)
	}
	return conn
}

func TestRecordedAnswersAreThoseOfPostgres(t *testing.T) {
	reference := startReference(t)
	var paragraphs []string
	for _, r := range recordedAnswers(t) {
		got, err := answerOf(t.Context(), reference, r.statement)
		if paragraphs = append(paragraphs, r.comments+r.statement+"\n"+got); got != r.answer && !*records {
			t.Errorf("%s\ngot %v\n%s\nrecorded\n%s", r.statement, err, got, r.answer)
		}
	}
	if *records {
		if err := os.WriteFile(answersFile, []byte(strings.Join(paragraphs, "\n\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

var zones = []string{"UTC", "Europe/Berlin", "America/New_York", "Asia/Kolkata", "Australia/Lord_Howe"}

// The recorded statements come first, so that each entry of the manual's differences is among the queries, in each zone.
func TestGeneratedQueriesGiveTheAnswersOfPostgres(t *testing.T) {
	n, ours := startThings(t)
	reference, random := startReference(t), rand.New(rand.NewPCG(*querySeed, 0))
	var queries []*generatedQuery
	for _, r := range recordedAnswers(t) {
		queries = append(queries, &generatedQuery{text: r.statement})
	}
	recorded, failed := len(queries), 0
	for range *queryCount {
		queries = append(queries, generateQuery(random))
	}
	for i, q := range queries {
		zone := zones[random.IntN(len(zones))]
		for _, conn := range []*pgconn.PgConn{ours, reference} {
			n.must(conn.Exec(t.Context(), "SET TIME ZONE '"+zone+"'").Close())
		}
		if refusal := q.compare(t, ours, reference, zone); refusal != nil && i >= recorded {
			failed++
			t.Logf("%s %q: %v", q.text, q.values, refusal)
		}
	}
	t.Logf("seed %d: %d of %d generated queries were errors", *querySeed, failed, *queryCount)
	if failed*20 > *queryCount {
		t.Error("that is more than 5 %")
	}
}

// compare runs a query in both formats. It returns our error, if there is one.
func (q *generatedQuery) compare(t *testing.T, ours, reference *pgconn.PgConn, zone string) error {
	for _, format := range []int16{0, 1} {
		values := q.encode(t, reference, format)
		want, referenceErr := q.run(t, reference, values, format)
		got, err := q.run(t, ours, values, format)
		if refusal, isClear := errors.AsType[*pgconn.PgError](err); isClear && refusal.Severity == "ERROR" && refusal.Code < "5" {
			return fmt.Errorf("%w; PostgreSQL's error: %v", err, referenceErr)
		} else if err != nil || referenceErr != nil || got != want {
			t.Errorf("%s\nwith %q of the types %d, in %s and format %d\ngot %v\n%s\nwant %v\n%s",
				q.text, q.values, q.types, zone, format, err, got, referenceErr, want)
			break
		}
	}
	return nil
}

// encode lets PostgreSQL write the binary form of each parameter.
func (q *generatedQuery) encode(t *testing.T, reference *pgconn.PgConn, format int16) [][]byte {
	described, err := reference.Prepare(t.Context(), "", q.text, q.types)
	if format == 0 || err != nil {
		return q.values
	}
	values := make([][]byte, len(q.values))
	for i := range values {
		r := reference.ExecParams(t.Context(), "SELECT $1", q.values[i:i+1], described.ParamOIDs[i:i+1], nil, []int16{format}).Read()
		if r.Err == nil {
			values[i] = r.Rows[0][0]
		}
	}
	return values
}

// run returns the types of the parameters, the described columns, and the rows.
func (q *generatedQuery) run(t *testing.T, conn *pgconn.PgConn, values [][]byte, format int16) (string, error) {
	described, err := conn.Prepare(t.Context(), "", q.text, q.types)
	if err != nil {
		return "", err
	}
	r := conn.ExecPrepared(t.Context(), "", values, []int16{format}, []int16{format}).Read()
	return fmt.Sprintln(described.ParamOIDs) + formatResult(described.Fields, r.Rows, []string{"%s", "%x"}[format]), r.Err
}
