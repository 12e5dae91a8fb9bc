//go:build integration

package mysql_test

import (
	"errors"
	"maps"
	"strconv"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/connector/mysql"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

// scene is a database of its own on a shared server.
type scene struct {
	*testing.T
	server *connecttest.MariaDB
	name   string
}

func TestCapture(t *testing.T) {
	server := connecttest.StartMariaDB(t)
	server.Run("SET GLOBAL sql_select_limit = 1, GLOBAL sql_mode = 'PAD_CHAR_TO_FULL_LENGTH,ANSI_QUOTES', GLOBAL time_zone = '+05:00'") // these must not affect the connector
	for name, test := range map[string]func(scene){
		"edge_values": edgeValues, "refused_values": refusedValues, "versions": versions, "unique_keys": uniqueKeys, "masks": masks, "rewrite": rewrittenTable,
		"corrected_values": correctedValues, "zero_dates": zeroDates,
	} {
		t.Run(name, func(t *testing.T) {
			server.Run("CREATE DATABASE " + name + " CHARACTER SET utf8mb4")
			test(scene{t, server, name})
		})
	}
}

func (s scene) run(statements ...string) {
	s.Helper()
	s.server.Script(s.name, append([]string{"SET sql_mode = '', time_zone = '+00:00'"}, statements...)...)
}

func (s scene) start(options connect.Config) *connecttest.Capture {
	s.Helper()
	config := connect.Config{"topic.prefix": s.name, "database.hostname": "127.0.0.1", "database.port": strconv.Itoa(s.server.Port), "database.user": "root", "database.include.list": s.name}
	maps.Copy(config, options)
	c, err := connecttest.StartCapture(s.T, mysql.Plugins()[0], config, nil)
	if err != nil {
		s.Fatal(err)
	}
	return c
}

func edgeValues(s scene) {
	const insert = "INSERT INTO t VALUES (0x6227, 0x6227000000000001, repeat('ü', 200), repeat('ü', 200), 'short', '', 'a', '1:0:2:3:4:5:6:7', 1.5)"
	long := strings.Repeat("ü", 200)
	row := "{a=0110001000100111 b=0110001000100111" + strings.Repeat("0", 47) + "1 c=" + long + " d=" + long + " e=0x73686f7274 f= g=a h=1:0:2:3:4:5:6:7 i=1.50}"
	s.run("CREATE TABLE t (a bit(16), b bit(64), c varchar(300) COMPRESSED, d text COMPRESSED CHARACTER SET latin1, e blob COMPRESSED, f varchar(5) COMPRESSED, g char(5), h inet6, i decimal(6,2) zerofill)", insert, insert)
	c := s.start(connect.Config{"decimal.handling.mode": "string"})
	s.run(insert, "SET column_compression_zlib_wrap = ON", insert)
	c.Expect("t r null "+row, "t r null "+row, "t c null "+row, "t c null "+row)
}

func refusedValues(s scene) {
	s.run("CREATE TABLE t (id int PRIMARY KEY, u bigint unsigned, d datetime(2))", "INSERT INTO t VALUES (1, 18446744073709551615, NULL), (2, 0, '2026-05-00')")
	c := s.start(nil)
	carried := s.start(connect.Config{"topic.prefix": "other", "bigint.unsigned.handling.mode": "precise", "column.text.list": `.*\.d`})
	s.run("INSERT INTO t SELECT id + 2, u, d FROM t", "INSERT INTO t VALUES (5, 1, '0000-00-00')")
	c.Expect("error: column u of refused_values.t, in the row with id=1: …bigint.unsigned.handling.mode…", "error: column d …id=2: …column.text.list…",
		"error: column u …id=3…", "error: column d …id=4…", "t c {id=5} {id=5 u=1 d=null}")
	carried.Expect("t r … u=18446744073709551615 d=null}", "t r … d=2026-05-00 00:00:00.00}", "t c … u=18446744073709551615 d=null}", "t c … d=2026-05-00 00:00:00.00}", "t c … d=0000-00-00 00:00:00.00}")
}

// zeroDates expects Debezium's values.
func zeroDates(s scene) {
	s.run("CREATE TABLE t (id int PRIMARY KEY, required date NOT NULL, optional date)", "INSERT INTO t VALUES (1, '0000-00-00', '0000-00-00')")
	c := s.start(nil)
	s.run("INSERT INTO t SELECT 2, required, optional FROM t")
	c.Expect("t r {id=1} {id=1 required=1970-01-01 optional=null}", "t c {id=2} {id=2 required=1970-01-01 optional=null}")
}

// correctedValues checks that a refused value does not hold back the change that removes it.
func correctedValues(s scene) {
	s.run("CREATE TABLE t (id int PRIMARY KEY, d date NOT NULL)", "INSERT INTO t VALUES (1, '2026-05-00'), (2, '2026-05-00')")
	c := s.start(nil)
	s.run("UPDATE t SET d = '2026-05-01' WHERE id = 1", "DELETE FROM t WHERE id = 2")
	c.Expect("error: column d …id=1…", "error: column d …id=2…", "error: the old value of column d …id=1…", "t u {id=1} {id=1 d=2026-05-01}",
		"error: the old value of column d …id=2…", "t d {id=2} null", "t - {id=2}")
}

func versions(s scene) {
	s.run("CREATE TABLE a (id int PRIMARY KEY, v int) WITH SYSTEM VERSIONING", "INSERT INTO a VALUES (1, 0)", "UPDATE a SET v = 1",
		"CREATE TABLE b (id int PRIMARY KEY, v int, since timestamp(6) AS ROW START, until timestamp(6) AS ROW END, PERIOD FOR SYSTEM_TIME (since, until)) WITH SYSTEM VERSIONING",
		"INSERT INTO b (id, v) VALUES (1, 1)")
	c := s.start(nil)
	c.Expect("a r {id=1} {id=1 v=1}", "b r {id=1} {id=1 v=1 since=…")
	for table, rest := range map[string]string{"a": "}", "b": " since=…"} {
		s.run("UPDATE "+table+" SET v = 2", "DELETE FROM "+table, "DELETE HISTORY FROM "+table, "INSERT INTO "+table+" (id, v) VALUES (2, 3)")
		c.Expect(table+" u {id=1} {id=1 v=2"+rest, table+" d {id=1} null", table+" - {id=1}", table+" c {id=2} {id=2 v=3"+rest)
	}
}

// uniqueKeys checks that both phases choose the same key for tables without a primary key.
func uniqueKeys(s scene) {
	inserts := func(n string) []string {
		return []string{"INSERT INTO a VALUES (" + n + ")", "INSERT INTO b VALUES (" + n + ", " + n + ")"}
	}
	s.run(append([]string{"CREATE TABLE a (v text NOT NULL, UNIQUE (v))", "CREATE TABLE b (x int NOT NULL, y int NOT NULL, UNIQUE z (y), UNIQUE a (x))"}, inserts("1")...)...)
	c := s.start(nil)
	s.run(inserts("2")...)
	c.Expect("a r null {v=1}", "b r {y=1} {x=1 y=1}", "a c null {v=2}", "b c {y=2} {x=2 y=2}")
}

func masks(s scene) {
	s.run("CREATE TABLE t (id varchar(9) PRIMARY KEY, ssn varchar(9) DEFAULT 'secret1', level enum('secret2'), born date, data blob)",
		"INSERT INTO t VALUES ('secret3', 'secret4', 'secret2', '1999-09-09', 'a secret')")
	c := s.start(connect.Config{
		"column.mask.with.3.chars": `masks\.t\.(ssn|level|born)`, "column.mask.hash.MD5.with.salt.s": "masks.t.id", "column.truncate.to.1.chars": "masks.t.data", "column.text.list": "masks.t.born",
	})
	s.run("UPDATE t SET id = 'secret5'")
	const row = "{id=…} {id=… ssn=*** level=*** born=*** data=0x61}"
	c.Expect("t r "+row, "t d {id=…} null", "t - {id=…}", "t c "+row)
	if strings.Contains(c.JSON, "secret") || strings.Contains(c.JSON, "1999-") {
		s.Errorf("a record has a masked value: %s", c.JSON)
	}
}

func rewrittenTable(s scene) {
	s.run("CREATE TABLE t (n int)", "INSERT INTO t VALUES (1)")
	for _, statement := range []string{"ALTER TABLE t FORCE, ALGORITHM = COPY", "TRUNCATE t"} {
		c := s.start(nil)
		s.run(statement)
		var retry *connect.RetryError
		if err := c.Poll(); !errors.As(err, &retry) {
			s.Errorf("%s: got the error %v, want the snapshot to start over", statement, err)
		}
		c.Source.Close()
	}
}
