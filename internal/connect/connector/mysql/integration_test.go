//go:build integration

package mysql_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/mysql"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
)

// onBoth runs a test with MariaDB and with MySQL.
func onBoth(t *testing.T, test func(t *testing.T, d *connecttest.MariaDB)) {
	t.Run("MariaDB", func(t *testing.T) { test(t, connecttest.StartMariaDB(t)) })
	t.Run("MySQL", func(t *testing.T) { test(t, connecttest.StartMySQL(t)) })
}

func startWorker(t *testing.T, broker string) (url string, stop func()) {
	t.Helper()
	return workertest.Start(t, broker, mysql.Plugins()...)
}

// follow creates the connector "m".
func follow(t *testing.T, d *connecttest.MariaDB, url string, options map[string]string) {
	t.Helper()
	config := map[string]string{
		"connector.class": "MariaDbConnector", "topic.prefix": "m", "database.hostname": "127.0.0.1", "database.port": strconv.Itoa(d.Port), "database.user": "root",
	}
	for key, value := range options {
		config[key] = value
	}
	connecttest.Create(t, url, "m", config)
}

// TestRecordsMatchDebezium compares all records with those that Debezium wrote for the same changes.
func TestRecordsMatchDebezium(t *testing.T) {
	varying := []string{"file", "pos", "gtid", "thread"}
	want := connecttest.Recorded(t, "testdata/debezium.jsonl.gz", varying...)
	// Unlike this connector, Debezium writes tombstones for tables without a key. These tombstones have no effect.
	want["m.test.nokey"] = slices.Delete(want["m.test.nokey"], 3, 4)
	// During the snapshot, Debezium omits trailing zeros from fractional seconds.
	copied := want["m.test.types"][0].Value.(map[string]any)["payload"].(map[string]any)["after"].(map[string]any)
	copied["ts3"], copied["ts6"] = "2026-01-02T03:04:05.600Z", "2026-01-02T03:04:05.678900Z"
	before, _ := os.ReadFile("testdata/before.sql")
	changes, _ := os.ReadFile("testdata/changes.sql")
	d := connecttest.StartMariaDB(t)
	d.Run(string(before))
	broker := gregortest.Start(t)
	url, _ := startWorker(t, broker.Addr())
	follow(t, d, url, map[string]string{"skipped.operations": "none", "bigint.unsigned.handling.mode": "long"})
	connecttest.ExpectRecords(t, broker.Addr(), `^m\..*`, want, 8, func() { d.Run(string(changes)) }, varying...)
}

// TestLogMatchesQueries checks that a row has the same values in the binary log as in the snapshot, which uses SQL
// queries.
func TestLogMatchesQueries(t *testing.T) {
	onBoth(t, func(t *testing.T, d *connecttest.MariaDB) {
		before, _ := os.ReadFile("testdata/before.sql")
		d.Run(string(before))
		_, _ = d.Query("ALTER TABLE types ADD COLUMN uu uuid DEFAULT uuid(), ADD COLUMN i6 inet6 DEFAULT '::ffff:1.2.3.4', ADD COLUMN ip inet4 DEFAULT '1.2.3.0'") // only in MariaDB
		// Unlike a number parsed from JSON text, this one is stored as a DECIMAL.
		d.Run("UPDATE types SET js = JSON_OBJECT('a', 1.25) WHERE id = 1")
		broker := gregortest.Start(t)
		url, _ := startWorker(t, broker.Addr())
		follow(t, d, url, map[string]string{"table.include.list": "test\\.types", "bigint.unsigned.handling.mode": "precise"})
		waitForStream(t, d)
		d.Run("UPDATE types SET ti = 7 WHERE id = 1")
		copied := map[any]map[string]any{}
		connecttest.ReadChanges(t, broker.Addr(), "m.test.types", func(c connecttest.Change) bool {
			if c.Op == "r" {
				copied[c.After["id"]] = c.After
				return false
			}
			for name, value := range copied[c.Before["id"]] {
				if !reflect.DeepEqual(value, c.Before[name]) {
					t.Errorf("%s is %v in the snapshot and %v in the binary log", name, value, c.Before[name])
				}
			}
			return true
		})
	})
}

// TestNoChangeIsLostOrRepeated kills the database and restarts the worker while rows are inserted. The first rows are
// inserted during the snapshot.
func TestNoChangeIsLostOrRepeated(t *testing.T) {
	onBoth(t, func(t *testing.T, d *connecttest.MariaDB) {
		d.Run("CREATE TABLE t (id int AUTO_INCREMENT PRIMARY KEY, n int)")
		broker := gregortest.Start(t)
		url, stop := startWorker(t, broker.Addr())
		inserted := 0
		insert := func(transactions int) {
			for range transactions {
				var rows []string
				for range 20 {
					rows = append(rows, fmt.Sprintf("(%d)", inserted))
					inserted++
				}
				d.Run("BEGIN; INSERT INTO t (n) VALUES " + strings.Join(rows[:10], ",") + "; INSERT INTO t (n) VALUES " + strings.Join(rows[10:], ",") + "; COMMIT")
			}
		}
		insert(50)
		follow(t, d, url, map[string]string{"max.batch.size": "7"}) // so that transactions are split
		insert(20)
		waitForStream(t, d)                                             // a crash would restart an unfinished snapshot
		_, _ = d.Query("SET GLOBAL binlog_transaction_compression = 1") // only in MySQL, until it restarts
		insert(20)
		d.Kill()
		d.Start()
		insert(20)
		stop()
		insert(20)
		_, stop = startWorker(t, broker.Addr())
		insert(20)
		d.Kill()
		stop()
		d.Start()
		startWorker(t, broker.Addr())
		insert(20)
		connecttest.ExpectRows(t, broker.Addr(), "m.test.t", inserted)
	})
}

// waitForStream waits until the connector reads the binary log.
func waitForStream(t *testing.T, d *connecttest.MariaDB) {
	t.Helper()
	connecttest.Eventually(t, func() bool {
		rows, err := d.Query("SHOW PROCESSLIST")
		return err == nil && strings.Contains(strings.Join(rows, "\n"), "Binlog Dump")
	}, "the connector is not reading the binary log")
}

// TestCrashDuringSnapshot kills the database and the worker while a large table is being copied. Each row must arrive
// exactly once.
func TestCrashDuringSnapshot(t *testing.T) {
	const count = 100_000
	d := connecttest.StartMariaDB(t)
	d.Run(fmt.Sprintf("CREATE TABLE t (n int PRIMARY KEY, x char(100)); INSERT INTO t SELECT seq, 'x' FROM seq_0_to_%d", count-1))
	broker := gregortest.Start(t)
	url, stop := startWorker(t, broker.Addr())
	follow(t, d, url, map[string]string{"max.batch.size": "100"})
	written := connecttest.AwaitRecords(t, broker.Addr(), "m.test.t", 1000)
	d.Kill()
	d.Start()
	connecttest.AwaitRecords(t, broker.Addr(), "m.test.t", written+5000)
	stop()
	startWorker(t, broker.Addr())
	d.Run(fmt.Sprintf("INSERT INTO t VALUES (%d, 'y')", count))
	connecttest.ExpectRows(t, broker.Addr(), "m.test.t", count+1)
}

// TestDefinitionsChange changes the columns of a table while the connector runs, and while it is stopped.
func TestDefinitionsChange(t *testing.T) {
	onBoth(t, func(t *testing.T, d *connecttest.MariaDB) {
		d.Run("CREATE TABLE t (a int, b varchar(10))")
		broker := gregortest.Start(t)
		url, stop := startWorker(t, broker.Addr())
		follow(t, d, url, map[string]string{"snapshot.mode": "no_data"})
		waitForStream(t, d)
		d.Run(`INSERT INTO t VALUES (1, '1'); ALTER TABLE t ADD COLUMN c int FIRST; INSERT INTO t VALUES (3, 2, '2'); ALTER TABLE t RENAME COLUMN b TO x, DROP COLUMN a;
			INSERT INTO t VALUES (4, '3'); ALTER TABLE t MODIFY x int, MODIFY c bigint unsigned AFTER x`)
		stop()
		d.Run(`INSERT INTO t VALUES (5, 6); ALTER TABLE t RENAME TO old; CREATE TABLE t (z int); INSERT INTO t VALUES (7); DROP TABLE t`)
		startWorker(t, broker.Addr())
		var got []string
		connecttest.ReadChanges(t, broker.Addr(), "m.test.t", func(c connecttest.Change) bool {
			got = append(got, fmt.Sprint(c.After))
			return c.After["z"] != nil
		})
		want := "map[a:1 b:1], map[a:2 b:2 c:3], map[c:4 x:3], map[c:6 x:5], map[z:7]"
		if all := strings.Join(got, ", "); all != want {
			t.Errorf("got %s, want %s", all, want)
		}
	})
}

// TestDefinitionsAreCached checks that the connector does not ask the database for the columns of a table after each
// change.
func TestDefinitionsAreCached(t *testing.T) {
	onBoth(t, func(t *testing.T, d *connecttest.MariaDB) {
		const count = 200
		d.Run("SET GLOBAL binlog_checksum = CRC32; CREATE TABLE t (n int)")
		broker := gregortest.Start(t)
		url, _ := startWorker(t, broker.Addr())
		follow(t, d, url, map[string]string{"snapshot.mode": "no_data"})
		waitForStream(t, d)
		queries := func() int {
			rows, err := d.Query("SHOW GLOBAL STATUS LIKE 'Com_select'")
			if err != nil {
				t.Fatal(err)
			}
			_, number, _ := strings.Cut(rows[0], "|")
			n, _ := strconv.Atoi(number)
			return n
		}
		before := queries()
		var inserts []string
		for n := range count {
			inserts = append(inserts, fmt.Sprintf("INSERT INTO t VALUES (%d)", n))
		}
		d.Run(strings.Join(inserts, ";"))
		connecttest.ExpectRows(t, broker.Addr(), "m.test.t", count)
		if n := queries() - before; n > count/4 {
			t.Errorf("%d changes took %d queries", count, n)
		}
	})
}

// TestRolledBackChangesAreNotWritten rolls back transactions that also create temporary tables, which makes the
// database log their changes anyway.
func TestRolledBackChangesAreNotWritten(t *testing.T) {
	onBoth(t, func(t *testing.T, d *connecttest.MariaDB) {
		d.Run("CREATE TABLE t (n int)")
		broker := gregortest.Start(t)
		url, _ := startWorker(t, broker.Addr())
		follow(t, d, url, map[string]string{"snapshot.mode": "no_data"})
		waitForStream(t, d)
		d.Run(`INSERT INTO t VALUES (0); BEGIN; INSERT INTO t VALUES (100); CREATE TEMPORARY TABLE a (n int); ROLLBACK;
			BEGIN; INSERT INTO t VALUES (1); SAVEPOINT s; INSERT INTO t VALUES (101); CREATE TEMPORARY TABLE b (n int); ROLLBACK TO s; INSERT INTO t VALUES (2); COMMIT;
			INSERT INTO t VALUES (3)`)
		connecttest.ExpectRows(t, broker.Addr(), "m.test.t", 4)
	})
}

// TestPreparedTransactionsAreRefused checks that the connector does not write the changes of an XA transaction that is
// rolled back after it was prepared.
func TestPreparedTransactionsAreRefused(t *testing.T) {
	onBoth(t, func(t *testing.T, d *connecttest.MariaDB) {
		d.Run("CREATE TABLE t (n int); CREATE TABLE excluded (n int)")
		broker := gregortest.Start(t)
		url, _ := startWorker(t, broker.Addr())
		follow(t, d, url, map[string]string{"snapshot.mode": "no_data", "table.include.list": "test.t"})
		waitForStream(t, d)
		d.Run(`XA START 'a'; INSERT INTO t VALUES (0); XA END 'a'; XA COMMIT 'a' ONE PHASE;
			XA START 'b'; INSERT INTO excluded VALUES (0); XA END 'b'; XA PREPARE 'b'; XA ROLLBACK 'b'; INSERT INTO t VALUES (1)`)
		connecttest.ExpectRows(t, broker.Addr(), "m.test.t", 2)
		client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		end := func() int64 {
			offsets, err := kadm.NewClient(client).ListEndOffsets(t.Context(), "m.test.t")
			if err != nil {
				t.Fatal(err)
			}
			end, _ := offsets.Lookup("m.test.t", 0)
			return end.Offset
		}
		before := end()
		d.Run("XA START 'c'; INSERT INTO t VALUES (2); XA END 'c'; XA PREPARE 'c'; XA ROLLBACK 'c'")
		if text := trace(t, url); !strings.Contains(text, "does not support XA PREPARE") {
			t.Errorf("the error does not name the problem: %s", text)
		}
		if after := end(); after != before {
			t.Errorf("the connector wrote the changes: the end offset moved from %d to %d", before, after)
		}
	})
}

// trace waits until the task has failed, and returns its error.
func trace(t *testing.T, url string) string {
	t.Helper()
	var status struct {
		Tasks []struct{ State, Trace string }
	}
	connecttest.Eventually(t, func() bool {
		request, _ := http.NewRequestWithContext(context.Background(), "GET", url+"/connectors/m/status", nil)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return false
		}
		defer response.Body.Close()
		return json.NewDecoder(response.Body).Decode(&status) == nil && len(status.Tasks) > 0 && status.Tasks[0].State == "FAILED"
	}, "the task did not fail")
	return status.Tasks[0].Trace
}

// TestPurgedLog deletes changes that a stopped connector still needs.
func TestPurgedLog(t *testing.T) {
	onBoth(t, func(t *testing.T, d *connecttest.MariaDB) {
		d.Run("CREATE TABLE t (n int PRIMARY KEY); INSERT INTO t VALUES (0)")
		broker := gregortest.Start(t)
		url, stop := startWorker(t, broker.Addr())
		follow(t, d, url, nil)
		connecttest.ExpectRows(t, broker.Addr(), "m.test.t", 1)
		stop()
		d.Run("INSERT INTO t VALUES (1); FLUSH BINARY LOGS; INSERT INTO t VALUES (2); FLUSH BINARY LOGS")
		connecttest.Eventually(t, func() bool { // the server keeps a file that it still needs
			files, _ := d.Query("PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY; SHOW BINARY LOGS")
			return len(files) == 1
		}, "the log was not purged")
		d.Run("INSERT INTO t VALUES (3)")
		url, _ = startWorker(t, broker.Addr())
		if text := trace(t, url); !strings.Contains(text, "snapshot.mode=when_needed") {
			t.Fatalf("the error does not say what to do: %s", text)
		}
		follow(t, d, url, map[string]string{"snapshot.mode": "when_needed"})
		rows := map[any]bool{}
		connecttest.ReadChanges(t, broker.Addr(), "m.test.t", func(c connecttest.Change) bool {
			rows[c.After["n"]] = true
			return len(rows) == 4
		})
	})
}

func TestIdleExpressionIsLogged(t *testing.T) {
	d := connecttest.StartMariaDB(t)
	d.Run("CREATE TABLE t (n int)")
	url, log := connecttest.StartLogged(t, gregortest.Start(t).Addr(), mysql.Plugins()...)
	follow(t, d, url, map[string]string{"table.include.list": "test.t,orders"})
	waitForStream(t, d)
	if !log.Has("matches no table.*expression=orders") || log.Has("expression=test.t") {
		t.Error("the log does not name just the expression that matches nothing")
	}
}

// TestUnsuitableDatabase checks the error for a database whose binary log lacks column names.
func TestUnsuitableDatabase(t *testing.T) {
	d := connecttest.StartMariaDB(t)
	d.Run("SET GLOBAL binlog_row_metadata = MINIMAL")
	url, _ := startWorker(t, gregortest.Start(t).Addr())
	follow(t, d, url, nil)
	if text := trace(t, url); !strings.Contains(text, "run SET GLOBAL binlog_row_metadata = FULL") {
		t.Errorf("the error does not say what to do: %s", text)
	}
}
