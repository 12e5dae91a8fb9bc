//go:build integration

package postgres_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
)

// tableChange is something that happens to a table. In its statements, @ stands for the table's name.
type tableChange struct {
	create, change string
	want           string // a part of the reason, with "!" before it if the copy must be rebuilt; "" if there is no mismatch
}

const (
	plain       = "CREATE TABLE @ (id int PRIMARY KEY, v varchar(9), n int); INSERT INTO @ VALUES (1, 'a', 1), (2, 'b', 2)"
	empty       = "CREATE TABLE @ (id int PRIMARY KEY, v text)"
	timeKey     = "CREATE TABLE @ (at timestamp(0) PRIMARY KEY); INSERT INTO @ VALUES ('2020-01-01')"
	partitioned = "CREATE TABLE @ (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE @_1 PARTITION OF @ FOR VALUES IN (1); " +
		"CREATE TABLE @_2 PARTITION OF @ FOR VALUES IN (2); INSERT INTO @ VALUES (1), (2)"
	composite = "CREATE TYPE @_e AS ENUM ('a'); CREATE TYPE @_c AS (a int, e @_e); CREATE DOMAIN @_d AS @_c[]; " +
		"CREATE TABLE @ AS SELECT ARRAY[(1, 'a')::@_c]::@_d AS d"
)

// tableChanges can be told from the catalog, or from the log when the connector reads it late.
var tableChanges = []tableChange{
	{plain, "ALTER TABLE @ RENAME v TO w", "the column v was renamed to w"},
	{plain, "ALTER TABLE @ RENAME v TO w; UPDATE @ SET w = 'c'; ALTER TABLE @ RENAME w TO v", "was renamed"},
	{plain, "ALTER TABLE @ ALTER n TYPE bigint USING n * 100", "the type of the column n"},
	{plain, "ALTER TABLE @ ALTER n TYPE int USING n * 100", "rewritten the values of the column n"},
	{plain, "ALTER TABLE @ ALTER n TYPE int USING n * 100; ALTER TABLE @ ALTER n SET NOT NULL", "rewritten the values of the column n"},
	{plain, "ALTER TABLE @ ADD x timestamptz DEFAULT now()", "the column x was added"},
	{plain, "ALTER TABLE @ ADD x serial", "the column x was added"},
	{plain, "ALTER TABLE @ ADD x int[] DEFAULT '{1}'", "the column x was added"},
	{plain, "ALTER TABLE @ ADD x int NOT NULL DEFAULT 1; ALTER TABLE @ ALTER x DROP DEFAULT", "the column x was added"},
	{plain, "ALTER TABLE @ ADD x int DEFAULT 1; ALTER TABLE @ ALTER x DROP DEFAULT; VACUUM FULL @", "the column x was added"},
	{plain, "ALTER TABLE @ ADD x int DEFAULT 1; ALTER TABLE @ ALTER x SET DEFAULT 2; VACUUM FULL @", "the column x was added"},
	{plain, "ALTER TABLE @ DROP v; ALTER TABLE @ ADD v text", "an earlier one with that name"},
	{plain, "ALTER TABLE @ ADD x int; UPDATE @ SET x = 1; ALTER TABLE @ DROP x; ALTER TABLE @ ADD x int", "an earlier one with that name"},
	{plain, "ALTER TABLE @ DROP n; ALTER TABLE @ ADD x int; UPDATE @ SET x = 1; ALTER TABLE @ RENAME x TO y", "x was renamed to y"},
	{plain, "ALTER TABLE @ RENAME id TO nr", "!the key has changed from (id) to (nr)"},
	{plain, "ALTER TABLE @ ALTER id TYPE bigint", "the type of the column id"},
	{plain, "ALTER TABLE @ ALTER id TYPE text", "!the type of the column id"},
	{timeKey, "ALTER TABLE @ ALTER at TYPE timestamp(6)", "!the type of the column at"},
	{timeKey, "ALTER TABLE @ ALTER at TYPE timestamp(3)", "has a new index"},
	{"CREATE TABLE @ (n numeric(9, 2) PRIMARY KEY); INSERT INTO @ VALUES (1)", "ALTER TABLE @ ALTER n TYPE numeric", "!the type of the column n"},
	{plain, "ALTER TABLE @ DROP CONSTRAINT @_pkey, ADD PRIMARY KEY (id, v)", "!from (id) to (id, v)"},
	{plain, "ALTER TABLE @ DROP CONSTRAINT @_pkey; INSERT INTO @ VALUES (1)", "!the key has changed"},
	{plain, "DROP TABLE @", "dropped"},
	{plain, "TRUNCATE @", ""},
	{"CREATE TABLE @ AS SELECT 1 AS n", "TRUNCATE @", "truncated"},
	{plain, "CREATE TABLE off_@ (LIKE @ INCLUDING ALL); BEGIN; DROP TABLE @; ALTER TABLE off_@ RENAME TO @; COMMIT", "another table"},
	{plain, "ALTER TABLE @ RENAME TO off_@; DELETE FROM off_@; ALTER TABLE off_@ RENAME TO @", "while it had the name"},
	{plain, "ALTER TABLE @ SET UNLOGGED", "make it a logged table"},
	{"CREATE TYPE @_e AS ENUM ('a'); CREATE TABLE @ AS SELECT 'a'::@_e AS e", "ALTER TYPE @_e RENAME VALUE 'a' TO 'b'", "a label"},
	{plain, "ALTER TABLE @ SET UNLOGGED; INSERT INTO @ VALUES (3); ALTER TABLE @ SET LOGGED", "if it was unlogged"},
	{empty, "BEGIN; ALTER TABLE @ SET UNLOGGED; INSERT INTO @ VALUES (3); ALTER TABLE @ SET LOGGED; COMMIT", "if it was unlogged"},
	{plain, "ALTER TABLE @ SET UNLOGGED; DELETE FROM @ WHERE id = 1; ALTER TABLE @ SET LOGGED; ALTER TABLE @ ADD x int",
		"if it was unlogged"},
	{partitioned, "ALTER TABLE @_1 SET UNLOGGED; UPDATE @ SET id = id; ALTER TABLE @_1 SET LOGGED", "if it was unlogged"},
	{partitioned, "CREATE UNLOGGED TABLE @_3 PARTITION OF @ DEFAULT; INSERT INTO @ VALUES (3); ALTER TABLE @_3 SET LOGGED",
		"if it was unlogged"},
	{empty + "; INSERT INTO @ VALUES (1)", "ALTER TABLE @ SET UNLOGGED; DELETE FROM @; ALTER TABLE @ SET LOGGED", "if it was unlogged"},
	{composite, "ALTER TYPE @_c DROP ATTRIBUTE a", "ALTER TYPE has changed"},
	{composite, "ALTER TYPE @_c ADD ATTRIBUTE b int", "ALTER TYPE has changed"},
	{composite, "ALTER TYPE @_e RENAME VALUE 'a' TO 'b'", "ALTER TYPE has changed"},
	{strings.ReplaceAll(plain, "@", "off_@"), "ALTER TABLE off_@ RENAME TO @", "had rows before"},
	{"SELECT 1", plain + "; ALTER TABLE @ RENAME v TO w", "was renamed"},
	{"SELECT 1", plain + "; ALTER TABLE @ ALTER n TYPE int USING n * 100", "had rows before"},
	{"SELECT 1", plain + "; DROP TABLE @", "dropped"},
	{partitioned, "ALTER TABLE @ DETACH PARTITION @_1; ALTER TABLE @_1 RENAME TO off_@", "detached"},
	{partitioned, "CREATE TABLE off_@ AS SELECT 3 AS id; ALTER TABLE off_@ ALTER id SET NOT NULL; " +
		"ALTER TABLE @ ATTACH PARTITION off_@ FOR VALUES IN (3)", "attached with rows"},
	{partitioned, "TRUNCATE @_1", "truncated"},
	{partitioned, "ALTER TABLE @ ADD x timestamptz DEFAULT now()", "the column x was added"},

	{plain, "VACUUM FULL @; CLUSTER @ USING @_pkey; ANALYZE @", ""},
	{plain, "CREATE INDEX ON @ (v); REINDEX TABLE @; COMMENT ON COLUMN @.v IS 'x'; GRANT SELECT (v) ON @ TO PUBLIC", ""},
	{plain, "ALTER TABLE @ ALTER n SET NOT NULL, ALTER n SET DEFAULT 1; VACUUM FULL @", ""},
	{plain, "ALTER TABLE @ ADD x int; UPDATE @ SET x = 1", ""},
	{plain, "ALTER TABLE @ ADD x int DEFAULT 1; UPDATE @ SET x = 2 WHERE id = 1; VACUUM FULL @", "the column x was added"},
	{plain, "ALTER TABLE @ ADD x int; VACUUM FULL @", ""},
	{plain, "UPDATE @ SET n = 3; ALTER TABLE @ ADD state text NOT NULL DEFAULT 'open', ADD ok bool DEFAULT true", "the column state was added"},
	{plain + "; ALTER TABLE @ ADD x int DEFAULT 1", "VACUUM FULL @", ""},
	{plain, "ALTER TABLE @ ALTER v TYPE varchar(20); UPDATE @ SET n = 3; ALTER TABLE @ ALTER v TYPE text", ""},
	{plain, "UPDATE @ SET n = 3; ALTER TABLE @ DROP v; UPDATE @ SET n = 4", ""},
	{plain, "ALTER TABLE @ DROP CONSTRAINT @_pkey; ALTER TABLE @ ADD PRIMARY KEY (id)", "has a new index"},
	{plain, "ALTER TABLE @ REPLICA IDENTITY FULL; UPDATE @ SET n = 3", ""},
	{"CREATE TYPE @_e AS ENUM ('b'); CREATE TABLE @ AS SELECT 'b'::@_e AS e", "ALTER TYPE @_e ADD VALUE 'a' BEFORE 'b'", ""},
	{composite, "ALTER TYPE @_c RENAME ATTRIBUTE a TO b; ALTER TYPE @_e ADD VALUE 'b' BEFORE 'a'", ""},
	{empty, "DO $$ BEGIN TRUNCATE @;INSERT INTO @ VALUES (1);END $$", ""},
	{plain, "ALTER TABLE @ ADD x int GENERATED ALWAYS AS (n * 2) STORED", ""},
	{empty + "; INSERT INTO @ VALUES (1)", "VACUUM FULL @", ""},
	{"SELECT 1", empty, ""},
	{"SELECT 1", plain + "; VACUUM FULL @", ""},
	{"SELECT 1", "CREATE TABLE @ AS SELECT 1 AS n", ""},
	{empty, "TRUNCATE @; ALTER TABLE @ RENAME id TO nr; INSERT INTO @ VALUES (1)", ""},
	{empty, "DROP TABLE @", ""},
	{partitioned, "CREATE TABLE @_3 PARTITION OF @ FOR VALUES IN (3); INSERT INTO @ VALUES (3); VACUUM FULL @_1", ""},
}

var watchOptions = connect.Config{"table.exclude.list": `public\.off_.*`, "publish.via.partition.root": "true"}

func statementsFor(changes []tableChange, text func(tableChange) string) (all []string) {
	for i, c := range changes {
		all = append(all, strings.Split(strings.ReplaceAll(text(c), "@", fmt.Sprint("t", i)), "; ")...)
	}
	return all
}

// startChanges creates the tables, and reads the snapshot.
func (s scene) startChanges(changes []tableChange) *connecttest.Capture {
	s.run(statementsFor(changes, func(c tableChange) string { return c.create })...)
	c := s.start(watchOptions)
	s.expectMismatches(c)
	return c
}

// mismatches returns what a source reports until it has read the whole log, and has looked at the catalog.
func (s scene) mismatches(c *connecttest.Capture) map[string]string {
	s.Helper()
	s.run("CREATE TABLE zz (n int PRIMARY KEY)", "INSERT INTO zz VALUES (1)", "DROP TABLE zz")
	found := map[string]string{}
	for isRead := false; !isRead; {
		isRead = slices.ContainsFunc(c.Next(), func(r connect.SourceRecord) bool { return r.Topic == "p.public.zz" })
	}
	for len(c.Mismatches) > 0 {
		m := <-c.Mismatches
		if m.Rebuild {
			m.Reason = "!" + m.Reason
		}
		if name := strings.TrimPrefix(m.Table, "public."); found[name] == "" || m.Rebuild {
			found[name] = m.Reason
		}
	}
	delete(found, "zz")
	return found
}

func (s scene) expectMismatches(c *connecttest.Capture, changes ...tableChange) {
	s.Helper()
	found := s.mismatches(c)
	for i, change := range changes {
		name := fmt.Sprint("t", i)
		got := found[name]
		want, rebuild := strings.CutPrefix(change.want, "!")
		if !strings.Contains(got, want) || (got == "") != (want == "") || strings.HasPrefix(got, "!") != rebuild {
			s.Errorf("%s: got the mismatch %q, want %q", change.change, got, change.want)
		}
		delete(found, name)
	}
	if len(found) > 0 {
		s.Errorf("got the mismatches %v for tables that have not changed", found)
	}
}

func changesWhileStopped(s scene) {
	c := s.startChanges(tableChanges)
	c.Source.Close()
	s.run(statementsFor(tableChanges, func(c tableChange) string { return c.change })...)
	c = s.resume(watchOptions, c.Position)
	s.expectMismatches(c, tableChanges...)
	c.Source.Close()
	s.expectMismatches(s.resume(watchOptions, c.Position)) // each is reported once
}

// changesWhileRunning lets the source look at the catalog after each statement of the harmless changes.
func changesWhileRunning(s scene) {
	harmless := slices.DeleteFunc(slices.Clone(tableChanges), func(c tableChange) bool { return c.want != "" })
	c := s.startChanges(harmless)
	for step := range 3 {
		s.run(statementsFor(harmless, func(c tableChange) string {
			return append(strings.SplitN(c.change, "; ", 3), "SELECT 1", "SELECT 1")[step]
		})...)
		s.expectMismatches(c)
	}
	s.run("ALTER TABLE t2 RENAME v TO w") // no change follows
	c.ExpectMismatch("public.t2: the column v was renamed to w")
}

func joiningTable(s scene) {
	options := connect.Config{"publication.autocreate.mode": "filtered", "table.include.list": "public.t,public.n.*"}
	options[blockedWrites] = "refuse"
	s.run(strings.ReplaceAll(plain, "@", "t"))
	c := s.start(options)
	s.run("UPDATE t SET n = 3 WHERE id = 1")
	c.Expect("t r …", "t r …", "t u …") // the snapshot has released its locks
	s.run("CREATE TABLE fresh (LIKE t INCLUDING ALL); INSERT INTO fresh TABLE t; DROP TABLE t; ALTER TABLE fresh RENAME TO t",
		"CREATE TABLE new (id int PRIMARY KEY)", "CREATE TABLE no_key AS SELECT 1 AS n")
	c.ExpectMismatch("public.t: another table has taken the table's name")
	s.run("INSERT INTO t VALUES (3)", "INSERT INTO new VALUES (1)", "UPDATE no_key SET n = 2")
	c.Expect("t c {id=3} …", "new c {id=1} …")
	if len(c.Mismatches) > 0 {
		s.Errorf("got the mismatch %v", <-c.Mismatches)
	}
}

func newlyFollowed(s scene) {
	narrow, wide := connect.Config{"table.include.list": "public.(t|zz)"}, connect.Config{"table.include.list": "public.(t.*|zz)"}
	s.run(strings.ReplaceAll(plain, "@", "t0"), strings.ReplaceAll(empty, "@", "t1"))
	position := s.copyAndStop(narrow)
	c := s.resume(wide, position)
	s.expectMismatches(c, tableChange{want: "had rows before"})
	c.Source.Close()

	// An earlier release has stored only the position in the log.
	earlier := maps.Clone(c.Position)
	maps.DeleteFunc(earlier, func(name string, _ any) bool { return strings.Contains(name, "gregor.") })
	c = s.resume(wide, earlier)
	s.expectMismatches(c)
	c.Source.Close()
	s.dropSlot()
	s.expectMismatches(s.start(connect.Config{"snapshot.mode": "no_data"}))
}

func leftOutOfPublication(s scene) {
	options := connect.Config{"table.include.list": "public.t,public.u", "skipped.operations": "none"}
	s.run(strings.ReplaceAll(plain, "@", "t"), strings.ReplaceAll(plain, "@", "u"),
		"CREATE PUBLICATION dbz_publication FOR TABLE t WITH (publish = 'insert')")
	c := s.start(options)
	c.ExpectMismatch("public.u: …add it to the publication dbz_publication", "public.t: …leaves out UPDATE and DELETE…")
	s.run("ALTER PUBLICATION dbz_publication SET (publish = 'insert, update, delete')", "ALTER PUBLICATION dbz_publication ADD TABLE u")
	c.ExpectMismatch("public.t: …left out UPDATE and DELETE for a while", "public.u: …had rows before…")
	c.Source.Close()
	s.run("TRUNCATE t", "ALTER PUBLICATION dbz_publication DROP TABLE u")
	s.resume(options, c.Position).ExpectMismatch("public.t: …truncated…", "public.u: …add it to the publication…")
}

// lateDefault checks that the first record with a new column does not promise the older rows what was declared later.
func lateDefault(s scene) {
	position := s.copyAndStop(nil)
	s.run("ALTER TABLE t ADD x int, ADD y int", "ALTER TABLE t ALTER x SET DEFAULT 77",
		"UPDATE t SET y = 1", "ALTER TABLE t ALTER y SET NOT NULL")
	c := s.resume(nil, position)
	c.Expect("t u {id=1} {id=1 v=a x=null y=1}")
	if strings.Contains(c.JSON, `"default":77`) || strings.Contains(c.JSON, `"optional":false,"field":"y"`) {
		s.Errorf("the schema has later constraints: %s", c.JSON)
	}
	s.expectMismatches(c)
}

func renamedMaskPattern(s scene) {
	options := connect.Config{"column.mask.with.3.chars": `.*\.v`}
	position := s.copyAndStop(options)
	s.run("ALTER TABLE t RENAME v TO w", "UPDATE t SET w = 'secret'")
	s.refused(options, position, "match both names")
	s.resume(connect.Config{"column.mask.with.3.chars": `.*\.(v|w)`}, position).Expect("t u {id=1} {id=1 w=***}")
}

func renamedMaskedTable(s scene) {
	options := connect.Config{"column.mask.with.3.chars": "public.t.v"}
	position := s.copyAndStop(options)
	s.run("ALTER TABLE t RENAME TO u", "UPDATE u SET v = 'secret'")
	s.refused(options, position, "match both names")
	s.resume(connect.Config{"column.mask.with.3.chars": "public.(t|u).v"}, position).Expect("u u {id=1} {id=1 v=***}")
}

func deferrableKey(s scene) {
	options := connect.Config{"max.batch.size": "1"}
	s.run("CREATE TABLE t (id int PRIMARY KEY DEFERRABLE INITIALLY DEFERRED, v text)", "ALTER TABLE t REPLICA IDENTITY FULL",
		"INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, 'c')")
	c := s.start(options)
	s.run("UPDATE t SET id = id + 1", "UPDATE t SET id = 5 - id WHERE id < 4",
		"BEGIN", "INSERT INTO t VALUES (4, 'passing')", "DELETE FROM t WHERE v = 'passing'", "COMMIT", "INSERT INTO t VALUES (9, 'end')")
	copied := map[any]any{}
	for restarts := false; copied[int32(9)] == nil; {
		for _, r := range c.Next() {
			id := r.Key.(*connect.Struct).Get("id")
			delete(copied, id)
			if change, ok := r.Value.(*connect.Struct); ok && change.Get("after") != nil {
				copied[id] = change.Get("after").(*connect.Struct).Get("v")
				restarts = restarts || change.Get("op") == "c"
			}
		}
		if restarts {
			c.Source.Close()
			c = s.resume(options, c.Position)
		}
	}
	if got, want := fmt.Sprint(copied), "map[2:b 3:a 4:c 9:end]"; got != want {
		s.Errorf("got %s, want %s", got, want)
	}
}

// largeDeferredUpdate writes more to a table with a deferrable key than the source remembers.
func largeDeferredUpdate(s scene) {
	s.run("CREATE TABLE t (id int PRIMARY KEY DEFERRABLE, v text)", "ALTER TABLE t REPLICA IDENTITY FULL",
		"INSERT INTO t VALUES (1, 'a'), (2, 'b')")
	c := s.start(connect.Config{"tombstones.on.delete": "false", "column.truncate.to.1.chars": "public.t.v"})
	s.run("BEGIN", "INSERT INTO t VALUES (9, repeat('x', 33 << 20))", "UPDATE t SET id = id + 1 WHERE id < 9", "COMMIT")
	c.Expect("t r …", "t r …", "t c {id=9} …", "t d {id=1} null", "t c {id=2} {id=2 v=a}",
		"t d {id=2} null", "t c {id=3} {id=3 v=b}", "t c {id=2} {id=2 v=a}")
}

func TestNewSnapshotOverOldTopicDeletesStaleRows(t *testing.T) {
	d := startDatabase(t)
	d.Run("CREATE TABLE t (n int PRIMARY KEY);\nINSERT INTO t VALUES (0), (1);\nCREATE TABLE u (n int PRIMARY KEY)")
	broker := gregortest.Start(t)
	url, _ := startWorker(t, broker.Addr())
	var status struct{ Mismatches []struct{ Table string } }
	call := func(method, path string, result any) {
		connecttest.Eventually(t, func() bool { return workertest.Call(method, url+"/connectors/p"+path, nil, result) == nil }, path)
	}
	d.follow(url, nil)
	// The snapshot must be committed. An earlier stop aborts it, and then the topic has no rows to keep.
	connecttest.ReadChanges(t, broker.Addr(), "p.public.t", func(c connecttest.Change) bool { return c.Source["snapshot"] == "last" })
	call("PUT", "/stop", nil)
	if call("GET", "/status", &status); len(status.Mismatches) > 0 {
		t.Fatalf("the first snapshot has the mismatches %v", status.Mismatches)
	}
	call("DELETE", "/offsets", nil)
	d.Run("DELETE FROM t WHERE n = 1")
	call("PUT", "/resume", nil)
	connecttest.ReadChanges(t, broker.Addr(), "p.public.t", func(c connecttest.Change) bool { return c.Op == "d" })
}
