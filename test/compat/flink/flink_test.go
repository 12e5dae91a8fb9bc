//go:build integration

// Package flink compares the rows of Gregor's queries with those of Flink SQL, over the same topics on one node.
// "make compat-flink" runs it.
package flink

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/test/compat/flink/flinksql"
	"github.com/gregorhq/gregor/test/harness"
)

var (
	gregor = flag.String("gregor", "../../../bin/gregor", "path of the gregor binary")
	seed   = flag.Uint64("seed", 1, "chooses the records and the patterns")
)

// Both systems get the same text, for declarations and for queries.
const (
	eventTime     = "at_ms BIGINT, ts AS TO_TIMESTAMP_LTZ(at_ms, 3), WATERMARK FOR ts AS ts - INTERVAL '10' MINUTE"
	streamColumns = "id BIGINT, k STRING, amount BIGINT, " + eventTime
	tableColumns  = streamColumns + ", PRIMARY KEY (k) NOT ENFORCED"
)

var queries = []struct{ name, zone, text string }{
	{"tumble", "UTC", totals("TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '1' HOUR)")},
	{"hop", "UTC", totals("HOP(TABLE events, DESCRIPTOR(ts), INTERVAL '30' MINUTE, INTERVAL '2' HOUR)")},
	{"session", "UTC", totals("SESSION(TABLE events PARTITION BY k, DESCRIPTOR(ts), INTERVAL '20' MINUTE)")},
	{"zoned_tumble", "Europe/Berlin", totals("TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '1' DAY)")},
	{"zoned_hop", "Europe/Berlin", totals("HOP(TABLE events, DESCRIPTOR(ts), INTERVAL '6' HOUR, INTERVAL '12' HOUR)")},
	{"inner_interval", "UTC", `SELECT e.k, e.id, o.id AS other FROM events e JOIN others o
		ON o.k = e.k AND o.ts BETWEEN e.ts - INTERVAL '10' MINUTE AND e.ts + INTERVAL '30' MINUTE
		WHERE o.amount > e.amount OR e.k LIKE 'end-%'`},
	{"left_interval", "UTC", `SELECT e.k, e.id, o.id AS other FROM events e LEFT JOIN others o
		ON o.k = e.k AND o.ts >= e.ts AND o.ts < e.ts + INTERVAL '15' MINUTE`},
	{"temporal", "UTC", `SELECT e.k, e.id, r.id AS rate FROM events e LEFT JOIN rates FOR SYSTEM_TIME AS OF e.ts AS r ON r.k = e.k`},
}

func totals(window string) string {
	return `SELECT k, DATE_FORMAT(window_start, 'yyyy-MM-dd HH:mm:ss') AS since, DATE_FORMAT(window_end, 'yyyy-MM-dd HH:mm:ss') AS till,
		COUNT(*) AS n, COUNT(DISTINCT amount) AS amounts, SUM(amount) AS total, MIN(id) AS lowest, MAX(amount) AS highest
		FROM TABLE(` + window + `) GROUP BY k, window_start, window_end`
}

func TestContinuousQueriesGiveFlinksRows(t *testing.T) {
	t.Logf("SEED=%d", *seed)
	c := harness.StartCluster(t, *gregor, 1)
	fillTopics(c, rand.New(rand.NewPCG(*seed, 0)))
	flink := flinksql.Start(t, c.Nodes[0].Address)
	flink.Set("parallelism.default", "2")
	flink.DeclareStream("events", "events", streamColumns)
	flink.DeclareStream("others", "others", streamColumns)
	flink.DeclareTable("rates", tableColumns)
	for _, q := range queries {
		ours, theirs := "gregor_"+q.name, "flink_"+q.name
		c.Run("gregor topic create %s && gregor topic create %s", ours, theirs)
		startOnGregor(c, q.zone, ours, q.text)
		flink.Set("table.local-time-zone", q.zone)
		flink.Insert(theirs, q.text)
		t.Run(q.name, func(t *testing.T) { awaitSameRows(t, follow(t, c, ours), follow(t, c, theirs)) })
	}
}

func startOnGregor(c *harness.Cluster, zone, output, query string) {
	script := fmt.Sprintf(`SET 'table.local-time-zone' = '%s'; SET 'table.exec.source.idle-timeout' = '0';
		CREATE TEMPORARY TABLE events (%s); CREATE TEMPORARY TABLE others (%[2]s); CREATE TEMPORARY TABLE rates (%s);
		INSERT INTO %s %s`, zone, streamColumns, tableColumns, output, query)
	runOnGregor(c, script)
}

func runOnGregor(c *harness.Cluster, script string) (output []byte) {
	output, err := tryOnGregor(c, script)
	if err != nil {
		c.Fatalf("%s\n%v", script, err)
	}
	return output
}

func tryOnGregor(c *harness.Cluster, script string) (output []byte, err error) {
	url, messages := "http://"+c.Nodes[0].HTTP, &strings.Builder{}
	command := exec.CommandContext(c.Context(), c.Binary, "sql", "-o", "json", "--connect", url+"/connect", "--registry", url+"/registry")
	command.Env, command.Stdin, command.Stderr = c.Environment(), strings.NewReader(script), messages
	if output, err = command.Output(); err != nil {
		return nil, fmt.Errorf("%w: %s", err, messages)
	}
	return output, nil
}
