//go:build integration

package mysql_test

import (
	"maps"
	"strconv"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/connector/mysql"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

// refused checks that a new source fails with an error that contains want.
func (s scene) refused(options connect.Config, want string) {
	s.Helper()
	config := connect.Config{
		"topic.prefix": s.name, "database.hostname": "127.0.0.1", "database.port": strconv.Itoa(s.server.Port), "database.user": "root",
	}
	maps.Copy(config, options)
	if _, err := connecttest.StartCapture(s.T, mysql.Plugins()[0], config, nil); err == nil || !strings.Contains(err.Error(), want) {
		s.Fatalf("got the error %v, want one with %q", err, want)
	}
}

func (s scene) awaitRow(sql string) {
	s.Helper()
	connecttest.Eventually(s.T, func() bool {
		rows, _ := s.server.Query(sql)
		return len(rows) > 0
	}, "no result: "+sql)
}

func TestIncompleteLog(t *testing.T) {
	onBoth(t, func(t *testing.T, server *connecttest.MariaDB) {
		t.Parallel()
		replica := scene{t, server, "test"}
		start, setting := connecttest.StartMySQL, "log_replica_updates"
		if strings.HasSuffix(t.Name(), "MariaDB") {
			start, setting = connecttest.StartMariaDB, "log_slave_updates"
		}
		primary := scene{t, start(t), "test"}
		for _, s := range []scene{primary, replica} {
			s.run("CREATE TABLE t (id int PRIMARY KEY)", "INSERT INTO t VALUES (1)", "CREATE DATABASE other", "CREATE TABLE other.u (n int)")
		}
		server.Restart("--server-id=8", "--"+setting+"=OFF", "--binlog-ignore-db=other")
		replica.refused(nil, "binlog_ignore_db leaves the database other out")

		// The server becomes a replica after the connector was created.
		c := replica.resume(nil, nil)
		replica.expectMismatches(c)
		server.Replicate(primary.server)
		primary.run("INSERT INTO t VALUES (2)")
		replica.awaitRow("SELECT 1 FROM t WHERE id = 2")
		replica.refused(connect.Config{"database.include.list": "test"}, "add "+setting+"=ON")
		c = replica.resume(c, nil)
		if err := c.Poll(); err != nil && !strings.Contains(err.Error(), "some changes are lost") { // MySQL knows that from the GTIDs
			t.Fatal(err)
		}
		c.ExpectMismatch("test.fence: the server is a replica…", "test.t: the server is a replica…")
		c.Source.Close()
		c = replica.resume(nil, connect.Config{"binlog.incomplete.handling.mode": "ignore"})
		replica.expectMismatches(c)
		c.Source.Close()

		// The remedy works.
		server.Restart("--"+setting+"=ON", "--binlog-do-db=test")
		replica.refused(nil, "binlog_do_db leaves the database other out")
		c = replica.resume(nil, connect.Config{"snapshot.mode": "no_data"})
		primary.run("INSERT INTO t VALUES (3)")
		c.Expect("t c {id=3} …")
		replica.expectMismatches(c)
	})
}

// taggedGTIDs restarts a source after each of some transactions, and in the middle of one.
func taggedGTIDs(s scene) {
	options := connect.Config{"max.batch.size": "1"}
	s.run("CREATE TABLE t (id int PRIMARY KEY)")
	c := s.resume(nil, options)
	s.drain(c)
	s.run("SET gtid_next = 'AUTOMATIC:x'", "BEGIN", "INSERT INTO t VALUES (1)", "INSERT INTO t VALUES (2)", "COMMIT",
		"SET gtid_next = AUTOMATIC", "INSERT INTO t VALUES (3)", "INSERT INTO t VALUES (4)", "FLUSH BINARY LOGS",
		"SET gtid_next = 'AUTOMATIC:longer_tag'", "INSERT INTO t VALUES (5)", "INSERT INTO t VALUES (6)", "INSERT INTO t VALUES (7)")
	for id := 1; id <= 7; id++ {
		c.Expect("t c {id=" + strconv.Itoa(id) + "} …")
		if id == 6 && !strings.Contains(c.JSON, `:longer_tag:2"`) {
			s.Errorf("the record lacks its GTID: %s", c.JSON)
		}
		c.Position["file"], c.Position["pos"] = "log.999999", int64(4) // as after a failover, only the GTIDs are of use
		c = s.resume(c, options)
	}
	c.Source.Close()
	c = s.resume(nil, connect.Config{"snapshot.mode": "no_data"}) // it begins with a set that has tags
	s.run("INSERT INTO t VALUES (8)")
	c.Expect("t c {id=8} …")
	s.run("INSERT INTO t VALUES (9)")
	s.resume(c, connect.Config{"snapshot.mode": "no_data"}).Expect("t c {id=9} …")
}

func changedMasks(s scene) {
	s.run("CREATE TABLE t (id varchar(9) PRIMARY KEY, v text)", "INSERT INTO t VALUES ('a', 'secret')", "CREATE TABLE unused (v text)")
	c := s.resume(nil, nil)
	s.expectMismatches(c)
	options := connect.Config{"column.mask.with.3.chars": `.*\.v`}
	c = s.resume(c, options)
	s.expectMismatches(c, "t: the column v is now masked, but copies and earlier records have its clear values")
	c = s.resume(c, options)
	s.expectMismatches(c)
	options["column.mask.hash.v2.MD5.with.salt.s"] = `.*\.id`
	s.expectMismatches(s.resume(c, options), "t: the mask of the key's column id has changed (rebuild)")
}
