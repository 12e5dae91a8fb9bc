//go:build integration

package postgres_test

import (
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// copyAndStop copies a table t of one row, and returns the position.
func (s scene) copyAndStop(options connect.Config) map[string]any {
	s.run("CREATE TABLE t (id int PRIMARY KEY, v text)", "INSERT INTO t VALUES (1, 'a')")
	c := s.start(options)
	c.Expect("t r {id=1} …")
	c.Source.Close()
	return c.Position
}

func renamedKey(s scene) {
	position := s.copyAndStop(nil)
	s.run("INSERT INTO t VALUES (3, 'c')", "DELETE FROM t WHERE id = 1", "ALTER TABLE t RENAME id TO nr")
	s.resume(nil, position).Expect("t c {id=3} {id=3 v=c}", "t d {id=1} …", "t - {id=1}…")
}

func widenedKey(s scene) {
	position := s.copyAndStop(nil)
	s.run("DELETE FROM t", "ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (v, id)", "INSERT INTO t VALUES (3, 'c')")
	s.resume(nil, position).Expect("t d {id=1} …", "t - {id=1}…", "t c {v=c id=3} …")
}

func renamedMask(s scene) {
	const mask = "column.mask.with.3.chars"
	position := s.copyAndStop(connect.Config{mask: "public.t.v"})
	s.run("UPDATE t SET v = 'b'", "ALTER TABLE t RENAME v TO w", "UPDATE t SET w = 'c'")
	s.refused(connect.Config{mask: "public.t.v"}, nil, "match both names")
	c := s.resume(connect.Config{mask: "public.t.v"}, position)
	var err error
	for err == nil {
		err = c.Poll()
	}
	c.Source.Close()
	if !strings.Contains(err.Error(), "match both names") {
		s.Fatal(err)
	}
	s.run("UPDATE t SET w = 'd'")
	s.resume(connect.Config{mask: "public.t.(v|w)"}, c.Position).Expect("t u {id=1} {id=1 …=***}", "t u {id=1} {id=1 w=***}")
}

func bystander(s scene) {
	options := connect.Config{"table.include.list": "public.t", blockedWrites: "refuse"}
	s.run("CREATE TABLE other (x int)")
	s.refused(options, nil, "such as public.other; set publication.autocreate.mode=filtered")
	options["publication.autocreate.mode"] = "filtered"
	s.copyAndStop(options)
	s.run("UPDATE other SET x = 3")
}

func invalidatedSlot(s scene) {
	position := s.copyAndStop(nil)
	s.released()
	s.run("ALTER SYSTEM SET max_slot_wal_keep_size = 0", "SELECT pg_reload_conf()")
	for range 3 {
		s.run("UPDATE t SET v = 'b'", "SELECT pg_switch_wal()", "CHECKPOINT")
	}
	s.run("ALTER SYSTEM RESET max_slot_wal_keep_size", "SELECT pg_reload_conf()")
	const remedy = "SELECT pg_drop_replication_slot('debezium')"
	s.refused(nil, position, remedy)
	s.refused(nil, nil, remedy)
	s.run(remedy)
	s.start(nil).Expect("t r {id=1} {id=1 v=b}")
}

func identityKey(s scene) {
	s.run("CREATE TABLE t0 (a int NOT NULL, b int NOT NULL, c int NOT NULL UNIQUE)", "CREATE UNIQUE INDEX i ON t0 (b, a)",
		"ALTER TABLE t0 REPLICA IDENTITY USING INDEX i", "INSERT INTO t0 VALUES (1, 2, 3)",
		"CREATE TABLE u (id int PRIMARY KEY, n int NOT NULL, UNIQUE (id, n))", "ALTER TABLE u REPLICA IDENTITY USING INDEX u_id_n_key")
	c := s.start(nil)
	c.Expect("t0 r null …")
	c.Source.Close()

	options := connect.Config{"message.key.replica.identity": "true"}
	c = s.resume(options, c.Position)
	s.expectMismatches(c, tableChange{want: "!the key has changed from () to (b, a)"})
	reader, err := c.Source.(debezium.Database).OpenChunks(s.Context())
	if err != nil {
		s.Fatal(err)
	}
	defer reader.Close()
	if chunk, err := reader.Read(s.Context(), "public.t0", debezium.Cursor{}, 1); err != nil || chunk.Records[0].Key == nil {
		s.Fatalf("a chunk has no key: %v", err)
	}
	s.run("UPDATE t0 SET c = 4", "INSERT INTO u VALUES (1, 2)")
	c.Expect("t0 u {b=2 a=1} …", "u c {id=1} …")
	c.Source.Close()

	s.run("DELETE FROM t0", "ALTER TABLE t0 REPLICA IDENTITY USING INDEX t0_c_key", "INSERT INTO t0 VALUES (5, 6, 7)")
	s.resume(options, c.Position).Expect("t0 d {…a=1…} …", "t0 - …", "t0 c {c=7} …")
}

func addedMaskedColumn(s scene) {
	for _, table := range []string{"t0", "t1"} {
		s.run("CREATE TABLE "+table+" (id int PRIMARY KEY, v text)", "INSERT INTO "+table+" VALUES (1)")
	}
	c := s.start(connect.Config{"column.mask.with.3.chars": `.*\.v.*`})
	c.Expect("t0 r …", "t1 r …")
	s.expectMismatches(c)
	s.run("ALTER TABLE t0 ADD v2 text", "ALTER TABLE t1 ADD v3 text[], ADD w text")
	s.expectMismatches(c, tableChange{want: "NULL instead of asterisks"}, tableChange{})
}
