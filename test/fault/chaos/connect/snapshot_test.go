//go:build integration

package connect

import (
	"fmt"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

// TestKillsDuringSnapshot kills the worker, the database or the broker while PostgresConnector is copying a table. A
// read_committed consumer must see each row exactly once, followed by the next change.
func TestKillsDuringSnapshot(t *testing.T) {
	const count = 50_000
	for _, victim := range []string{"worker", "database", "broker"} {
		t.Run(victim, func(t *testing.T) {
			database := connecttest.StartPostgres(t)
			// Make every table scan start at the first row. By default, PostgreSQL starts a sequential scan where the
			// previous one stopped.
			database.Run("ALTER DATABASE postgres SET synchronize_seqscans = off")
			database.Run(fmt.Sprintf("CREATE TABLE t (n int PRIMARY KEY, note text);\nINSERT INTO t SELECT n, repeat('x', 500) FROM generate_series(0, %d) n", count-1))
			broker := connecttest.StartNode(t, *gregor)
			worker := connecttest.StartGregorConnect(t, *gregor, broker.Address, "session.timeout.ms=6000", "heartbeat.interval.ms=500", "scheduled.rebalance.max.delay.ms=0")
			connecttest.Create(t, worker.URL, "source", map[string]string{
				"connector.class": "PostgresConnector", "topic.prefix": "shop", "max.batch.size": "200", "key.converter": "JsonConverter", "value.converter": "JsonConverter",
				"database.hostname": "127.0.0.1", "database.port": fmt.Sprint(database.Port), "database.user": "postgres", "database.password": "x", "database.dbname": "postgres",
			})
			const topic = "shop.public.t"
			written := connecttest.AwaitRecords(t, broker.Address, topic, count/10)
			process := map[string]interface {
				Kill()
				Start()
			}{"worker": worker, "database": database, "broker": broker}[victim]
			process.Kill()
			if written > count/2 {
				t.Fatalf("the kill came too late: the connector had already written %d of %d rows", written, count)
			}
			process.Start()
			connecttest.ExpectRows(t, broker.Address, topic, count)
			database.Run(fmt.Sprintf("INSERT INTO t VALUES (%d, 'later')", count))
			connecttest.ExpectRows(t, broker.Address, topic, count+1)
			t.Logf("killed the %s after %d of %d rows; each row was committed once, and the log has %d records", victim, written, count, connecttest.AwaitRecords(t, broker.Address, topic, count))
		})
	}
}
