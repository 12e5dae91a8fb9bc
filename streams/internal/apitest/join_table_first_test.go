package streams_test

import (
	"cmp"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/test/harness"
)

// snapshotTime is a day after the orders of these tests.
const snapshotTime = 86_400_000

// customerTables are the ways to read the topic "customers".
var customerTables = map[string]func(*streams.Builder) *streams.Table[string, string]{
	"plain": func(b *streams.Builder) *streams.Table[string, string] { return table(b, "customers") },
	"versioned": func(b *streams.Builder) *streams.Table[string, string] {
		return table(b, "customers", kv("rows").WithHistory(48*time.Hour))
	},
	"repartitioned": func(b *streams.Builder) *streams.Table[string, string] {
		return table(b, "customers", streams.WithRepartition(2))
	},
}

// nameOrders writes the customer's row for each order. An order's value is its customer.
func nameOrders(b *streams.Builder, customers *streams.Table[string, string], opts ...streams.Option) {
	swapped := streams.Map(stream(b, "orders"), func(order, customer string) (string, string) { return customer, order })
	named := streams.LeftJoinStreamTable(swapped.WithSerdes(plain, plain), customers, func(_, order string, row *string) string {
		if row == nil {
			return order + " nobody"
		}
		return order + " " + *row
	}, opts...)
	streams.Map(named, func(_, v string) (string, string) {
		order, row, _ := strings.Cut(v, " ")
		return order, row
	}).To(topicOf("out"))
}

// sendOrders sends an order for each of 200 customers, and notes the row that they should get.
func (c *cluster) sendOrders(want map[string]string, row string) {
	for i := range 200 {
		order := len(want)
		c.send("orders", fmt.Sprint("o", order), fmt.Sprint("c", i), int64(1000+order))
		want[fmt.Sprint("o", order)] = row
	}
	c.flush()
}

func (c *cluster) sendCustomers(prefix, row string, at int64) {
	for i := range 200 {
		c.send("customers", fmt.Sprint(prefix, i), row, at)
	}
	c.flush()
}

func startShop(t *testing.T) *cluster {
	return startCluster(t, map[string]int32{"orders": 2, "customers": 2, "out": 1})
}

func TestTableFirstFindsTheRowsOfASnapshot(t *testing.T) {
	t.Parallel()
	for name, customers := range customerTables {
		t.Run(name, func(t *testing.T) {
			bothGuarantees(t, func(t *testing.T, config streams.Config) {
				c, want := startShop(t), map[string]string{}
				build := func(b *streams.Builder) { nameOrders(b, customers(b), streams.WithTableFirst()) }
				c.sendOrders(want, "second")
				c.sendCustomers("c", "first", snapshotTime)
				c.sendCustomers("c", "second", snapshotTime+1)
				c.keepBusy("noise", "customers")
				app := c.run(config, build)
				c.waitForTable("out", want)

				c.sendCustomers("c", "live", snapshotTime+2)
				c.sendOrders(want, "live")
				c.waitForTable("out", want)

				app.close()
				c.sendOrders(want, "restarted")
				c.sendCustomers("c", "restarted", snapshotTime+3)
				c.run(config, build)
				c.waitForTable("out", want)

				second := c.run(config, build)
				harness.Eventually(t, "tasks have moved", func() bool { return len(second.app.Tasks()) > 0 })
				c.sendCustomers("c", "moved", snapshotTime+4)
				c.sendOrders(want, "moved")
				c.waitForTable("out", want)
			})
		})
	}
}

// The windows are behind a repartition topic, so they would close if the joining tasks published the table's time.
func TestTableFirstLeavesTheTimeToTheStream(t *testing.T) {
	t.Parallel()
	c, want := startShop(t), map[string]string{}
	c.sendCustomers("c", "a", snapshotTime)
	build := func(b *streams.Builder) {
		row := func(_, _, row string) string { return row }
		countMinutes(streams.JoinStreamTable(stream(b, "orders"), table(b, "customers"), row, streams.WithTableFirst()))
	}
	app := c.run(streams.Config{}, build)
	harness.Eventually(t, "the table is loaded", func() bool {
		var rows int64
		for _, task := range app.app.Metrics().Tasks {
			rows += task.Processed
		}
		return rows == 200
	})
	app.close()
	for second := range 901 {
		c.send("orders", fmt.Sprint("c", second%200), "order", int64(second)*1000)
	}
	c.flush()
	for minute := range 15 {
		want[fmt.Sprint("a", minute)] = "60"
	}
	app = c.run(streams.Config{}, build)
	c.waitForTable("out", want)
	for _, task := range app.app.Metrics().Tasks {
		if task.StreamTime.UnixMilli() >= snapshotTime {
			t.Errorf("task %v has the time of its table", task.ID)
		}
	}
}

func TestWaitForATableIsShown(t *testing.T) {
	t.Parallel()
	c, want, log := startShop(t), map[string]string{}, &logBook{}
	c.sendOrders(want, "row")
	for range 10 {
		c.sendCustomers("c", "row", snapshotTime)
	}
	var isFast atomic.Bool
	app := c.run(streams.Config{Logger: log.logger()}, func(b *streams.Builder) {
		slow := stream(b, "customers").Peek(func(_, _ string) {
			if !isFast.Load() {
				time.Sleep(ms(30))
			}
		})
		nameOrders(b, slow.ToTable(kv("rows")), streams.WithTableFirst())
	})
	longestWait := func() (longest time.Duration) {
		for _, task := range app.app.Metrics().Tasks {
			longest = max(longest, task.TableWait)
		}
		return longest
	}
	log.waitFor(t, "a join waits until its table is loaded", "topic=customers")
	if longestWait() == 0 {
		t.Error("the metrics have no wait")
	}
	isFast.Store(true)
	c.waitForTable("out", want)
	if wait := longestWait(); wait > 0 {
		t.Errorf("the metrics still have a wait of %v", wait)
	}
}

func TestTableFirstIsRefusedWhereItCannotWork(t *testing.T) {
	option := streams.WithTableFirst()
	for want, build := range map[string]func(*streams.Builder){
		"give that join the option too": func(b *streams.Builder) {
			rows := table(b, "rows")
			streams.JoinStreamTable(stream(b, "a"), rows, first, option)
			streams.JoinStreamTable(stream(b, "b"), rows, first)
		},
		"its records also look up rows": func(b *streams.Builder) {
			streams.JoinStreamTable(stream(b, "a"), stream(b, "a").ToTable(kv("rows")), first, option)
		},
		"its task also writes the records": func(b *streams.Builder) {
			streams.JoinStreamTable(stream(b, "a"), streams.SelectKey(stream(b, "a"), value).ToTable(kv("rows")), first, option)
		},
		"remove one of them": func(b *streams.Builder) {
			rows := table(b, "rows", kv("rows").WithHistory(time.Hour))
			streams.JoinStreamTable(stream(b, "a"), rows, first, option, streams.WithJoinGrace(time.Second))
		},
	} {
		b := streams.NewBuilder()
		build(b)
		if _, err := b.Build(); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "_test.go") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestJoinWarnsOnlyIfItsRowsAreStampedLater(t *testing.T) {
	t.Parallel()
	plainTable := customerTables["plain"]
	snapshot := func(c *cluster) { c.sendCustomers("c", "row", snapshotTime) }
	for name, test := range map[string]struct {
		customers     func(*streams.Builder) *streams.Table[string, string]
		before, after func(*cluster) // the orders are processed
		row           string
		warns         bool
	}{
		"a snapshot":      {customers: plainTable, before: snapshot, warns: true},
		"a versioned one": {customers: customerTables["versioned"], before: snapshot, warns: true},
		"a repartitioned": {customers: customerTables["repartitioned"], before: snapshot, warns: true},
		"other keys":      {customers: plainTable, before: func(c *cluster) { c.sendCustomers("x", "row", snapshotTime) }},
		"tombstones":      {customers: plainTable, before: func(c *cluster) { c.sendCustomers("c", "null", snapshotTime) }},
		"later updates":   {customers: plainTable, before: func(c *cluster) { c.sendCustomers("c", "row", 1) }, after: snapshot, row: "row"},
		"delayed rows": {customers: plainTable, before: func(*cluster) {}, after: func(c *cluster) {
			c.sendCustomers("c", "row", 1)
			snapshot(c)
		}},
		"a filter": {before: snapshot, customers: func(b *streams.Builder) *streams.Table[string, string] {
			return table(b, "customers").Filter(func(_, row string) bool { return row == "other" })
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, want, log := startShop(t), map[string]string{}, &logBook{}
			test.before(c)
			c.sendOrders(want, cmp.Or(test.row, "nobody"))
			app := c.run(streams.Config{Logger: log.logger()}, func(b *streams.Builder) { nameOrders(b, test.customers(b)) })
			c.waitForTable("out", want)
			if test.after != nil {
				test.after(c)
			}
			c.waitUntilCommitted(app)
			if warns := strings.Contains(log.String(), "give the join WithTableFirst"); warns != test.warns {
				t.Errorf("warns: %v\n%s", warns, log)
			}
		})
	}
}

// Old records that arrive after the snapshot find it in a versioned table, but not as of their time.
func TestJoinWarnsOfRowsThatItHasAlready(t *testing.T) {
	t.Parallel()
	c, want, log := startShop(t), map[string]string{}, &logBook{}
	c.sendCustomers("c", "row", snapshotTime)
	app := c.run(streams.Config{Logger: log.logger()}, func(b *streams.Builder) { nameOrders(b, customerTables["versioned"](b)) })
	c.waitUntilCommitted(app)
	c.sendOrders(want, "nobody")
	c.waitForTable("out", want)
	log.waitFor(t, "give the join WithTableFirst")
}
