//go:build integration

package postgres_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/connector/postgres"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

// scene is a database of its own on a shared server.
type scene struct {
	*testing.T
	server *database
	name   string
}

func TestCapture(t *testing.T) {
	server := startDatabase(t)
	for name, test := range map[string]func(scene){
		"latin1": latin1, "sql_ascii": sqlASCII, "edge_values": edgeValues, "refused_values": refusedValues, "partitions": partitions, "inheritance": inheritance,
		"row_security": rowSecurity, "publication": publishedPart, "unchanged": unchangedValues, "identity": replicaIdentity, "slot": recreatedSlot,
		"rewrite": rewrittenTable, "masks": masks, "options": smallOptions, "corrected_values": correctedValues, "dropped_partition": droppedPartition,
		"renamed_key": renamedKey, "widened_key": widenedKey, "renamed_mask": renamedMask, "bystander": bystander, "invalidated_slot": invalidatedSlot,
		"transaction_metadata": transactionMetadata, "deferrable_key": deferrableKey, "joining_table": joiningTable,
		"changes_while_stopped": changesWhileStopped, "changes_while_running": changesWhileRunning, "newly_followed": newlyFollowed,
		"left_out": leftOutOfPublication, "late_default": lateDefault, "renamed_mask_pattern": renamedMaskPattern,
		"old_server": failoverOnOldServer, "renamed_masked_table": renamedMaskedTable, "large_deferred_update": largeDeferredUpdate,
		"keyless": keylessTables, "snapshot_only": snapshotOnly, "partition_identity": partitionIdentity,
		"unlogged_partition": unloggedPartition, "changed_masks": changedMasks,
		"identity_key": identityKey, "added_masked_column": addedMaskedColumn,
		"default_publication": defaultPublication, "reselected": reselectedValues, "reselected_after_commit": reselectedAfterCommit,
	} {
		t.Run(name, func(t *testing.T) {
			encoding := map[string]string{"latin1": "LATIN1", "sql_ascii": "SQL_ASCII"}[name]
			if encoding == "" {
				encoding = "UTF8"
			}
			server.Run("CREATE DATABASE " + name + " ENCODING '" + encoding + "' LOCALE 'C' TEMPLATE template0")
			s := scene{t, server, name}
			t.Cleanup(s.dropSlot)
			test(s)
		})
	}
}

func (s scene) run(statements ...string) {
	s.Helper()
	s.server.Script(s.name, append([]string{"SET client_encoding = 'UTF8'", "SET synchronous_commit = on"}, statements...)...)
}

func (s scene) released() {
	s.server.waitFor("SELECT 1 WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE active AND slot_type = 'logical')")
}

func (s scene) dropSlot() {
	s.released()
	s.server.Run("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots")
}

func (s scene) try(options connect.Config, position map[string]any) (*connecttest.Capture, error) {
	s.released()
	config := connect.Config{"topic.prefix": "p", "database.hostname": "127.0.0.1", "database.port": strconv.Itoa(s.server.Port), "database.user": "postgres", "database.dbname": s.name}
	config["publication.autocreate.mode"] = "all_tables" // these tests create tables, and expect each of their changes
	config[blockedWrites] = "allow"                      // many tables of these tests have no key
	maps.Copy(config, options)
	return connecttest.StartCapture(s.T, postgres.Plugin(), config, position)
}

func (s scene) start(options connect.Config) *connecttest.Capture { return s.resume(options, nil) }

func (s scene) resume(options connect.Config, position map[string]any) *connecttest.Capture {
	s.Helper()
	c, err := s.try(options, position)
	if err != nil {
		s.Fatal(err)
	}
	return c
}

// refused checks that a source fails at its start or in its first poll, with an error that contains want.
func (s scene) refused(options connect.Config, position map[string]any, want string) {
	s.Helper()
	c, err := s.try(options, position)
	if err == nil {
		err = c.Poll()
		c.Source.Close()
	}
	if err == nil || !strings.Contains(err.Error(), want) {
		s.Fatalf("got the error %v, want one with %q", err, want)
	}
}

func latin1(s scene) {
	s.run(`CREATE TABLE t (größe text DEFAULT 'a\ß')`, "INSERT INTO t VALUES ('Müller')", "ALTER DATABASE latin1 SET standard_conforming_strings = off")
	c := s.start(nil)
	s.run("INSERT INTO t VALUES ('Jürgen')")
	c.Expect("t r null {größe=Müller}", "t c null {größe=Jürgen}")
	if !strings.Contains(c.JSON, `"default":"a\\ß"`) {
		s.Errorf("the default is wrong: %s", c.JSON)
	}
}

func sqlASCII(s scene) {
	s.run("CREATE TABLE t (n int, v text)", `INSERT INTO t VALUES (1, E'\xfc')`)
	c := s.start(nil)
	s.run(`INSERT INTO t VALUES (2, E'\xfc'), (3, 'ü')`)
	c.Expect("error: column v of public.t, in the row with n=1…not UTF-8…", "error: …n=2…", "t c null {n=3 v=ü}")
}

func edgeValues(s scene) {
	const insert = `INSERT INTO t VALUES ('24:00:00+00', '12:00:00+02', '{(1,1),(0,0);(3,3),(2,2)}', '0044-03-15 12:00+00 BC', 'infinity', '1 day 0.000001 seconds', 1200, '1 2', '(1)')`
	const row = "{a=24:00:00Z b=12:00:00+02:00 c=[(1,1),(0,0) (3,3),(2,2)] d=-0043-03-15T12:00:00Z e=infinity f=PT24H0M0.000001S g=1200 h=1 2 i=(1)}"
	s.run("CREATE TYPE public.money AS (n int)", "CREATE TABLE t (a timetz, b timetz, c box[], d timestamptz, e timestamp, f interval, g numeric(5,-2), h int2vector, i public.money)", insert)
	c := s.start(nil)
	s.run(insert)
	c.Expect("t r null "+row, "t c null "+row)
}

// refusedValues checks that a value which its type cannot carry is an error of its record alone, and that the option
// which the error names carries it.
func refusedValues(s scene) {
	const text = "column.text.list"
	cases := []struct{ kind, value, option, carried string }{
		{"numeric", "NaN", "decimal.handling.mode", "NaN"}, {"numeric(5,2)", "NaN", "decimal.handling.mode", "NaN"},
		{"interval", "1 mon -0.5 seconds", "interval.handling.mode", "P0Y1M0DT0H0M-0.5S"}, {"interval", "200000000 days", "interval.handling.mode", "P0Y0M200000000DT0H0M0S"},
		{"timestamp", "294276-01-01", text, "294276-01-01 00:00:00"}, {"varbit(9)", "001", text, "001"}, {"int[]", "{{1},{2}}", text, "{{1},{2}}"}, {"int[]", "[0:0]={1}", text, "[0:0]={1}"},
	}
	var create, inserts, errs, carried []string
	for i, c := range cases {
		create = append(create, fmt.Sprintf("CREATE TABLE t%d (id int PRIMARY KEY, v %s)", i, c.kind))
		inserts = append(inserts, fmt.Sprintf("INSERT INTO t%d SELECT count(*), '%s' FROM t%[1]d", i, c.value))
		errs = append(errs, fmt.Sprintf("error: column v of public.t%d, in the row with id=…%s…", i, c.option))
		carried = append(carried, fmt.Sprintf("t%d r {id=0} {id=0 v=%s}", i, c.carried), fmt.Sprintf("t%d r {id=1} …", i))
	}
	s.run(append(create, inserts...)...)
	c := s.start(nil)
	s.run(append(inserts, "CREATE TABLE u (n int)", "INSERT INTO u VALUES (1)")...)
	c.Expect(append(append(errs, errs...), "u c null {n=1}")...)
	c.Source.Close()
	s.start(connect.Config{"decimal.handling.mode": "string", "interval.handling.mode": "string", text: `public\.t[4-7]\.v`}).Expect(carried...)
}

// correctedValues checks that a refused value does not hold back the change that removes it, unless it is in the key.
func correctedValues(s scene) {
	s.run("CREATE TABLE t (id numeric PRIMARY KEY, v numeric NOT NULL)", "ALTER TABLE t REPLICA IDENTITY FULL", "INSERT INTO t VALUES (1, 'NaN'), (2, 'NaN'), ('NaN', 3)")
	c := s.start(nil)
	s.run("UPDATE t SET v = 5 WHERE id = 1", "DELETE FROM t WHERE id = 2", "DELETE FROM t WHERE v = 3", "INSERT INTO t VALUES (4, 4)")
	c.Expect("error: column v …", "error: column v …", "error: column id …", "error: the old value of column v …id=1…", "t u {id=1} {id=1 v=5}",
		"error: the old value of column v …id=2…", "t d {id=2} null", "t - {id=2}", "error: the old value of column id …", "t c {id=4} …")
}

func partitions(s scene) {
	s.run("CREATE TABLE ev (id int PRIMARY KEY) PARTITION BY RANGE (id)", "CREATE TABLE ev_1 PARTITION OF ev DEFAULT", "INSERT INTO ev VALUES (1)",
		"CREATE PUBLICATION root FOR TABLE ev WITH (publish_via_partition_root)", "CREATE PUBLICATION leaves FOR ALL TABLES")
	s.refused(connect.Config{"publication.name": "leaves", "table.include.list": "public.ev"}, nil, "publish_via_partition_root")
	s.refused(connect.Config{"publication.name": "leaves", "publish.via.partition.root": "true"}, nil, "publish_via_partition_root")
	for _, c := range []struct {
		table   string
		options connect.Config
	}{
		{"ev", connect.Config{"publication.name": "root", "table.include.list": "public.ev"}},
		{"ev", connect.Config{"publication.name": "root"}},
		{"ev", connect.Config{"publication.name": "new", "publish.via.partition.root": "true"}},
		{"ev", connect.Config{"publication.name": "filtered", "publish.via.partition.root": "true", "publication.autocreate.mode": "filtered"}},
		{"ev_1", connect.Config{"publication.name": "leaves"}},
	} {
		capture := s.start(c.options)
		s.run("INSERT INTO ev VALUES (2)", "DELETE FROM ev WHERE id = 2")
		capture.Expect(c.table+" r {id=1} {id=1}", c.table+" c {id=2} {id=2}")
		capture.Source.Close()
		s.dropSlot() // a slot must not be older than its publication
	}
}

func inheritance(s scene) {
	s.run("CREATE TABLE a (n int, twice int GENERATED ALWAYS AS (n * 2) STORED)", "CREATE TABLE b () INHERITS (a)", "INSERT INTO a VALUES (1)", "INSERT INTO b VALUES (2)")
	c := s.start(nil)
	s.run("INSERT INTO b VALUES (3)")
	c.Expect("a r null {n=1}", "b r null {n=2}", "b c null {n=3}")
}

func rowSecurity(s scene) {
	s.run("CREATE USER reader REPLICATION IN ROLE pg_read_all_data", "CREATE TABLE t (n int)", "INSERT INTO t VALUES (1), (2)",
		"ALTER TABLE t ENABLE ROW LEVEL SECURITY", "CREATE PUBLICATION dbz_publication FOR ALL TABLES")
	s.refused(connect.Config{"database.user": "reader"}, nil, "BYPASSRLS")
	s.run("ALTER USER reader BYPASSRLS")
	s.start(connect.Config{"database.user": "reader"}).Expect("t r null {n=1}", "t r null {n=2}")
}

func publishedPart(s scene) {
	s.run("CREATE TABLE t (id int PRIMARY KEY, name text, ssn text)", "INSERT INTO t VALUES (1, 'a', 'x'), (2, 'b', 'y')", "CREATE TABLE withheld AS SELECT 1",
		"CREATE PUBLICATION dbz_publication FOR TABLE t (id, name) WHERE (id = 1)")
	c := s.start(nil)
	s.run("UPDATE t SET name = 'c'")
	c.Expect("t r {id=1} {id=1 name=a}", "t u {id=1} {id=1 name=c}")
}

func unchangedValues(s scene) {
	s.run("CREATE TABLE t (id int PRIMARY KEY, n int, ia int[], fa float8[] NOT NULL, j jsonb, ua uuid[])",
		"INSERT INTO t SELECT 1, 0, array_agg(hashint4(i)), array_agg(random()), jsonb_agg(md5(i::text)), array_agg(gen_random_uuid()) FROM generate_series(1, 3000) i")
	c := s.start(connect.Config{"unavailable.value.placeholder": "__debezium_unavailable_value"})
	s.run("UPDATE t SET n = 1", "UPDATE t SET id = 2")
	c.Expect("t r …", "t u {id=1} {id=1 n=1 ia=unavailable fa=unavailable j=unavailable ua=unavailable}", "t d {id=1} null", "t - {id=1}", `t c {id=2} {id=2 n=1 ia=[-1905060026 …`)
}

func replicaIdentity(s scene) {
	s.run("CREATE TABLE t (id int PRIMARY KEY, code int NOT NULL UNIQUE)", "INSERT INTO t VALUES (1, 10), (2, 20)")
	c := s.start(nil)
	s.run("ALTER TABLE t REPLICA IDENTITY USING INDEX t_code_key", "DELETE FROM t WHERE id = 1")
	c.Expect("t r …", "t r …", "error: column id of public.t…REPLICA IDENTITY FULL…")
	c.Source.Close()
	s.refused(nil, nil, "message.key.columns=public.t:code")
	c = s.start(connect.Config{"message.key.columns": "public.t:code"})
	s.run("DELETE FROM t")
	c.Expect("t r {code=20} …", "t d {code=20} null", "t - {code=20}")
}

func recreatedSlot(s scene) {
	options := connect.Config{"table.include.list": "public.t"}
	s.run("CREATE TABLE t (n int)", "INSERT INTO t VALUES (1)")
	c := s.start(options)
	s.run("INSERT INTO t VALUES (2)")
	c.Expect("t r null {n=1}", "t c null {n=2}")

	// The slot passes the changes of other tables, and that is no loss.
	s.run("CREATE TABLE other AS SELECT generate_series(1, 1000)")
	end, err := s.server.Query("SELECT pg_current_wal_lsn() - '0/0'")
	if err != nil {
		s.Fatal(err)
	}
	for lsn, _ := strconv.ParseInt(end[0], 10, 64); c.Position["lsn_confirmable"].(int64) < lsn; {
		if err := c.Poll(); err != nil {
			s.Fatal(err)
		}
	}
	position := c.Position
	s.run("INSERT INTO t VALUES (2)")
	c.Expect("t c null {n=2}")
	s.server.waitFor("SELECT 1 FROM pg_replication_slots WHERE confirmed_flush_lsn - '0/0' >= " + end[0])
	c.Source.Close()
	c = s.resume(options, position)
	c.Expect("t c null {n=2}")
	c.Source.Close()

	s.dropSlot()
	s.run("INSERT INTO t VALUES (3)", "SELECT pg_create_logical_replication_slot('debezium', 'pgoutput')", "INSERT INTO t VALUES (4)")
	s.refused(options, c.Position, "changes may be lost")
	s.refused(options, map[string]any{"lsn_proc": int64(1), "lsn_commit": int64(1 << 50)}, "restored or replaced")
	options["offset.mismatch.strategy"] = "trust_slot"
	s.resume(options, c.Position).Expect("t c null {n=4}")
}

// rewrittenTable replaces the files of a table after the snapshot has begun, but before it reads the table.
func rewrittenTable(s scene) {
	s.run("CREATE TABLE p (n int) PARTITION BY RANGE (n)", "CREATE TABLE t PARTITION OF p DEFAULT", "INSERT INTO t VALUES (1)", "CREATE TABLE u (n int)", "INSERT INTO u VALUES (2)")
	options := connect.Config{"publish.via.partition.root": "true"}
	for _, statement := range []string{"VACUUM FULL u", "VACUUM FULL t", "ALTER TABLE u ALTER n TYPE bigint", "TRUNCATE u; INSERT INTO u VALUES (2)", "ALTER TABLE u RENAME TO v; CREATE TABLE u (n int)"} {
		c := s.start(options)
		s.run(statement)
		var retry *connect.RetryError
		if err := c.Poll(); !errors.As(err, &retry) {
			s.Errorf("%s: got the error %v, want the snapshot to start over", statement, err)
		}
		c.Source.Close()
	}
	options["snapshot.locking.mode"] = "shared"
	c := s.start(options)
	s.run("VACUUM (FULL, SKIP_LOCKED) t, v")
	c.Expect("p r null {n=1}", "v r null {n=2}")
}

func masks(s scene) {
	s.run("CREATE TYPE level AS ENUM ('secret0')",
		"CREATE TABLE p (id varchar(9) PRIMARY KEY, ssn text DEFAULT 'secret1', level level, names text[], note text, gone text, v numeric) PARTITION BY HASH (id)",
		"CREATE TABLE t PARTITION OF p FOR VALUES WITH (MODULUS 1, REMAINDER 0)", "ALTER TABLE t REPLICA IDENTITY FULL",
		"INSERT INTO p VALUES ('secret2', 'secret3', 'secret0', '{secret4}', 'a secret', 'secret5', 1)")
	s.refused(connect.Config{"column.mask.with.3.chars": "public.t.v"}, nil, "not a string")
	s.refused(connect.Config{"column.mask.with.3.chars": "public.t.id"}, nil, "part of the key")
	c := s.start(connect.Config{
		"column.mask.with.3.chars": "public.p.ssn, public.p.(level|names)", "column.mask.hash.v2.SHA-256.with.salt.s": "public.p.id",
		"column.truncate.to.3.chars": "public.p.note,public.p.ssn", "column.exclude.list": "public.p.gone",
	})
	s.run("UPDATE p SET id = 'secret6'", "UPDATE p SET v = 'NaN'")
	old, changed := fmt.Sprintf("id=%x", sha256.Sum256([]byte("ssecret2"))), fmt.Sprintf("id=%x", sha256.Sum256([]byte("ssecret6")))
	const rest = " ssn=*** level=*** names=[***] note=a s v=1}"
	c.Expect("t r {"+old+"} {"+old+rest, "t d {"+old+"} null", "t - {"+old+"}", "t c {"+changed+"} {"+changed+rest, "error: column v of public.t, in the row with "+changed+"…")
	if strings.Contains(c.JSON, "secret") {
		s.Errorf("a record has a masked value: %s", c.JSON)
	}
}

// droppedPartition drops a partition, and another table, before the connector reads their changes.
func droppedPartition(s scene) {
	s.run("CREATE TABLE p (id int PRIMARY KEY, ssn int, gone text) PARTITION BY RANGE (id)", "CREATE TABLE t PARTITION OF p DEFAULT", "INSERT INTO p VALUES (1, 123, 'secret')",
		"CREATE TABLE other (n int)")
	c := s.start(connect.Config{"column.mask.with.3.chars": "public.p.ssn", "column.text.list": "public.p.ssn", "column.exclude.list": "public.p.gone"})
	s.run("INSERT INTO other VALUES (1)")
	c.Expect("t r {id=1} {id=1 ssn=***}", "other c null {n=1}") // the snapshot has released its locks
	s.run("INSERT INTO p VALUES (2, 123, 'secret')", "CREATE TABLE late AS SELECT 3 AS n, 4 AS ssn", "DROP TABLE t, late")
	c.Expect("t c {id=2} {id=2 ssn=***}", "late c null {n=3 ssn=4}")
}

func smallOptions(s scene) {
	s.run(`CREATE TABLE "order-lines" ("unit price" money)`, `INSERT INTO "order-lines" VALUES ('12.34')`, "CREATE TABLE beats AS SELECT 1 AS n")
	c := s.start(connect.Config{
		"schema.name.adjustment.mode": "avro", "field.name.adjustment.mode": "avro_unicode", "money.fraction.digits": "0", "snapshot.include.collection.list": "public.order.*",
		"heartbeat.interval.ms": "1", "heartbeat.action.query": "INSERT INTO beats VALUES (2)",
	})
	c.Expect("order-lines r null {unit_u0020price=1234}", "p null {serverName=p} null")
	if !strings.Contains(c.JSON, `"p.public.order_lines.Envelope"`) {
		s.Errorf("the schema's name is not adjusted: %s", c.JSON)
	}
	s.run("DO $$ BEGIN ASSERT EXISTS (SELECT FROM beats WHERE n = 2); END $$")
}
