//go:build integration

package postgres_test

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/connector/postgres"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

// byDefault undoes the options that scenes have.
var byDefault = connect.Config{"publication.autocreate.mode": "", blockedWrites: "refuse"}

func withDefaults(options connect.Config) connect.Config {
	all := maps.Clone(byDefault)
	maps.Copy(all, options)
	return all
}

func defaultPublication(s scene) {
	c := s.start(byDefault) // the database has no tables yet
	s.run("CREATE TABLE t (id int PRIMARY KEY)", "INSERT INTO t VALUES (1)", "CREATE TABLE bare AS SELECT 1 AS n", "UPDATE bare SET n = 2")
	c.ExpectMismatch("public.t: the table had rows before…")
	s.run("INSERT INTO t VALUES (2)", "DELETE FROM bare")
	c.Expect("t c {id=2} {id=2}")
	c.Source.Close()

	s.dropSlot()
	s.run("CREATE TABLE private (id int PRIMARY KEY)", "INSERT INTO private VALUES (1)", "CREATE PUBLICATION theirs FOR TABLE t")
	s.start(withDefaults(connect.Config{"publication.name": "theirs"})).Expect("t r {id=1} {id=1}")
	s.run("DO $$ BEGIN ASSERT (SELECT count(*) FROM pg_publication_tables WHERE pubname = 'theirs') = 1; END $$")
}

// largeText returns an expression for a text that begins with a word, and that PostgreSQL stores outside its row.
func largeText(word string) string {
	return "'" + word + " ' || (SELECT string_agg(md5(i::text), '') FROM generate_series(1, 400) i)"
}

func reselectedValues(s scene) {
	s.run("CREATE TABLE t (a int, b text, n int, doc text, secret text, PRIMARY KEY (a, b))",
		fmt.Sprintf("INSERT INTO t SELECT i, 'it''s', 0, i || %s, %[1]s FROM generate_series(1, 30) i", largeText("old")),
		"CREATE PUBLICATION dbz_publication FOR TABLE t WHERE (a < 100)")
	options := withDefaults(connect.Config{"column.mask.with.3.chars": "public.t.secret"})
	c := s.start(options)
	for range 30 {
		c.Expect("t r …")
	}
	c.Source.Close()
	s.run("UPDATE t SET n = 1", "DELETE FROM t WHERE a = 2", "UPDATE t SET a = 103, doc = "+largeText("private")+" WHERE a = 3")
	c = s.resume(options, c.Position)
	for a := 1; a <= 30; a++ {
		want := fmt.Sprintf("doc=%dold … secret=***}", a)
		if a == 2 || a == 3 {
			want = "doc=unavailable secret=unavailable}"
		}
		c.Expect(fmt.Sprintf("t u {a=%d b=it's} {… n=1 %s", a, want))
	}
	if c.Expect("t d {a=2 …", "t - {a=2 …", "t d {a=3 …"); len(c.Mismatches) > 0 {
		s.Errorf("got the mismatch %v", <-c.Mismatches)
	}
	if marked := strings.Count(c.JSON, `"payload":"superseded"`); marked != 2 {
		s.Errorf("%d records are marked as superseded, want 2", marked)
	}
	c.Source.Close()

	s.run("UPDATE t SET n = 2 WHERE a = 1", "ALTER TABLE t DROP doc")
	c = s.resume(options, c.Position)
	c.ExpectMismatch("public.t: some updates lack large values…")
}

// A query sees the old value for as long as the commit waits for a standby.
func reselectedAfterCommit(s scene) {
	s.run("CREATE TABLE t (id int PRIMARY KEY, doc text)", "INSERT INTO t VALUES (1, "+largeText("old")+")")
	c := s.start(byDefault)
	c.Expect("t r …")
	s.server.Script("postgres", "ALTER SYSTEM SET synchronous_standby_names = 'absent'", "SELECT pg_reload_conf()")
	release := func() {
		s.server.Script("postgres", "ALTER SYSTEM RESET synchronous_standby_names", "SELECT pg_reload_conf()")
	}
	defer release()
	s.server.waitFor("SELECT 1 WHERE current_setting('synchronous_standby_names') <> ''")
	conn, err := pgconn.Connect(s.Context(), fmt.Sprintf("postgres://postgres@127.0.0.1:%d/%s", s.server.Port, s.name))
	if err != nil {
		s.Fatal(err)
	}
	defer conn.Close(context.Background())
	conn.Exec(s.Context(), "SET synchronous_commit = on; UPDATE t SET doc = "+largeText("new")+"; UPDATE t SET id = 2; UPDATE t SET id = 1")
	c.Expect("t u {id=1} {id=1 doc=new …", "t d {id=1} …", "t - …", "t c {id=2} …", "t d {id=2} …", "t - …")
	c.Expect("t c {id=1} {id=1 doc=unavailable}")
	c.ExpectMismatch("public.t: some updates lack large values…")
}

func TestConstraintThatIsNotValidAllowsNull(t *testing.T) {
	server := connecttest.StartNewPostgres(t)
	server.Script("postgres", "CREATE TABLE t (id int PRIMARY KEY, v text)", "INSERT INTO t VALUES (1, NULL)",
		"ALTER TABLE t ADD CONSTRAINT filled NOT NULL v NOT VALID")
	c, err := connecttest.StartCapture(t, postgres.Plugin(), connect.Config{"topic.prefix": "p", "database.hostname": "127.0.0.1",
		"database.port": strconv.Itoa(server.Port), "database.user": "postgres", "database.dbname": "postgres"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if c.Expect("t r {id=1} …"); !strings.Contains(c.JSON, `"v":null`) {
		t.Errorf("the record is %s", c.JSON)
	}
}
