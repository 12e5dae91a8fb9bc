//go:build integration

package postgres_test

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/postgres"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
)

// database is a PostgreSQL server started by the test.
type database struct {
	*connecttest.Postgres
	t *testing.T
}

func startDatabase(t *testing.T) *database {
	t.Helper()
	return &database{connecttest.StartPostgres(t), t}
}

func startWorker(t *testing.T, broker string) (url string, stop func()) {
	t.Helper()
	return workertest.Start(t, broker, postgres.Plugin())
}

// follow creates the connector that captures the database's changes.
func (d *database) follow(url string, options map[string]string) {
	d.t.Helper()
	config := map[string]string{
		"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput", "topic.prefix": "p",
		"database.hostname": "127.0.0.1", "database.port": strconv.Itoa(d.Port), "database.user": "postgres", "database.password": "x", "database.dbname": "postgres",
		blockedWrites: "allow",
	}
	for key, value := range options {
		config[key] = value
	}
	connecttest.Create(d.t, url, "p", config)
}

// TestRecordsMatchDebezium compares all records with those that Debezium wrote for the same changes.
func TestRecordsMatchDebezium(t *testing.T) {
	varying := []string{"lsn", "txId", "sequence"}
	want := connecttest.Recorded(t, "testdata/debezium.jsonl.gz", varying...)
	// After the snapshot, Debezium leaves out values of the PostgreSQL type "name". Gregor includes them.
	want["p.public.types"][2].Value.(map[string]any)["payload"].(map[string]any)["after"].(map[string]any)["nm"] = "nm"
	for _, r := range want["p.public.types"] {
		for i, name := range []string{"before", "after"} {
			// Gregor refuses the bit string, whose length would be lost, and keeps the offset of the time.
			schema := r.Value.(map[string]any)["schema"].(map[string]any)["fields"].([]any)[i].(map[string]any)
			schema["fields"] = slices.DeleteFunc(schema["fields"].([]any), func(f any) bool { return f.(map[string]any)["field"] == "vb" })
			row, _ := r.Value.(map[string]any)["payload"].(map[string]any)[name].(map[string]any)
			delete(row, "vb")
			for column, value := range row {
				if value == "01:04:05Z" {
					row[column] = "03:04:05+02:00"
				}
			}
		}
	}

	before, _ := os.ReadFile("testdata/before.sql")
	changes, _ := os.ReadFile("testdata/changes.sql")
	d := startDatabase(t)
	d.Run(string(before))
	broker := gregortest.Start(t)
	url, _ := startWorker(t, broker.Addr())
	d.follow(url, map[string]string{"skipped.operations": "none", "interval.handling.mode": "numeric", "column.exclude.list": "public.types.vb",
		"value.converter": "JsonConverter", "value.converter.replace.null.with.default": "true"})
	connecttest.ExpectRecords(t, broker.Addr(), `^p\..*`, want, 6, func() { d.Run(string(changes)) }, varying...)
}

// TestNoChangeIsLostOrRepeated kills the database and restarts the worker while rows are inserted.
func TestNoChangeIsLostOrRepeated(t *testing.T) {
	d := startDatabase(t)
	d.Run("CREATE TABLE t (id serial PRIMARY KEY, n int)")
	d.Run("CREATE PUBLICATION dbz_publication FOR ALL TABLES;\nSELECT pg_create_logical_replication_slot('debezium', 'pgoutput')") // left over from an interrupted start
	broker := gregortest.Start(t)
	url, stop := startWorker(t, broker.Addr())
	inserted := 0
	insert := func(transactions int) {
		for range transactions {
			d.Run(fmt.Sprintf("INSERT INTO t (n) SELECT n FROM generate_series(%d, %d) n", inserted, inserted+19))
			inserted += 20
		}
	}
	insert(20)
	d.follow(url, map[string]string{"max.batch.size": "7"}) // so that transactions are split
	d.waitFor(streaming)                                    // a crash during the snapshot would restart it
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

	connecttest.ExpectRows(t, broker.Addr(), "p.public.t", inserted)
}

// TestNoDataKeepsItsPosition stops a connector with snapshot.mode=no_data before it has written any records, and then
// changes a table. After a restart, the connector must deliver the change.
func TestNoDataKeepsItsPosition(t *testing.T) {
	d := startDatabase(t)
	d.Run("CREATE TABLE t (n int)")
	broker := gregortest.Start(t)
	url, stop := startWorker(t, broker.Addr())
	d.follow(url, map[string]string{"snapshot.mode": "no_data"})
	d.waitFor(streaming)
	stop()
	d.Run("INSERT INTO t VALUES (0), (1)")
	startWorker(t, broker.Addr())
	connecttest.ExpectRows(t, broker.Addr(), "p.public.t", 2)
}

// An index can contain columns that are not part of its key. Updates can change those columns, so they must not be part
// of the record key.
func TestIncludedColumnsAreNotInKey(t *testing.T) {
	d := startDatabase(t)
	d.Run("CREATE TABLE t (id int, extra int, PRIMARY KEY (id) INCLUDE (extra));\nINSERT INTO t VALUES (1, 2)")
	broker := gregortest.Start(t)
	url, _ := startWorker(t, broker.Addr())
	d.follow(url, map[string]string{"snapshot.mode": "initial_only"})
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.ConsumeTopics("p.public.t"), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	connecttest.AwaitRecords(t, broker.Addr(), "p.public.t", 1)
	records := client.PollRecords(t.Context(), 1).Records()
	if len(records) != 1 || !bytes.Contains(records[0].Key, []byte(`"id"`)) || bytes.Contains(records[0].Key, []byte("extra")) {
		t.Errorf("got %d records, want one whose key has only the column id", len(records))
	}
}

// TestInitialOnlyLeavesNoSlot checks that the database can delete its write-ahead log after a connector has taken a
// snapshot without streaming.
func TestInitialOnlyLeavesNoSlot(t *testing.T) {
	d := startDatabase(t)
	d.Run("CREATE TABLE t (n int);\nINSERT INTO t VALUES (0), (1)")
	broker := gregortest.Start(t)
	url, _ := startWorker(t, broker.Addr())
	d.follow(url, map[string]string{"snapshot.mode": "initial_only"})
	connecttest.ExpectRows(t, broker.Addr(), "p.public.t", 2)
	d.waitFor("SELECT 1 WHERE NOT EXISTS (SELECT FROM pg_replication_slots)")
}

// TestIdleSessionTimeout changes a table after a pause longer than the user's idle_session_timeout.
func TestIdleSessionTimeout(t *testing.T) {
	d := startDatabase(t)
	d.Run("ALTER USER postgres SET idle_session_timeout = 200") // milliseconds
	broker := gregortest.Start(t)
	url, _ := startWorker(t, broker.Addr())
	d.follow(url, map[string]string{"snapshot.mode": "no_data", "publication.autocreate.mode": "all_tables"})
	d.waitFor(streaming)
	time.Sleep(time.Second)
	d.Run("CREATE TABLE t (n int);\nINSERT INTO t VALUES (0)")
	connecttest.ExpectRows(t, broker.Addr(), "p.public.t", 1)
}

// TestFilteredPublicationGrows changes a connector's filter so that it follows another table.
func TestFilteredPublicationGrows(t *testing.T) {
	d := startDatabase(t)
	d.Run("CREATE TABLE t (n int);\nCREATE TABLE u (n int)")
	broker := gregortest.Start(t)
	url, _ := startWorker(t, broker.Addr())
	options := map[string]string{"snapshot.mode": "no_data", "publication.autocreate.mode": "filtered", "table.include.list": "public.t"}
	d.follow(url, options)
	d.waitFor(streaming)
	options["table.include.list"] = "public.t,public.u"
	d.follow(url, options)
	d.waitFor("SELECT 1 FROM pg_publication_tables WHERE tablename = 'u'")
	d.Run("INSERT INTO u VALUES (0)")
	connecttest.ExpectRows(t, broker.Addr(), "p.public.u", 1)
}

// streaming is a query that returns a row once the connector is streaming changes from the write-ahead log.
const streaming = "SELECT 1 FROM pg_stat_replication WHERE state = 'streaming'"

// waitFor waits until a query returns a row.
func (d *database) waitFor(sql string) {
	d.t.Helper()
	connecttest.Eventually(d.t, func() bool {
		rows, err := d.Query(sql)
		return err == nil && len(rows) > 0
	}, "no result: "+sql)
}
