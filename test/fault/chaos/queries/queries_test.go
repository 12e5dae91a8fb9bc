//go:build integration

// Package queries runs continuous queries on real nodes: under faults, and crowded into little memory. Their results are judged by
// what the test has written, or by PostgreSQL. "make sql-kills", "make sql-crowd", "make sql-views" and "make bench-views" run it.
package queries

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

var (
	gregor   = flag.String("gregor", "../../../../bin/gregor", "path to the gregor binary")
	duration = flag.Duration("duration", 30*time.Second, "how long to inject faults")
	seed     = flag.Uint64("seed", 0, "random seed for the faults; 0 picks one")
	backlog  = flag.Int("backlog", 100_000, "how many records wait for the crowded queries")
)

const accounts = 50

// firstPayment is the event time of the payment 0. Each later one comes 10 ms after the last.
var firstPayment = time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC)

func payment(id int) *kgo.Record {
	at := firstPayment.Add(time.Duration(id) * 10 * time.Millisecond)
	return &kgo.Record{Topic: "payments", Value: fmt.Appendf(nil, `{"id":%d,"account":%d,"cents":%d,"at":"%s","note":"%0100d"}`,
		id, id%accounts, id%97, at.Format(time.RFC3339Nano), id)}
}

// pay writes the payments from one id up to another, and waits for them, however long that takes.
func pay(ctx context.Context, client *kgo.Client, from, to int) error {
	var records []*kgo.Record
	for id := from; id < to; id++ {
		records = append(records, payment(id))
	}
	return client.ProduceSync(ctx, records...).FirstErr()
}

func createInputs(c *harness.Cluster) *kgo.Client {
	c.Run("gregor topic create payments -p 4 && gregor topic create accounts -p 2 -c cleanup.policy=compact")
	client := c.Client(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.UnknownTopicRetries(-1), kgo.AlwaysRetryEOF())
	c.Cleanup(client.Close)
	for id := range accounts {
		row := &kgo.Record{Topic: "accounts", Key: fmt.Append(nil, id), Value: fmt.Appendf(nil, `{"name":"n%d"}`, id)}
		c.Check(client.ProduceSync(c.Context(), row).FirstErr())
	}
	return client
}

// sqlOn returns the command that runs a script through a node.
func sqlOn(n *harness.Node, script string) string {
	return fmt.Sprintf("gregor sql --connect http://%s/connect -o json <<'END'\n%s\nEND", n.HTTP, script)
}

// awaitNoLag also fails if a query has.
func awaitNoLag(c *harness.Cluster, n *harness.Node, queries int) {
	c.Check(harness.AwaitEvery(c.Context(), 2*time.Second, 10*time.Minute, func() error {
		out, err := c.Try(sqlOn(n, "SHOW QUERIES"))
		switch {
		case strings.Contains(out, `"state":"failed"`):
			return harness.Permanent(fmt.Errorf("a query has failed:\n%s", out))
		case err != nil || strings.Count(out, `"lag":0,`) < queries || strings.Count(out, `"state":"running"`) < queries:
			return fmt.Errorf("the queries have not caught up (%v):\n%s", err, out)
		}
		return nil
	}))
}

// expectOnce fails unless a topic has exactly the wanted values. With folds, only the latest value of each key counts.
func expectOnce(c *harness.Cluster, topic string, folds bool, want map[string]bool) {
	harness.Retry(c, func() error {
		c.Run(`gregor consume %s -e --isolation committed -f '%%k\t%%v\n' >output`, topic)
		text, err := os.ReadFile(filepath.Join(c.Home, "output"))
		c.Check(err)
		latest := map[string]string{}
		for line := range strings.Lines(string(text)) {
			key, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
			if !folds {
				key = strconv.Itoa(len(latest))
			}
			latest[key] = value
		}
		missing := maps.Clone(want)
		for _, value := range latest {
			if !missing[value] {
				return fmt.Errorf("%s has %s, which is wrong or repeated", topic, value)
			}
			delete(missing, value)
		}
		if len(missing) > 0 {
			return fmt.Errorf("%s lacks %d of %d results, such as %s", topic, len(missing), len(want), slices.Min(slices.Collect(maps.Keys(missing))))
		}
		return nil
	})
	c.Logf("result: %s has each of its %d results once", topic, len(want))
}

// childrenOf returns the connector processes of a node.
func childrenOf(n *harness.Node) (pids []int) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", n.Process.PID())) // the pattern is valid
	for _, list := range lists {
		text, _ := os.ReadFile(list) // the thread may have ended
		for field := range strings.FieldsSeq(string(text)) {
			pid, err := strconv.Atoi(field)
			n.Cluster.Check(err)
			pids = append(pids, pid)
		}
	}
	return pids
}
