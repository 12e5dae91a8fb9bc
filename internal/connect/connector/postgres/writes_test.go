//go:build integration

package postgres_test

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

const blockedWrites = "publication.blocked.writes"

// careful returns options with which the source must not block writes.
func careful(pairs ...string) connect.Config {
	options := connect.Config{blockedWrites: "refuse"}
	for i := 0; i < len(pairs); i += 2 {
		options[pairs[i]] = pairs[i+1]
	}
	return options
}

func (s scene) expectNoWarning(c *connecttest.Capture) {
	s.Helper()
	s.expectMismatches(c)
	if len(c.Warnings) > 0 {
		s.Errorf("got the warning %s", <-c.Warnings)
	}
}

func keylessTables(s scene) {
	const write = "UPDATE t SET n = n + 1; UPDATE p SET n = 2; UPDATE deferred SET n = n + 1"
	s.run("CREATE TABLE t AS SELECT 1 AS n", "CREATE TABLE deferred (n int PRIMARY KEY DEFERRABLE)",
		"CREATE TABLE p (n int) PARTITION BY LIST (n)", "CREATE TABLE leaf PARTITION OF p DEFAULT", "ALTER TABLE p REPLICA IDENTITY FULL")
	for _, mode := range []string{"all_tables", "filtered"} {
		s.refused(careful("publication.autocreate.mode", mode), nil, `public.deferred has no replica identity`)
	}
	s.refused(careful("publication.autocreate.mode", "filtered", "table.include.list", "public.p", "publish.via.partition.root", "true"),
		nil, `ALTER TABLE "public"."leaf" REPLICA IDENTITY FULL`)
	s.run(write, "ALTER TABLE t REPLICA IDENTITY FULL")

	// A restart with wider filters leaves out the tables that it would harm.
	options := careful("publication.autocreate.mode", "filtered", "table.include.list", "public.t")
	c := s.start(options)
	c.Expect("t r null {n=2}")
	c.Source.Close()
	options["table.include.list"] = "public.t,public.leaf"
	c = s.resume(options, c.Position)
	c.ExpectWarning("public.leaf is not followed yet…REPLICA IDENTITY FULL…")
	s.run(write)
	c.Expect("t u null {n=3}")
	c.Source.Close()
	s.dropSlot()

	// A publication that the connector has not made, or not today.
	s.run("DROP PUBLICATION dbz_publication", "DROP TABLE p, deferred", "CREATE TABLE other (n int)",
		"CREATE PUBLICATION dbz_publication FOR ALL TABLES")
	c = s.start(careful("table.include.list", "public.t", "heartbeat.interval.ms", "100"))
	c.ExpectWarning("…makes the application's UPDATE and DELETE fail: public.other has no replica identity…")
	s.run("CREATE TABLE later (n int)")
	c.ExpectWarning("…public.later has no replica identity…")
}

func snapshotOnly(s scene) {
	s.run("CREATE TABLE p (n int) PARTITION BY LIST (n)", "CREATE TABLE leaf PARTITION OF p DEFAULT", "INSERT INTO p VALUES (1)",
		"CREATE TABLE t AS SELECT 2 AS n")
	s.start(careful("snapshot.mode", "initial_only")).Expect("leaf r null {n=1}", "t r null {n=2}")
	s.start(careful("snapshot.mode", "initial_only", "publish.via.partition.root", "true")).Expect("p r null {n=1}", "t r null {n=2}")
	s.run("UPDATE p SET n = 3", "UPDATE t SET n = 3", "DO $$ BEGIN ASSERT NOT EXISTS (SELECT FROM pg_publication); END $$")
}

func partitionIdentity(s scene) {
	options := careful("publish.via.partition.root", "true", "column.truncate.to.3.chars", "public.t.large")
	s.run("CREATE TABLE t (id int PRIMARY KEY, v int NOT NULL, large text) PARTITION BY RANGE (id)",
		"CREATE TABLE leaf PARTITION OF t DEFAULT",
		"ALTER TABLE t ALTER large SET STORAGE EXTERNAL", "ALTER TABLE t REPLICA IDENTITY FULL",
		"INSERT INTO t VALUES (1, 1, repeat('x', 12000))")
	s.refused(careful("publish.via.partition.root", "true", "message.key.columns", "public.t:v"), nil,
		`REPLICA IDENTITY FULL and the same for its partitions "public"."leaf"`)
	c := s.start(options)
	c.ExpectWarning(`updates of public.t …set that on its partitions too: "public"."leaf"`)
	s.run("UPDATE t SET id = 2")
	c.Expect("t r …", "t d {id=1} null", "t - {id=1}", "t c {id=2} {id=2 v=1 large=xxx}")
	if strings.Contains(c.JSON, `"optional":true,"field":"v"`) {
		s.Errorf("the columns that the old row lacks have become optional: %s", c.JSON)
	}
	c.Source.Close()
	s.run("ALTER TABLE leaf REPLICA IDENTITY FULL", "UPDATE t SET v = 2")
	c = s.resume(options, c.Position)
	c.Expect("t u {id=2} {id=2 v=2 large=xxx}")
	s.expectNoWarning(c)
}

func unloggedPartition(s scene) {
	options := careful("publish.via.partition.root", "true")
	s.run("CREATE TABLE t (id int PRIMARY KEY) PARTITION BY LIST (id)", "CREATE UNLOGGED TABLE b PARTITION OF t FOR VALUES IN (1)",
		"INSERT INTO t VALUES (1)")
	c := s.start(options)
	c.ExpectMismatch("public.t: the database sends no changes of unlogged partitions;… on public.b")
	s.run("CREATE UNLOGGED TABLE a PARTITION OF t FOR VALUES IN (2)")
	c.ExpectMismatch("public.t: …unlogged partitions;… on public.a, public.b")
	c.Source.Close()
	s.run("DROP TABLE a", "ALTER TABLE b SET LOGGED")
	c = s.resume(options, c.Position)
	c.ExpectMismatch("public.t: ALTER TABLE has rewritten public.b…")
	s.expectMismatches(c)
}

func changedMasks(s scene) {
	position := s.copyAndStop(nil)
	for _, step := range []struct{ option, want string }{
		{"column.mask.hash.v2.MD5.with.salt.a", "is now masked"},
		{"column.mask.hash.v2.MD5.with.salt.b", "the mask of the column v has changed"},
		{"column.exclude.list", "is now excluded"},
		{"column.text.list", "lack the column v"},
	} {
		c := s.resume(connect.Config{step.option: "public.t.v"}, position)
		c.ExpectMismatch("public.t: …" + step.want + "…")
		s.expectMismatches(c)
		c.Source.Close()
		position = c.Position
	}

	// The descriptions of an earlier release do not say how columns were hidden.
	for _, value := range position {
		descriptions, _ := value.(map[string]any)
		for table, text := range descriptions {
			descriptions[table] = strings.Replace(text.(string), `"treatments":{},`, "", 1)
		}
	}
	s.expectMismatches(s.resume(connect.Config{"column.mask.with.3.chars": "public.t.v"}, position))
}

func TestGeneratedColumns(t *testing.T) {
	server := &database{connecttest.StartNewPostgres(t), t}
	for name, test := range map[string]func(scene){
		"stored": storedColumns, "earlier": earlierPublication, "virtual": virtualColumns, "wanted": wantedColumns,
		"changes_while_stopped": changesWhileStopped, "partition_identity": partitionIdentity,
	} {
		t.Run(name, func(t *testing.T) {
			server.Run("CREATE DATABASE " + name)
			s := scene{t, server, name}
			t.Cleanup(s.dropSlot)
			test(s)
		})
	}
}

const stored = "(id int PRIMARY KEY, b int GENERATED ALWAYS AS (a * 2) STORED, a int)"

func storedColumns(s scene) {
	options := careful("table.exclude.list", "public.other")
	s.run("CREATE TABLE t "+stored, "CREATE TABLE other "+stored,
		"CREATE TABLE u (a int, id int GENERATED ALWAYS AS (a) STORED PRIMARY KEY)",
		"ALTER TABLE t REPLICA IDENTITY FULL", "INSERT INTO t (id, a) VALUES (1, 1)")
	c := s.start(options)
	s.run("ALTER TABLE other REPLICA IDENTITY FULL", "UPDATE other SET a = 2", "UPDATE t SET a = 2",
		"INSERT INTO u VALUES (1)", "UPDATE u SET a = 2")
	c.Expect("t r {id=1} {id=1 a=1}", "t u {id=1} {id=1 a=2}", "u c null {a=1}", "u u null {a=2}")
	s.expectNoWarning(c)
	c.Source.Close()
	s.run("UPDATE t SET a = 3", "ALTER TABLE t DROP b", "DELETE FROM t")
	c = s.resume(options, c.Position)
	c.Expect("t u {id=1} {id=1 a=3}", "t d {id=1} null", "t - {id=1}")
	s.expectNoWarning(c)
}

func earlierPublication(s scene) {
	s.run("CREATE TABLE t "+stored, "INSERT INTO t (id, a) VALUES (1, 1)", "CREATE PUBLICATION dbz_publication FOR ALL TABLES",
		"COMMENT ON PUBLICATION dbz_publication IS 'Ours.'")
	c := s.start(careful())
	c.Expect("t r {id=1} {id=1 a=1}")
	c.Source.Close()
	s.run("UPDATE t SET a = 2", "ALTER TABLE t REPLICA IDENTITY FULL")
	untouched := s.resume(careful("publication.autocreate.mode", "disabled"), c.Position)
	untouched.ExpectWarning(`…run ALTER PUBLICATION "dbz_publication" SET (publish_generated_columns = stored)`)
	untouched.Source.Close()
	c = s.resume(careful(), c.Position)
	s.run("UPDATE t SET a = 3",
		"DO $$ BEGIN ASSERT (SELECT obj_description(oid, 'pg_publication') LIKE 'Ours. %' FROM pg_publication); END $$")
	c.Expect("t u {id=1} {id=1 a=2}", "t u {id=1} {id=1 a=3}")
	s.expectNoWarning(c)
}

func virtualColumns(s scene) {
	s.run("CREATE TABLE t (id int PRIMARY KEY, a int, b int GENERATED ALWAYS AS (a * 2) VIRTUAL)", "ALTER TABLE t REPLICA IDENTITY FULL",
		"INSERT INTO t VALUES (1, 1)")
	s.refused(careful("table.exclude.list", "public.t"), nil, "such as public.t; set publication.autocreate.mode=filtered")
	const remedy = `ALTER TABLE "public"."t" REPLICA IDENTITY DEFAULT`
	options := careful("publication.autocreate.mode", "filtered")
	s.refused(options, nil, remedy)
	s.run("UPDATE t SET a = 2", remedy)
	c := s.start(options)
	s.run("UPDATE t SET a = 3")
	c.Expect("t r {id=1} {id=1 a=2}", "t u {id=1} {id=1 a=3}")
	c.Source.Close()
	s.run("CREATE TABLE u (LIKE t INCLUDING ALL)", "ALTER TABLE u REPLICA IDENTITY FULL", "ALTER TABLE t REPLICA IDENTITY FULL")
	s.resume(options, c.Position).ExpectWarning("public.u is not followed yet…", "…UPDATE and DELETE fail: public.t …"+remedy)
	s.run("UPDATE u SET a = 1")
}

// wantedColumns checks that records have the generated columns that the user has published.
func wantedColumns(s scene) {
	s.run("CREATE TABLE t "+stored, "INSERT INTO t (id, a) VALUES (1, 1)",
		"CREATE PUBLICATION dbz_publication FOR ALL TABLES WITH (publish_generated_columns = stored)")
	c := s.start(careful())
	s.run("UPDATE t SET a = 2")
	c.Expect("t r {id=1} {id=1 b=2 a=1}", "t u {id=1} {id=1 b=4 a=2}")
}
