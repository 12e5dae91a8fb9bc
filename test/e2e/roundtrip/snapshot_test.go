//go:build integration

package roundtrip

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/mysql"
	"github.com/gregorhq/gregor/internal/connect/connector/postgres"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/incremental"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/tables"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/test/harness"
)

// snapshotRun is a source that has skipped the existing rows of the table t, and may only read.
type snapshotRun struct {
	*testing.T
	db                  *sql.DB
	url, broker, schema string
}

func startSnapshotRun(t *testing.T, s server, rows int) *snapshotRun {
	s = unmanaged(s)
	g := &group{server: s, name: "shop", zone: "UTC"}
	r := &snapshotRun{T: t, db: s.create(t, g), broker: gregortest.Start(t).Addr(), schema: s.schema(g)}
	if s.database() == tables.PostgreSQL {
		execute(t, r.db, "CREATE TABLE t (kind text, name text, id bigint, version int, large text, PRIMARY KEY (kind, name, id))",
			"ALTER TABLE t ALTER large SET STORAGE EXTERNAL", "CREATE PUBLICATION dbz_publication FOR ALL TABLES",
			"CREATE USER reader REPLICATION IN ROLE pg_read_all_data", "ALTER USER reader SET default_transaction_read_only = on")
	} else {
		execute(t, r.db, `CREATE TABLE t (kind enum('z', 'a'), name varchar(9) CHARACTER SET latin1, id bigint, version int, large text,
			PRIMARY KEY (kind, name, id))`, "CREATE USER reader@'127.0.0.1'",
			"GRANT SELECT, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO reader@'127.0.0.1'")
	}
	var values []string
	for id := range rows {
		values = append(values, fmt.Sprintf("('%s', '%s', %d, 0, repeat('x', %d))",
			[]string{"a", "z"}[id%2], []string{"", "B", "ä", "c''"}[id/2%4], firstID+id, 1+id%3*1200))
	}
	execute(t, r.db, "CREATE TABLE keyless (x int)", "CREATE INDEX by_id ON t (id)", "INSERT INTO t VALUES "+strings.Join(values, ", "))
	config := s.capture(g)
	maps.Copy(config, map[string]string{
		"topic.prefix": "db", "snapshot.mode": "no_data", "database.user": "reader", debezium.ChunkSizeOption: "20",
		"key.converter": "JsonConverter", "key.converter.schemas.enable": "false",
		"value.converter": "JsonConverter", "value.converter.schemas.enable": "false",
	})
	maps.Copy(config, uncompacted)
	r.url, _ = workertest.Start(t, r.broker, append(mysql.Plugins(), postgres.Plugin())...)
	connecttest.Create(t, r.url, "shop", config)
	for table, want := range map[string]string{"keyless": "primary key", "absent": "follows no table"} {
		r.request(table)
		if n := r.await(func(n incremental.Snapshot) bool { return n.State.Ended() }); !strings.Contains(n.Error, want) {
			t.Fatalf("the snapshot of %s is %+v", table, n)
		}
	}
	return r
}

// firstID is too large for a floating-point number to tell it from the next.
const firstID = 1 << 60

func (r *snapshotRun) call(method, path string, body, result any) {
	r.Helper()
	if err := workertest.Call(method, r.url+"/connectors/shop"+path, body, result); err != nil {
		r.Fatal(err)
	}
}

func (r *snapshotRun) request(table string) {
	r.call("POST", "/snapshots", map[string]any{"tables": []string{r.schema + "." + table}}, nil)
}

// await returns the newest snapshot once it meets a condition.
func (r *snapshotRun) await(holds func(incremental.Snapshot) bool) incremental.Snapshot {
	r.Helper()
	var newest incremental.Snapshot
	err := harness.AwaitEvery(r.Context(), 5*time.Millisecond, harness.Patience, func() error {
		var queue []incremental.Snapshot
		r.call("GET", "/snapshots", nil, &queue)
		newest = queue[len(queue)-1]
		if holds(newest) {
			return nil
		}
		err := fmt.Errorf("the snapshot is %+v", newest)
		if newest.State.Ended() {
			return harness.Permanent(err)
		}
		return err
	})
	if err != nil {
		r.Fatal(err)
	}
	return newest
}

func isDone(n incremental.Snapshot) bool { return n.State == incremental.Done }

type versionedRow struct {
	ID, Version int64
	Large       string
}

// expectEqual checks that the topic has the table's rows, each read at most once, and that no row goes back in time.
func (r *snapshotRun) expectEqual() {
	execute(r.T, r.db, "INSERT INTO t VALUES ('a', 'end', 1, 0, 'x')")
	copied := r.readTopic()
	rows, err := r.db.Query("SELECT id, version, large FROM t")
	if err != nil {
		r.Fatal(err)
	}
	defer rows.Close()
	for rows.Next() {
		var row versionedRow
		if err := rows.Scan(&row.ID, &row.Version, &row.Large); err != nil || copied[row.ID] != row {
			r.Fatalf("the table has %.20v, and the topic %.20v: %v", row, copied[row.ID], err)
		}
		delete(copied, row.ID)
	}
	if len(copied) > 0 {
		r.Errorf("%d rows are only in the topic", len(copied))
	}
}

// readTopic returns the rows up to that with the id 1.
func (r *snapshotRun) readTopic() map[int64]versionedRow {
	client, err := kgo.NewClient(kgo.SeedBrokers(r.broker), kgo.ConsumeTopics("db."+r.schema+".t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		r.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
	defer cancel()
	copied, wasRead := map[int64]versionedRow{}, map[int64]bool{}
	for copied[1].ID == 0 && ctx.Err() == nil {
		for _, record := range client.PollFetches(ctx).Records() {
			var change struct {
				Op            string
				Before, After versionedRow
			}
			_ = json.Unmarshal(record.Value, &change) // a tombstone leaves it empty
			row, earlier := change.After, copied[change.After.ID]
			if row.ID == 0 {
				delete(copied, change.Before.ID)
				continue
			}
			if row.Version < earlier.Version || change.Op == "r" && wasRead[row.ID] {
				r.Fatalf("%s %.20v follows %.20v", change.Op, row, earlier)
			}
			if debezium.Unavailable(row.Large) {
				row.Large = earlier.Large
			}
			copied[row.ID], wasRead[row.ID] = row, wasRead[row.ID] || change.Op == "r"
		}
	}
	return copied
}

func TestSnapshotUnderWritesAndRestarts(t *testing.T) {
	startMySQL := func(t *testing.T) server { return mariadbServer{MariaDB: connecttest.StartMySQL(t)} }
	for name, start := range map[string]func(*testing.T) server{"postgres": startPostgres, "mariadb": startMariaDB, "mysql": startMySQL} {
		t.Run(name, func(t *testing.T) {
			const rows = 4000
			r := startSnapshotRun(t, start(t), rows)
			stop := r.keepWriting(rows)
			defer stop()
			r.request("t")
			for restarts := range int64(10) {
				r.await(func(n incremental.Snapshot) bool { return n.Rows > 300*restarts || isDone(n) })
				r.call("POST", "/tasks/0/restart", nil, nil)
			}
			r.await(isDone)
			stop()
			r.expectEqual()

			// Without writes, only the stream's own messages can show that it has passed a mark.
			if name == "mysql" {
				execute(t, r.db, "SET SESSION binlog_transaction_compression = ON")
			}
			execute(t, r.db, "DELETE FROM t WHERE id > 1")
			for range 2 {
				r.request("t")
				if n := r.await(isDone); n.Rows != 1 {
					t.Errorf("the snapshot of one row is %+v", n)
				}
				r.call("POST", "/tasks/0/restart", nil, nil)
			}
		})
	}
}

// keepWriting changes and deletes rows. It leaves four in five to the snapshot.
func (r *snapshotRun) keepWriting(rows int) (stop func()) {
	var stopped atomic.Bool
	var writing sync.WaitGroup
	random := rand.New(rand.NewPCG(*seed, 1))
	writing.Go(func() {
		for n := 1; !stopped.Load(); n++ {
			statement := fmt.Sprintf("UPDATE t SET version = version + 1 WHERE id %% 100 = %d", 5*random.IntN(20))
			if n%10 == 0 {
				statement = fmt.Sprintf("DELETE FROM t WHERE id = %d", firstID+random.IntN(rows))
			}
			if _, err := r.db.Exec(statement); err != nil {
				r.Error(err)
				return
			}
			time.Sleep(5 * time.Millisecond)
		}
	})
	return func() {
		stopped.Store(true)
		writing.Wait()
	}
}

func TestSnapshotWaitsForACommitThatQueriesDoNotSee(t *testing.T) {
	p := startPostgres(t).(postgresServer)
	r := startSnapshotRun(t, p, 10)
	setStandby := func(name string) {
		p.Script("postgres", "ALTER SYSTEM SET synchronous_standby_names = '"+name+"'", "SELECT pg_reload_conf()", "CHECKPOINT")
	}
	setStandby("absent")
	defer setStandby("")
	committed := make(chan error, 1)
	go func() {
		_, err := r.db.Exec("UPDATE t SET version = 1")
		committed <- err
	}()
	connecttest.AwaitRecords(t, r.broker, "db.public.t", 10)
	r.request("t")
	time.Sleep(time.Second) // a snapshot that does not wait has now written the old rows
	r.call("DELETE", "/snapshots", nil, nil)
	r.await(func(n incremental.Snapshot) bool { return n.State == incremental.Cancelled })
	r.call("POST", "/tasks/0/restart", nil, nil)
	r.request("t")
	time.Sleep(time.Second)
	setStandby("")
	if err := <-committed; err != nil {
		t.Fatal(err)
	}
	r.await(isDone)
	r.expectEqual()
}
