//go:build integration

package connect

import (
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/incremental"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
)

// TestKillsDuringIncrementalSnapshot kills a worker ten times while it copies a table that is being written. No row may go back in
// time, and the copy must end equal.
func TestKillsDuringIncrementalSnapshot(t *testing.T) {
	const count, kills = 20_000, 10
	database := connecttest.StartPostgres(t)
	database.Run(fmt.Sprintf("CREATE TABLE t (n int PRIMARY KEY, version int);\nINSERT INTO t SELECT n, 0 FROM generate_series(1, %d) n", count))
	node := connecttest.StartNode(t, *gregor, "--set", "group.initial.rebalance.delay.ms=0", "--set", "group.min.session.timeout.ms=1000")
	worker := connecttest.StartGregorConnect(t, *gregor, node.Address, "key.converter=JsonConverter", "value.converter=JsonConverter",
		"session.timeout.ms=2000", "heartbeat.interval.ms=300", "scheduled.rebalance.max.delay.ms=0", "offset.flush.interval.ms=500")
	connecttest.Create(t, worker.URL, "source", map[string]string{
		"connector.class": "PostgresConnector", "topic.prefix": "shop", "snapshot.mode": "no_data", "incremental.snapshot.chunk.size": "20",
		"database.hostname": "127.0.0.1", "database.port": fmt.Sprint(database.Port), "database.user": "postgres", "database.dbname": "postgres",
	})
	connecttest.Create(t, worker.URL, "copy", map[string]string{
		"connector.class": "JdbcSinkConnector", "topics": "shop.public.t", "table.name.format": "t", "auto.create": "true",
		"connection.url": fmt.Sprintf("jdbc:postgresql://127.0.0.1:%d/template1", database.Port), "connection.user": "postgres",
		"insert.mode": "upsert", "pk.mode": "record_key", "delete.enabled": "true",
	})
	run := func(args ...string) string {
		out, err := exec.Command(*gregor, append([]string{"connector", "--connect", worker.URL}, args...)...).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", args, err, out)
		}
		return string(out)
	}
	run("snapshot", "source", "public.t", "--no-wait")
	stop := keepUpdating(t, database)
	defer stop()
	var progress incremental.Snapshot
	await := func(rows int64) {
		connecttest.Eventually(t, func() bool {
			var queue []incremental.Snapshot
			if workertest.Call("GET", worker.URL+"/connectors/source/snapshots", nil, &queue) == nil && len(queue) > 0 {
				progress = queue[0]
			}
			return progress.Rows >= rows || progress.State.Ended()
		}, "the snapshot does not advance")
	}
	for kill := range kills {
		if await(progress.Rows + 200); progress.State != incremental.Copying {
			t.Fatalf("the kill comes too late: the snapshot is %+v", progress)
		}
		worker.Kill()
		if kill%4 == 3 {
			node.Kill()
			node.Start()
			connecttest.Eventually(t, func() bool { return connecttest.Call("GET", node.URL+"/health", nil) == nil }, "the node does not return")
		}
		worker.Start()
	}
	for !progress.State.Ended() {
		await(progress.Rows + 200)
	}
	if progress.State != incremental.Done {
		t.Fatalf("the snapshot is %+v", progress)
	}
	stop()
	database.Run("INSERT INTO t VALUES (0, 0)")
	t.Log(run("verify", "source", "--sink", "copy"))
	expectOrderedCopy(t, database, node.Address)
}

// keepUpdating changes one row in five, again and again.
func keepUpdating(t *testing.T, database *connecttest.Postgres) (stop func()) {
	var stopped atomic.Bool
	var writing sync.WaitGroup
	writing.Go(func() {
		for i := 0; !stopped.Load(); i++ {
			if _, err := database.Query(fmt.Sprintf("UPDATE t SET version = version + 1 WHERE n %% 500 = %d", 5*(i%100))); err != nil {
				t.Error(err)
				return
			}
		}
	})
	return func() {
		stopped.Store(true)
		writing.Wait()
	}
}

// expectOrderedCopy reads the topic up to the row 0, and compares it with the table.
func expectOrderedCopy(t *testing.T, database *connecttest.Postgres, broker string) {
	versions := map[string]int{}
	connecttest.ReadChanges(t, broker, "shop.public.t", func(c connecttest.Change) bool {
		n, version := fmt.Sprint(c.After["n"]), 0
		_, _ = fmt.Sscan(fmt.Sprint(c.After["version"]), &version)
		if version < versions[n] {
			t.Fatalf("version %d of row %s follows version %d", version, n, versions[n])
		}
		versions[n] = version
		return n == "0"
	})
	rows, err := database.Query("SELECT n || ' ' || version FROM t")
	if err != nil || len(rows) != len(versions) {
		t.Fatalf("the table has %d rows, and the topic %d: %v", len(rows), len(versions), err)
	}
	for _, row := range rows {
		if n, version, _ := strings.Cut(row, " "); fmt.Sprint(versions[n]) != version {
			t.Fatalf("row %s has version %s in the table, and %d in the topic", n, version, versions[n])
		}
	}
}
