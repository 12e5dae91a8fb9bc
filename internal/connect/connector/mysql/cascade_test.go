//go:build integration

package mysql_test

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

// cascades follows the grandchild and the child of a table that is not captured, as a user who may only read.
func cascades(s scene) {
	s.run("CREATE USER reader, reader@localhost", "GRANT SELECT, RELOAD, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO reader, reader@localhost",
		"CREATE TABLE off_parent (id int PRIMARY KEY, n int)",
		"CREATE TABLE child (id int PRIMARY KEY, p int, note varchar(40) DEFAULT 'REFERENCES x (y) ON DELETE CASCADE', "+
			"FOREIGN KEY (p) REFERENCES off_parent (id) ON DELETE CASCADE ON UPDATE CASCADE)",
		"CREATE TABLE grandchild (id int PRIMARY KEY, c int, FOREIGN KEY (c) REFERENCES child (id) ON DELETE SET NULL)",
		"CREATE TABLE plain (id int PRIMARY KEY, p int, CONSTRAINT kept FOREIGN KEY (p) REFERENCES off_parent (id))",
		"INSERT INTO off_parent VALUES (1, 0), (2, 0), (3, 0)", "INSERT INTO child (id, p) VALUES (1, 1), (2, 2)",
		"INSERT INTO grandchild VALUES (1, 1), (2, 2)", "INSERT INTO plain VALUES (1, 3)")
	c := s.resume(nil, connect.Config{"table.exclude.list": `.*\.off_.*`, "database.user": "reader"})
	s.expectMismatches(c)
	s.run("UPDATE off_parent SET n = 1", "INSERT INTO off_parent VALUES (4, 0)", "UPDATE child SET note = ''", "DELETE FROM grandchild")
	s.expectMismatches(c)

	const cascaded = ": changes in cascades.off_parent have cascaded through foreign keys"
	for _, statement := range []string{"DELETE FROM off_parent WHERE id = 1", "UPDATE off_parent SET id = 5 WHERE id = 2"} {
		s.run(statement)
		s.expectMismatches(c, "child"+cascaded, "grandchild"+cascaded)
	}
	s.run("ALTER TABLE plain DROP FOREIGN KEY kept")
	s.expectMismatches(c, "plain: a foreign key was dropped, through which changes may have cascaded")
	s.run("ALTER TABLE plain ADD FOREIGN KEY (p) REFERENCES off_parent (id) ON DELETE CASCADE", "DELETE FROM off_parent WHERE id = 3")
	s.expectMismatches(c, "child"+cascaded, "grandchild"+cascaded, "plain"+cascaded)
}

func TestCascadesNeedNoRepairIfTheServerLogsThem(t *testing.T) {
	start := func(t *testing.T, options ...string) (scene, *connecttest.Capture) {
		t.Parallel()
		s := scene{t, connecttest.StartNewMySQL(t, options...), "test"}
		s.run("CREATE TABLE off_parent (id int PRIMARY KEY)", "INSERT INTO off_parent VALUES (1), (2)",
			"CREATE TABLE child (id int PRIMARY KEY, p int, FOREIGN KEY (p) REFERENCES off_parent (id) ON DELETE CASCADE ON UPDATE CASCADE)",
			"CREATE TABLE grandchild (id int PRIMARY KEY, c int, FOREIGN KEY (c) REFERENCES child (id) ON DELETE SET NULL)",
			"INSERT INTO child VALUES (1, 1), (2, 2)", "INSERT INTO grandchild VALUES (1, 1)")
		c := s.resume(nil, connect.Config{"table.exclude.list": `.*\.off_.*`})
		c.Expect("child r …", "child r …", "grandchild r …")
		s.run("UPDATE off_parent SET id = 3 WHERE id = 2", "DELETE FROM off_parent WHERE id = 1")
		return s, c
	}
	t.Run("logged", func(t *testing.T) {
		s, c := start(t)
		c.Expect("child u {id=2} {id=2 p=3}", "child d {id=1} null", "child - {id=1}", "grandchild u {id=1} {id=1 c=null}")
		s.expectMismatches(c)
	})
	t.Run("native", func(t *testing.T) {
		_, c := start(t, "--innodb-native-foreign-keys=ON")
		c.ExpectMismatch("test.child: …have cascaded…", "test.grandchild: …have cascaded…")
	})
}

func partialNewRow(s scene) {
	s.run("CREATE TABLE t (a int, b int)", "INSERT INTO t VALUES (1, 2)")
	c := s.resume(nil, nil)
	c.Expect("t r …")
	s.run("SET binlog_row_image = MINIMAL", "UPDATE t SET a = 3")
	if s.isMariaDB() { // it logs all columns of a table without a key
		c.Expect("t u null {a=3 b=2}")
		return
	}
	err := c.Poll()
	for err == nil {
		err = c.Poll()
	}
	if !strings.Contains(err.Error(), "only a partial row") {
		s.Errorf("got the error %v", err)
	}
}

func incident(s scene) {
	s.run("CREATE TABLE t (id int PRIMARY KEY, v text) ENGINE = MyISAM")
	c := s.resume(nil, nil)
	s.expectMismatches(c)
	s.run("SET GLOBAL binlog_stmt_cache_size = 4096, GLOBAL max_binlog_stmt_cache_size = 4096")
	_, err := s.server.Query("INSERT INTO incident.t VALUES (1, repeat('x', 9000)), (2, repeat('x', 9000)), (3, repeat('x', 9000))")
	s.run("SET GLOBAL binlog_stmt_cache_size = DEFAULT, GLOBAL max_binlog_stmt_cache_size = DEFAULT")
	if err == nil {
		s.Fatal("the statement has fitted the cache")
	}
	c.ExpectMismatch("incident.fence: the server has logged an incident…", "incident.t: the server has logged an incident…")
}
