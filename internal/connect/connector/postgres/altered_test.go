//go:build integration

package postgres_test

import (
	"strings"

	"github.com/gregorhq/gregor/connect"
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
