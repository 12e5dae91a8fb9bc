//go:build integration

package flink

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/test/compat/flink/flinksql"
	"github.com/gregorhq/gregor/test/harness"
)

// Flink adds up the changes without looking at keys, so a repeated row or a wrong old row would show in its totals.
func TestFlinkReadsTruncatedAndRepairedTables(t *testing.T) {
	c, database := harness.StartCluster(t, *gregor, 1), connecttest.StartPostgres(t)
	database.Run("CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t SELECT n, n FROM generate_series(1, 50) n")
	c.Run("gregor connector create name=shop connector.class=PostgresConnector topic.prefix=shop database.hostname=127.0.0.1 "+
		"database.port=%d database.user=postgres database.dbname=postgres --connect http://%s/connect", database.Port, c.Nodes[0].HTTP)
	c.Run("gregor topic create totals")
	harness.Retry(t, func() error { _, err := c.Try("gregor topic describe shop.public.t"); return err })
	flink := flinksql.Start(t, c.Nodes[0].Address)
	flink.Run(fmt.Sprintf(`CREATE TABLE t (id INT, v BIGINT, w INT) WITH ('connector' = 'kafka', 'topic' = 'shop.public.t',
		'format' = 'debezium-json', 'scan.startup.mode' = 'earliest-offset', 'properties.bootstrap.servers' = '%s',
		'properties.isolation.level' = 'read_committed')`, c.Nodes[0].Address))
	flink.Insert("totals", "SELECT 1 AS k, COUNT(*) AS n, SUM(v) AS v, SUM(COALESCE(w, 0)) AS w FROM t GROUP BY id * 0", "k")
	totals := c.Client(kgo.ConsumeTopics("totals"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer totals.Close()
	var got struct{ N, V, W int }
	for _, statements := range []string{
		"SELECT",
		"TRUNCATE t; INSERT INTO t SELECT n, 1 FROM generate_series(40, 60) n",
		"ALTER TABLE t ADD w int DEFAULT 7",
		"ALTER TABLE t ALTER v TYPE bigint USING v * id",
		"CREATE TABLE u (LIKE t INCLUDING ALL); INSERT INTO u VALUES (1, 2, 3), (41, 5, 6); DROP TABLE t; ALTER TABLE u RENAME TO t",
	} {
		database.Run(statements)
		want, err := database.Query("SELECT format('{%s %s %s}', count(*), sum(v), coalesce(sum((to_jsonb(t) ->> 'w')::int), 0)) FROM t")
		c.Check(err)
		harness.Retry(t, func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			for record := range totals.PollFetches(ctx).RecordsAll() {
				if record.Value != nil {
					c.Check(json.Unmarshal(record.Value, &got))
				}
			}
			if fmt.Sprint(got) != want[0] {
				return fmt.Errorf("after %s, Flink has the totals %v, and the database %s", statements, got, want[0])
			}
			return nil
		})
		t.Logf("both have %s after %s", want[0], statements)
	}
}
