//go:build integration

package queries

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

// A tenth of the orders are those of customer 0.
func customerOf(order int) int {
	if order%10 == 0 {
		return 0
	}
	return 1 + order/10%100_000
}

func tableRow(topic string, id int, fields string) *kgo.Record {
	return &kgo.Record{Topic: topic, Key: fmt.Appendf(nil, `{"id":%d}`, id), Value: fmt.Appendf(nil, `{"id":%d,%s}`, id, fields)}
}

func TestOneUpdateChangesATenthOfALargeView(t *testing.T) {
	const batch, customers = 10_000, 100_001
	orders := 50 * *backlog
	c, n := harness.StartLimited(t, *gregor)
	client := c.Client(kgo.ConsumeTopics("named"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	t.Cleanup(client.Close)
	fill := func(topic string, rows int, fields func(id int) string) {
		c.Run("gregor topic create %s -p 4 -c cleanup.policy=compact", topic)
		for from := 0; from < rows; from += batch {
			var records []*kgo.Record
			for id := from; id < min(from+batch, rows); id++ {
				records = append(records, tableRow(topic, id, fields(id)))
			}
			c.Check(client.ProduceSync(t.Context(), records...).FirstErr())
		}
	}
	fill("customers", customers, func(id int) string { return fmt.Sprintf(`"name":"c%d"`, id) })
	fill("orders", orders, func(id int) string { return fmt.Sprintf(`"customer":%d`, customerOf(id)) })

	began := time.Now()
	c.Run("%s", sqlOn(n, "CREATE MATERIALIZED VIEW named AS SELECT o.id, c.name FROM orders o JOIN customers c ON c.id = o.customer"))
	c.Eventually("the connector process", func() bool { return len(childrenOf(n)) == 1 })
	process := childrenOf(n)
	expectEachOrder(c, client, orders, 1, func(order int) string { return fmt.Sprint("c", customerOf(order)) })
	loaded := time.Now()
	t.Logf("result: %d rows took %v; the connector process has peaked at %d MB", orders, loaded.Sub(began).Round(time.Second), peakMB(c, process[0]))

	c.Check(client.ProduceSync(t.Context(), tableRow("customers", 0, `"name":"renamed"`)).FirstErr())
	expectEachOrder(c, client, orders, 10, func(int) string { return "renamed" })
	if now := childrenOf(n); !slices.Equal(now, process) {
		t.Fatalf("the connector process was %v, and is %v:\n%s", process, now, n.Process.Tail(4000))
	}
	_, status := n.Get("/connect/connectors/named/status")
	if read := fmt.Sprintf(`"read":%d,`, orders+customers+1); !strings.Contains(status, read) {
		t.Errorf("the query has not read each record just once: %s", status)
	}
	t.Logf("result: one update has changed %d rows in %v; the peaks were %d MB for the connector process and %d MB for the node",
		orders/10, time.Since(loaded).Round(time.Second), peakMB(c, process[0]), peakMB(c, n.Process.PID()))
}

// expectEachOrder reads one result for each order whose id is a multiple of step, and allows no others.
func expectEachOrder(c *harness.Cluster, client *kgo.Client, orders, step int, nameOf func(order int) string) {
	isSeen := make([]bool, orders)
	for missing := orders / step; missing > 0; {
		ctx, cancel := context.WithTimeout(c.Context(), harness.Patience)
		fetches := client.PollFetches(ctx)
		cancel()
		if fetches.NumRecords() == 0 && ctx.Err() == context.DeadlineExceeded {
			c.Fatalf("%d results do not come", missing)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			id, err := strconv.Atoi(string(bytes.Trim(r.Key, `{"id:}`)))
			c.Check(err)
			if want := fmt.Sprintf(`{"id":%d,"name":"%s"}`, id, nameOf(id)); isSeen[id] || id%step != 0 || string(r.Value) != want {
				c.Fatalf("the key %s has the result %s, want one with %s", r.Key, r.Value, want)
			}
			isSeen[id], missing = true, missing-1
		})
	}
}
