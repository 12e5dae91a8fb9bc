package streams_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/streams/serde/debezium"
)

type customerEvent = debezium.Envelope[string]

var customerEvents = streams.NewTopic("customers", plain, serde.JSON[customerEvent]())

func rowAfter(e customerEvent) string { return *e.After }

func keyedRowAfter(_ string, e customerEvent) string { return rowAfter(e) }

func eventOf(op debezium.Op, row string) string { return fmt.Sprintf(`{"op":%q,"after":%q}`, op, row) }

// capturedTables are the ways to make a table from change events.
var capturedTables = map[string]func(*streams.Builder) *streams.Table[string, string]{
	"plain": func(b *streams.Builder) *streams.Table[string, string] {
		return streams.MapTableValues(streams.TableFrom(b, customerEvents), keyedRowAfter)
	},
	"versioned": func(b *streams.Builder) *streams.Table[string, string] {
		return streams.MapValues(streams.StreamFrom(b, customerEvents), rowAfter).ToTable(kv("rows").WithHistory(time.Hour))
	},
	"repartitioned": func(b *streams.Builder) *streams.Table[string, string] {
		return streams.MapTableValues(streams.TableFrom(b, customerEvents, streams.WithRepartition(2)), keyedRowAfter)
	},
	"mapped and repartitioned twice": func(b *streams.Builder) *streams.Table[string, string] {
		rows := streams.MapValues(streams.StreamFrom(b, customerEvents), rowAfter).WithSerdes(plain, plain)
		return rows.Repartition().ToTable(kv("rows").WithHistory(time.Hour), streams.WithRepartition(2))
	},
}

func TestJoinLoadsTheSnapshotOfItsTableFirst(t *testing.T) {
	t.Parallel()
	for name, customers := range capturedTables {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, want, log := startShop(t), map[string]string{}, &logBook{}
			config, build := streams.Config{Logger: log.logger()}, func(b *streams.Builder) { nameOrders(b, customers(b)) }
			c.sendOrders(want, "snapshot")
			c.sendCustomers("c", eventOf(debezium.Read, "snapshot"), snapshotTime)
			app := c.run(config, build)
			c.waitForTable("out", want)
			app.close()

			// The changes after the snapshot keep their place among the orders, and so does a later snapshot.
			order := func(row string, at int64) {
				c.send("orders", fmt.Sprint("o", len(want)), "c7", at)
				want[fmt.Sprint("o", len(want))] = row
			}
			order("snapshot", 5000)
			order("snapshot", snapshotTime+1)
			c.send("customers", "c7", eventOf(debezium.Update, "updated"), snapshotTime+2)
			order("updated", snapshotTime+3)
			c.send("customers", "c7", "null", snapshotTime+4)
			order("nobody", snapshotTime+5)
			c.send("customers", "c7", eventOf(debezium.Create, "created"), snapshotTime+6)
			c.send("customers", "c7", eventOf(debezium.Read, "read again"), snapshotTime+7)
			order("read again", snapshotTime+8)
			c.flush()
			c.run(config, build)
			c.waitForTable("out", want)
			if strings.Contains(log.String(), "WARN") {
				t.Errorf("the results are right, but the app warns:\n%s", log)
			}
		})
	}
}

func TestSnapshotRowsKeepTheirTimestampsAndHeaders(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"orders": 2, "customers": 2, "out": 1, "copy": 1})
	c.send("customers", "c0", eventOf(debezium.Read, "row"), snapshotTime)
	c.flush()
	c.run(streams.Config{}, func(b *streams.Builder) {
		customers := capturedTables["mapped and repartitioned twice"](b)
		nameOrders(b, customers)
		customers.ToStream().To(topicOf("copy"))
	})
	c.waitForTable("copy", map[string]string{"c0": "row"})
	client, err := kgo.NewClient(kgo.SeedBrokers(c.addr), kgo.ConsumeTopics("copy"))
	c.check(nil, err)
	defer client.Close()
	if r := client.PollFetches(t.Context()).Records()[0]; r.Timestamp.UnixMilli() != snapshotTime || len(r.Headers) > 0 {
		t.Errorf("the copy has the timestamp %d and the headers %v", r.Timestamp.UnixMilli(), r.Headers)
	}
}

func snapshotRow(mark string) string {
	return fmt.Sprintf(`{"op":"r","after":"row","source":{"snapshot":%q}}`, mark)
}

// Each order is older than its customer's row. Only one partition gets the first row, and only one gets the end.
func TestJoinWaitsForASnapshotThatIsBeingWritten(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		table, first, end string
		options           []streams.Option
	}{
		"end marker":    {table: "plain", first: snapshotRow("first"), end: snapshotRow("last")},
		"change":        {table: "versioned", first: snapshotRow("true"), end: eventOf(debezium.Create, "row")},
		"repartitioned": {table: "repartitioned", first: snapshotRow("true"), end: snapshotRow("last_in_data_collection")},
		"no row yet":    {table: "plain", end: snapshotRow("last")},
		"table first":   {table: "plain", end: snapshotRow("last"), options: []streams.Option{streams.WithTableFirst()}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, want, log := startShop(t), map[string]string{}, &logBook{}
			c.sendOrders(want, "row")
			if test.first != "" {
				c.send("customers", "c0", test.first, time.Now().UnixMilli())
				c.flush()
			}
			app := c.run(streams.Config{Logger: log.logger()}, func(b *streams.Builder) {
				nameOrders(b, capturedTables[test.table](b), test.options...)
			})
			c.awaitWaitOrResult(log)
			c.sendCustomers("c", snapshotRow("true"), time.Now().UnixMilli())
			c.send("customers", "c199", test.end, time.Now().UnixMilli())
			c.flush()
			c.waitForTable("out", want)
			app.close()
		})
	}
}

func TestJoinGoesOnAfterASnapshotWithoutAnEnd(t *testing.T) {
	t.Parallel()
	c, want := startShop(t), map[string]string{}
	c.sendOrders(want, "row")
	c.sendCustomers("c", snapshotRow("true"), time.Now().Add(-27*time.Second).UnixMilli())
	c.run(streams.Config{}, func(b *streams.Builder) { nameOrders(b, capturedTables["plain"](b)) })
	c.waitForTable("out", want)
}

func TestJoinWaitsForTheSnapshotOfAGlobalTable(t *testing.T) {
	t.Parallel()
	c, want, log := startShop(t), map[string]string{}, &logBook{}
	c.sendOrders(want, "row")
	c.send("customers", "c0", snapshotRow("first"), time.Now().UnixMilli())
	c.flush()
	c.run(streams.Config{Logger: log.logger()}, func(b *streams.Builder) {
		streams.JoinStreamGlobalTable(stream(b, "orders"), streams.GlobalTableFrom(b, customerEvents),
			func(_, customer string) (string, bool) { return customer, true },
			func(_, _ string, e customerEvent) string { return rowAfter(e) }).To(topicOf("out"))
	})
	c.awaitWaitOrResult(log)
	c.sendCustomers("c", snapshotRow("true"), time.Now().UnixMilli())
	c.send("customers", "c199", snapshotRow("last"), time.Now().UnixMilli())
	c.flush()
	c.waitForTable("out", want)
}

func (c *cluster) awaitWaitOrResult(log *logBook) {
	waitUntil(c.t, "a wait or a result", func() bool {
		ends, _ := c.admin.ListEndOffsets(c.t.Context(), "out")
		return strings.Contains(log.String(), "waits for the end of a snapshot") || ends["out"][0].Offset > 0
	})
}
