//go:build integration

package mysql_test

import (
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/connector/mysql"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/tables"
)

var (
	tableCount = flag.Int("tables", 30, "the number of generated tables whose statements the source reads")
	seed       = flag.Uint64("seed", 1, "the seed for these tables")
)

// TestTablesChange runs its scenes with both servers.
func TestTablesChange(t *testing.T) {
	onBoth(t, func(t *testing.T, server *connecttest.MariaDB) {
		server.Run("SET GLOBAL innodb_flush_log_at_trx_commit = 0, GLOBAL sync_binlog = 0, GLOBAL lock_wait_timeout = 30")
		scenes := map[string]func(scene){
			"statements": statements, "late_records": lateRecords, "new_tables": newTables, "earlier_release": earlierRelease,
			"lost_masks": lostMasks, "documents": documents, "transactions": transactions, "purged": purged,
			"declarations": declarations, "changed_masks": changedMasks, "added_masked_column": addedMaskedColumn,
			"cascades": cascades, "partial_new_row": partialNewRow, "incident": incident,
		}
		if strings.HasSuffix(t.Name(), "MySQL") {
			scenes["tagged_gtids"] = taggedGTIDs
		}
		for name, test := range scenes {
			t.Run(name, func(t *testing.T) {
				server.Run("CREATE DATABASE " + name + " CHARACTER SET utf8mb4")
				test(scene{t, server, name})
			})
		}
	})
}

func (s scene) isMariaDB() bool { return strings.Contains(s.Name(), "/MariaDB/") }

// resume starts a source where another has stopped, which can be nil.
func (s scene) resume(stopped *connecttest.Capture, options connect.Config) *connecttest.Capture {
	s.Helper()
	config := connect.Config{
		"topic.prefix": s.name, "database.hostname": "127.0.0.1", "database.port": strconv.Itoa(s.server.Port), "database.user": "root",
		"database.include.list": s.name + ".*",
	}
	maps.Copy(config, options)
	var position map[string]any
	if stopped != nil {
		stopped.Source.Close()
		position = stopped.Position
	}
	c, err := connecttest.StartCapture(s.T, mysql.Plugins()[0], config, position)
	if err != nil {
		s.Fatal(err)
	}
	return c
}

// drain returns the records and the mismatches for all that has happened so far.
func (s scene) drain(c *connecttest.Capture) (records []connect.SourceRecord, mismatches []string) {
	s.Helper()
	s.run("CREATE TABLE IF NOT EXISTS fence (n int)", "INSERT INTO fence VALUES (1)")
	isFence := func(r connect.SourceRecord) bool {
		return strings.HasSuffix(r.Topic, ".fence") && r.Value.(*connect.Struct).Get("op") == "c"
	}
	for !slices.ContainsFunc(records, isFence) {
		records = append(records, c.Next()...)
	}
	for len(c.Mismatches) > 0 {
		m := <-c.Mismatches
		text := strings.TrimPrefix(m.Table, s.name+".") + ": " + m.Reason
		if m.Rebuild {
			text += " (rebuild)"
		}
		mismatches = append(mismatches, text)
	}
	return slices.DeleteFunc(records, isFence), mismatches
}

func (s scene) expectMismatches(c *connecttest.Capture, want ...string) {
	s.Helper()
	if _, got := s.drain(c); !slices.Equal(got, want) {
		s.Errorf("got the mismatches %q, want %q", got, want)
	}
}

// change is what happens to a table with rows, which the statements call @. Other tables' names begin with that.
type change struct {
	statements string
	want       string // for each mismatch, the table and a part of the reason
}

var changes = []change{
	{"CREATE INDEX i ON @ (v); ALTER TABLE @ DROP INDEX i, ADD KEY (n), COMMENT 'drop v'; OPTIMIZE TABLE @; ANALYZE TABLE @", ""},
	{"ALTER TABLE @ ADD w int, ADD (x text, y date NULL), DROP n; ALTER TABLE @ ENGINE = InnoDB", ""},
	{"ALTER TABLE @ ADD w varchar(9) NOT NULL DEFAULT 'it''s', ADD x decimal(4,2) DEFAULT -1.5 AFTER id", "@: new column w"},
	{"ALTER TABLE @ MODIFY n bigint DEFAULT 3, CHANGE v v text; ALTER TABLE @ CONVERT TO CHARACTER SET utf8mb4", ""},
	{"SET sql_mode = TRADITIONAL; ALTER TABLE @ MODIFY n tinyint NOT NULL", ""},
	{"ALTER TABLE @ MODIFY id int AUTO_INCREMENT; ALTER TABLE @ MODIFY id int AUTO_INCREMENT COMMENT 'x'", "@: id was redefined"},
	{"ALTER TABLE @ DROP PRIMARY KEY, ADD CONSTRAINT p PRIMARY KEY USING BTREE (ID); CREATE TABLE IF NOT EXISTS @ (z int)", ""},
	{"CREATE TABLE @a (x int); ALTER TABLE @a CHANGE x y char(1) PRIMARY KEY; TRUNCATE @a; RENAME TABLE @a TO @b; DROP TABLE @b", ""},
	{"DROP TABLE IF EXISTS @a; CREATE VIEW @a AS SELECT 1; RENAME TABLE @a TO @b; CREATE TEMPORARY TABLE @ (x int); DROP TABLE @", ""},
	{"CREATE TABLE @a SELECT * FROM @; CREATE TABLE @b LIKE @; INSERT INTO @b SELECT * FROM @", ""},

	{"ALTER TABLE @ RENAME COLUMN v TO w", "@: v was renamed to w"},
	{"SET sql_mode = ANSI_QUOTES; /* x */ ALTER TABLE statements.\"@\" -- y\n /*!50000 CHANGE \"v\" `w``ü` varchar(9) */",
		"@: v was renamed to w`ü"},
	{"ALTER TABLE @ MODIFY n tinyint", "@: n was redefined"},
	{"ALTER TABLE @ MODIFY n int NOT NULL", "@: n was redefined"},
	{"ALTER TABLE @ MODIFY v varchar(1)", "@: v was redefined"},
	{"ALTER TABLE @ MODIFY v int", "@: v was redefined"},
	{"ALTER TABLE @ CONVERT TO CHARACTER SET ascii", "@: character set"},
	{"ALTER TABLE @ ADD w int NOT NULL", "@: new column w"},
	{"ALTER TABLE @ ADD w time DEFAULT '01:02:03.7'; ALTER TABLE @ ALTER w DROP DEFAULT", "@: new column w has, @: default of the new"},
	{"ALTER TABLE @ ADD w int AS (n + 1)", "@: new column w"},
	{"ALTER TABLE @ ADD w datetime NOT NULL DEFAULT CURRENT_TIMESTAMP", "@: new column w"},
	{"ALTER TABLE @ ADD w int NOT NULL DEFAULT 1; ALTER TABLE @ ALTER w DROP DEFAULT", "@: new column w"},
	{"ALTER TABLE @ ADD w int; ALTER TABLE @ ALTER w SET DEFAULT 2", "@: default of the new column w"},
	{"ALTER TABLE @ ADD w int NOT NULL DEFAULT 1; UPDATE @ SET n = 5; ALTER TABLE @ ALTER w DROP DEFAULT", "@: new column w"},
	{"ALTER TABLE @ DROP v; ALTER TABLE @ ADD v text", "@: v was dropped and added"},

	{"ALTER TABLE @ MODIFY id bigint", "@: two partitions (rebuild)"},
	{"ALTER TABLE @ RENAME COLUMN id TO nr; UPDATE @ SET n = 5", "@: from (id) to (nr) (rebuild)"},
	{"ALTER TABLE @ DROP PRIMARY KEY, ADD PRIMARY KEY (id, v); UPDATE @ SET n = 5", "@: from (id) to (id, v) (rebuild)"},
	{"DROP INDEX `PRIMARY` ON @; CREATE UNIQUE INDEX u ON @ (id); UPDATE @ SET n = 5", "@: to () (rebuild), @: to (id) (rebuild)"},
	{"SET sql_log_bin = 0; ALTER TABLE @ RENAME COLUMN v TO w; SET sql_log_bin = 1; UPDATE @ SET n = 5", "@: without a statement"},

	{"TRUNCATE TABLE @", ""},
	{"CREATE TABLE @a SELECT 1 n; TRUNCATE @a", "@a: truncated"},
	{"DROP TABLE @; CREATE TABLE @ (id int PRIMARY KEY)", "@: dropped, @: replaced"},
	{"CREATE TABLE @a LIKE @; DROP TABLE @; RENAME TABLE @a TO @", "@: dropped, @: renamed to this table"},
	{"DROP TABLE IF EXISTS @a, @", "@: dropped"},
	{"CREATE DATABASE statements_@; CREATE TABLE statements_@.@ SELECT 1 n; DROP DATABASE statements_@", "statements_@.@: database was dropped"},
	{"CREATE TABLE test.@ LIKE @; INSERT INTO test.@ (id) VALUES (9); RENAME TABLE @ TO test.@a, test.@ TO @",
		"@: test.@ was renamed"},
	{"CREATE TABLE @a LIKE @; RENAME TABLE @ TO @b, @a TO @, @b TO @a", "@a: statements.@ was renamed, @: statements.@a was renamed"},
	{"ALTER TABLE @ RENAME TO test.@", "@: renamed to test.@"},
	{partitioned + "ALTER TABLE @ ADD PARTITION (PARTITION c VALUES LESS THAN (99))", ""},
	{partitioned + "ALTER TABLE @ DROP PARTITION a", "@: partition was dropped"},
	{partitioned + "ALTER TABLE @ TRUNCATE PARTITION a, b", "@: partition was truncated"},
	{"CREATE TABLE @a LIKE @; " + partitioned + "ALTER TABLE @ EXCHANGE PARTITION a WITH TABLE @a", "@: rows moved, @a: rows moved"},

	{mixed + "UPDATE test.other JOIN @ USING (id) SET @.v = 'z'", "@: binlog_format"},
	{mixed + "UPDATE test.other o, @ AS x SET v = 'z' WHERE o.id = x.id", "@: binlog_format"},
	{mixed + "DELETE x FROM test.other LEFT JOIN (@ x) USING (id)", "@: binlog_format"},
	{mixed + "INSERT IGNORE @ (id) VALUES (7)", "@: binlog_format"},
	{mixed + "UPDATE @ JOIN test.other o USING (id) SET o.m = n, m = m + 1; REPLACE INTO test.other SELECT id, n FROM @", ""},
}

// mariadbChanges need MariaDB.
var mariadbChanges = []change{
	{"ALTER TABLE @ NOWAIT ADD COLUMN IF NOT EXISTS v int NOT NULL, DROP IF EXISTS z, CHANGE IF EXISTS y x int, ADD SYSTEM VERSIONING", ""},
	{"CREATE OR REPLACE TABLE @ (id int PRIMARY KEY)", "@: replaced"},
	{"SET STATEMENT lock_wait_timeout = 9 FOR ALTER IGNORE TABLE @ ADD UNIQUE (n)", "@: may have deleted rows"},
	{"ALTER IGNORE TABLE @ PARTITION BY LIST (id) (PARTITION a VALUES IN (1))", "@: may have deleted rows"},
	{"ALTER IGNORE TABLE @ MODIFY v varchar(9) COLLATE utf8mb4_unicode_ci", "@: may have deleted rows"},
	{"ALTER IGNORE TABLE @ ADD w int, ADD KEY (n)", ""},
	{partitioned + "ALTER TABLE @ CONVERT PARTITION a TO TABLE @a", "@: rows moved, @a: rows moved"},
	{mixed + "CREATE TABLE @a SELECT 1 n", "@a: binlog_format"},
	{"SELECT 9 INTO OUTFILE '@'; SET binlog_format = STATEMENT; LOAD DATA INFILE '@' INTO TABLE @ (id)", "@: binlog_format"},
}

const (
	partitioned = "ALTER TABLE @ PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (2), PARTITION b VALUES LESS THAN (9)); "
	mixed       = "SET binlog_format = MIXED; "
)

// statements makes all changes while the source is stopped.
func statements(s scene) {
	script := []string{"CREATE TABLE test.other (id int PRIMARY KEY, m int)", "INSERT INTO test.other VALUES (1, 0)"}
	var later []string
	changes := changes
	if s.isMariaDB() {
		changes = slices.Concat(changes, mariadbChanges)
	}
	for i, c := range changes {
		name := fmt.Sprintf("t%02d", i)
		script = append(script, "CREATE TABLE "+name+" (id int PRIMARY KEY, v varchar(9), n int)",
			"INSERT INTO "+name+" VALUES (1, 'a', 1), (2, 'b', 2)")
		later = append(later, strings.ReplaceAll(c.statements, "@", name), "SET sql_mode = '', binlog_format = ROW")
	}
	s.run(script...)
	c := s.resume(nil, nil)
	s.expectMismatches(c)
	c.Source.Close()
	s.run(later...)
	c = s.resume(c, nil)
	_, got := s.drain(c)
	for i, c := range changes {
		for want := range strings.SplitSeq(strings.ReplaceAll(c.want, "@", fmt.Sprintf("t%02d", i)), ", t") {
			table, reason, _ := strings.Cut(want, ": ")
			if want == "" {
				continue
			}
			at := slices.IndexFunc(got, func(m string) bool { return strings.Contains(m, table+": ") && strings.Contains(m, reason) })
			if at < 0 {
				s.Errorf("%s: got no mismatch %q", c.statements, want)
			} else {
				got = slices.Delete(got, at, at+1)
			}
		}
	}
	if len(got) > 0 {
		s.Errorf("got the further mismatches\n%s", strings.Join(got, "\n"))
	}
	s.run("ALTER TABLE t00 RENAME COLUMN v TO w")
	c.ExpectMismatch("statements.t00: the column v was renamed to w")
	s.expectMismatches(s.resume(c, nil)) // it does not apply the last statement again
}

// lateRecords checks that a change has the schema that a snapshot at that moment has, although the table is gone by the time
// that the source reads it.
func lateRecords(s scene) {
	steps := []string{
		`CREATE TABLE t (id int PRIMARY KEY DEFAULT 0, a varchar(9) NOT NULL DEFAULT 'it''s\n', b decimal(6,2) DEFAULT -1.5,
			c bool DEFAULT TRUE,
			d enum('x','ü') DEFAULT 'ü', e datetime(3) DEFAULT '2026-1-2 3:04:05.6', f bit(3) DEFAULT b'101', g float(7,3) DEFAULT 1.25,
			h timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP ON UPDATE CURRENT_TIMESTAMP, i point,
			j char(3) DEFAULT "a ", k date DEFAULT '2026-03-04',
			l integer unsigned DEFAULT '7', m double precision DEFAULT 1e-3, n time DEFAULT '01:02:03', o varbinary(3) DEFAULT 'ab', p json,
			q set('a','b') DEFAULT 'b', r int DEFAULT (1 + 1), s year DEFAULT 2026, KEY (a))`,
		"ALTER TABLE t ADD w int NOT NULL DEFAULT 0",
		"ALTER TABLE t MODIFY w bigint NOT NULL DEFAULT 0",
		"ALTER TABLE t ALTER w SET DEFAULT 5, ALTER a DROP DEFAULT, CHANGE b z decimal(8,3) DEFAULT .5",
	}
	late := s.resume(nil, nil)
	s.drain(late)
	var want []*connect.Schema
	for i, step := range steps {
		s.run(step, fmt.Sprintf("INSERT INTO t (id) VALUES (%d)", i))
		c := s.resume(nil, connect.Config{"table.include.list": `.*\.t`, "snapshot.mode": "initial_only"})
		want = append(want, c.Next()[0].ValueSchema)
		c.Source.Close()
	}
	s.run("DROP TABLE t")
	records, _ := s.drain(s.resume(late, nil))
	if len(records) != len(steps) {
		s.Fatalf("got %d records", len(records))
	}
	for i, r := range records {
		for j, f := range r.ValueSchema.Fields[0].Schema.Fields {
			if copied := want[i].Fields[0].Schema.Fields[j]; !reflect.DeepEqual(f, copied) {
				s.Errorf("step %d, %s: got %+v, want %+v", i, f.Name, f.Schema, copied.Schema)
			}
		}
	}
}

// declarations checks that generated tables get the same schemas from their statements as from the catalog.
func declarations(s scene) {
	database := tables.MySQL
	if s.isMariaDB() {
		database = tables.MariaDB
	}
	options := connect.Config{"bigint.unsigned.handling.mode": "precise"}
	c := s.resume(nil, options)
	s.drain(c)
	c.Source.Close()
	script := database.Session()
	without := []tables.Trait{tables.PartialDate, tables.Unicode} // the catalog shows an emoji as "?"
	generated := tables.Generate(tables.Options{Database: database, Seed: *seed, Count: *tableCount, Without: without})
	for _, t := range generated {
		script = append(script, t.Create[0], t.Rows[0])
	}
	s.run(script...)
	schemas := func(c *connecttest.Capture) map[string][]connect.Field {
		records, mismatches := s.drain(c)
		if len(mismatches) > 0 {
			s.Errorf("got the mismatches %q", mismatches)
		}
		byTable := map[string][]connect.Field{}
		for _, r := range records {
			byTable[r.Topic] = r.ValueSchema.Fields[0].Schema.Fields
		}
		return byTable
	}
	c = s.resume(c, options)
	streamed := schemas(c)
	c.Source.Close()
	copied := schemas(s.resume(nil, options))
	for _, t := range generated {
		got, want := streamed[s.name+"."+s.name+"."+t.Name], copied[s.name+"."+s.name+"."+t.Name]
		if len(got) != len(t.Columns) || len(want) != len(got) {
			s.Fatalf("%s: got %d and %d columns", t.Create, len(got), len(want))
		}
		for i, column := range t.Columns {
			// MariaDB's catalog invents a default for a compressed column, and MySQL's cuts one at a zero byte.
			isCut := strings.HasSuffix(column.Family, "binary") && strings.Contains(column.Default, "00")
			isInexact := isCut || strings.Contains(column.SQL, "COMPRESSED")
			if !isInexact && !reflect.DeepEqual(got[i], want[i]) {
				s.Errorf("%s DEFAULT %s: got %+v, want %+v", column.SQL, column.Default, got[i].Schema, want[i].Schema)
			}
		}
	}
}

func newTables(s scene) {
	only := func(names string) connect.Config {
		return connect.Config{"table.include.list": `.*\.(fence|` + names + ")"}
	}
	s.run("CREATE TABLE a SELECT 1 n", "CREATE TABLE b SELECT 1 n", "CREATE TABLE c (n int)")
	c := s.resume(nil, only("a"))
	s.expectMismatches(c)
	s.run("CREATE TABLE d (n int)", "INSERT INTO d VALUES (1)", "CREATE TABLE IF NOT EXISTS e (n int)", "INSERT INTO e VALUES (1)")
	c = s.resume(c, only("b|c|d|e"))
	c.ExpectMismatch("new_tables.b: the table had rows before…") // without any further change
	s.expectMismatches(c)
	c = s.resume(c, only("a|b|c|d|e"))
	s.expectMismatches(c, "a: the connector did not follow the table for a while")
	s.expectMismatches(s.resume(c, only("a|b|c|d|e")))
}

// earlierRelease resumes from a position without descriptions of the tables.
func earlierRelease(s scene) {
	s.run("CREATE TABLE a SELECT 1 n", "CREATE TABLE b SELECT 1 n", "CREATE TABLE c SELECT 1 n")
	c := s.resume(nil, nil)
	s.drain(c)
	maps.DeleteFunc(c.Position, func(field string, _ any) bool { return strings.Contains(field, "gregor.") })
	s.run("ALTER TABLE a ADD w int, ADD KEY (n)", "INSERT INTO a VALUES (2, 2)", "ALTER TABLE b RENAME COLUMN n TO m", "DROP TABLE c",
		"CREATE TABLE d (n int)", "ALTER TABLE d MODIFY n tinyint PRIMARY KEY", "INSERT INTO d VALUES (1)")
	c = s.resume(c, nil)
	s.expectMismatches(c, "b: the column n was renamed to m", "c: the table was dropped")
	s.run("ALTER TABLE a MODIFY w bigint")
	s.expectMismatches(c)
	for _, value := range c.Position { // as after a failover to a server whose files have lower numbers
		descriptions, _ := value.(map[string]any)
		for table, text := range descriptions {
			descriptions[table] = strings.Replace(text.(string), `"File":`, `"File":999`, 1)
		}
	}
	s.run("ALTER TABLE a MODIFY n bigint")
	s.expectMismatches(s.resume(c, nil))
}

func lostMasks(s scene) {
	const option = "column.mask.with.3.chars"
	s.run("CREATE TABLE t (id int PRIMARY KEY, v text)", "INSERT INTO t VALUES (1, 'secret')")
	expectStop := func(c *connecttest.Capture) {
		s.Helper()
		err := c.Poll()
		for err == nil {
			err = c.Poll()
		}
		if !strings.Contains(err.Error(), "may be private") {
			s.Errorf("got the error %v", err)
		}
	}
	unmatched := s.resume(nil, connect.Config{option: "t.v"})
	expectStop(unmatched)
	unmatched.Source.Close() // as the worker does; its snapshot would block the changes below
	c := s.resume(nil, connect.Config{option: `.*\.v`})
	s.drain(c)
	s.run("ALTER TABLE t RENAME COLUMN v TO w")
	expectStop(c)
	s.run("UPDATE t SET w = 'secret too'")
	for range 2 { // a restart is no way around it
		c = s.resume(c, connect.Config{option: `.*\.v`})
		expectStop(c)
	}
	c = s.resume(c, connect.Config{option: `lost_masks.t.(v|w)`})
	c.Expect("t u {id=1} {id=1 w=***}")
	s.run("RENAME TABLE t TO u", "UPDATE u SET w = 'secret'")
	expectStop(c)
	s.resume(c, connect.Config{option: `lost_masks.(t|u).w`}).Expect("u u {id=1} {id=1 w=***}")
}

func documents(s scene) {
	values := []string{
		`'{"b": 1.0, "aa": [10.50, -0.0, 1e15, 1e14, 1.5e300, 1e-7, 1e-15, 1e-16, 1234567890123456.7, 12345678901234567e0]}'`,
		`'[null, true, false, -1, 32768, 65536, -2147483649, 9223372036854775808, {}, [], ""]'`, `'null'`, `'1.0'`,
		`JSON_ARRAY('<ü🙂>&', '"\\/', CONCAT(CHAR(1, 8, 9, 10, 12, 13, 31, 127 USING utf8mb4), _utf8mb4 X'e280a8'))`,
		`JSON_OBJECT('k"\n', REPEAT('x', 70000), 'n', 70000, 'm', -5, 'l', JSON_ARRAY(TRUE, 4294967295))`,
		`JSON_ARRAY(10.50, -0.001, 0.0, 12345678901234567890.01234567890, CAST(5 AS DECIMAL(20,0)), CAST(-1000000000 AS DECIMAL(18,9)))`,
		`JSON_ARRAY(DATE '2026-03-04', TIME '-838:59:58.5', TIME '00:00:00', TIMESTAMP '2026-12-31 23:59:59.000001')`,
	}
	if !s.isMariaDB() { // which stores text
		values = append(values, `JSON_OBJECT('b', b'101', 'x', X'ff00', 'long', REPEAT(X'fe', 114), 'cast', CAST('a' AS BINARY))`)
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		digits := random.Int64N(int64(math.Pow10(1 + random.IntN(17))))
		values = append(values, fmt.Sprintf("JSON_ARRAY(%de%d, -%[1]de%[2]d)", digits, random.IntN(50)-35))
	}
	for i := range values {
		values[i] = fmt.Sprintf("(%d, 0, %s)", i, values[i])
	}
	s.run("CREATE TABLE t (id int PRIMARY KEY, n int, j json)", "INSERT INTO t VALUES "+strings.Join(values, ", "))
	c := s.resume(nil, nil)
	s.run("UPDATE t SET n = 1")
	records, _ := s.drain(c)
	document := func(i int) any { return records[i].Value.(*connect.Struct).Get("after").(*connect.Struct).Get("j") }
	for i := range values {
		if copied, changed := document(i), document(len(values)+i); copied != changed {
			s.Errorf("the snapshot has %.300s, and the change %.300s", copied, changed)
		}
	}
}

// transactions restarts the source after each batch.
func transactions(s scene) {
	s.run("CREATE TABLE a (n int PRIMARY KEY)", "CREATE TABLE b (n int)")
	options := connect.Config{"provide.transaction.metadata": "true", "skipped.operations": "none", "max.batch.size": "3"}
	c := s.resume(nil, options)
	if err := c.Poll(); err != nil {
		s.Fatal(err)
	}
	c.Source.Close()
	s.run("BEGIN", "INSERT INTO a VALUES (1), (2), (3)", "INSERT INTO b VALUES (1)", "DELETE FROM a WHERE n = 1", "COMMIT",
		"CREATE TABLE test.unfollowed SELECT 1 n", "TRUNCATE b")
	want := []string{"BEGIN", "a 1 1", "a 2 2", "a 3 3", "b 4 1", "a 5 4", "END 5 [4 1]", "BEGIN", "b 1 1", "END 1 [1]"}
	var got []string
	var id any
	for len(got) < len(want) {
		c = s.resume(c, options)
		for _, r := range c.Next() {
			value, _ := r.Value.(*connect.Struct)
			switch {
			case value == nil:
			case r.Topic != "transactions.transaction":
				block := value.Get("transaction").(*connect.Struct)
				table := strings.TrimPrefix(r.Topic, "transactions.transactions.")
				got = append(got, fmt.Sprint(table, " ", block.Get("total_order"), " ", block.Get("data_collection_order")))
				if gtid := value.Get("source").(*connect.Struct).Get("gtid"); block.Get("id") != id || gtid != id {
					s.Errorf("a change of %v has the ids %v and %v", id, block.Get("id"), gtid)
				}
			case value.Get("status") == "BEGIN":
				got, id = append(got, "BEGIN"), value.Get("id")
			default:
				var counts []any
				for _, table := range value.Get("data_collections").([]any) {
					counts = append(counts, table.(*connect.Struct).Get("event_count"))
				}
				got = append(got, fmt.Sprint("END ", value.Get("event_count"), " ", counts))
			}
		}
	}
	if !slices.Equal(got, want) {
		s.Errorf("got %q, want %q", got, want)
	}
}

func purged(s scene) {
	s.run("CREATE TABLE t (n int PRIMARY KEY)", "INSERT INTO t VALUES (1), (2)", "CREATE TABLE unused (n int)")
	options := connect.Config{"snapshot.mode": "when_needed", "table.exclude.list": `.*\.fence`}
	c := s.resume(nil, options)
	c.Expect("t r {n=1} {n=1}", "t r {n=2} {n=2}")
	c.Source.Close()
	s.run("DELETE FROM t WHERE n = 1", "FLUSH BINARY LOGS")
	connecttest.Eventually(s, func() bool { // the server keeps a file that it still needs
		rows, _ := s.server.Query("FLUSH BINARY LOGS; PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY; SHOW BINARY LOGS")
		return len(rows) > 0 && !strings.Contains(strings.Join(rows, ""), c.Position["file"].(string))
	}, "the log was not purged")
	c = s.resume(c, options)
	c.Expect("t r {n=2} {n=2}")
	c.ExpectMismatch("purged.t: the binary log was purged…")
	if len(c.Mismatches) > 0 {
		s.Errorf("got the further mismatch %v", <-c.Mismatches)
	}
}

func addedMaskedColumn(s scene) {
	s.run("CREATE TABLE t (id int PRIMARY KEY, v text)", "INSERT INTO t VALUES (1, 'a')")
	c := s.resume(nil, connect.Config{"column.mask.with.3.chars": `.*\.v.*`})
	c.Expect("t r …")
	s.expectMismatches(c)
	s.run("ALTER TABLE t ADD w text")
	s.expectMismatches(c)
	s.run("ALTER TABLE t ADD v2 text DEFAULT NULL")
	s.expectMismatches(c, "t: the masked column v2 was added, and the older rows of copies have NULL instead of asterisks")
}
