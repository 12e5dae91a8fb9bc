package streams_test

import (
	"maps"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/streams"
)

// customersAsTable converts a stream to the table "rows". n is the argument of WithRepartition, for which 0 means none.
func customersAsTable(isRekeyed bool, n int) func(*streams.Builder) {
	return func(b *streams.Builder) {
		customers := stream(b, "customers")
		if isRekeyed {
			customers = streams.SelectKey(customers, func(k, _ string) string { return k })
		}
		customers.ToTable(kv("rows"), streams.WithRepartition(n)).ToStream().To(topicOf("out"))
	}
}

func withAndWithoutNewKeys(t *testing.T, test func(t *testing.T, isRekeyed bool)) {
	t.Parallel()
	for name, isRekeyed := range map[string]bool{"same keys": false, "new keys": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, isRekeyed)
		})
	}
}

func TestToTableOrdersRowsAcrossPartitions(t *testing.T) {
	withAndWithoutNewKeys(t, func(t *testing.T, isRekeyed bool) {
		c := startCluster(t, map[string]int32{"customers": 3, "out": 1})
		c.sendRows("customers", murmurHash, 2, 200, "old", 1)
		want := c.sendRows("customers", murmurHash, 3, 200, "new", 3)
		maps.Copy(want, c.sendRows("customers", murmurHash, 3, 50, "last", 2)) // within a partition, time does not count
		r := c.run(streams.Config{}, customersAsTable(isRekeyed, 2))
		waitUntil(t, "all records", func() bool { return totalOf(r, func(m streams.TaskMetrics) int64 { return m.Processed }) == 2*450 })
		got := map[string]string{}
		c.check(nil, kv("rows").QueryLocal(r.app, func(k, v string) bool { got[k] += v; return true }))
		if !maps.Equal(got, want) {
			t.Errorf("got %v\nwant %v", got, want)
		}
		if tasks := r.app.Tasks(); len(tasks) != 3+2 {
			t.Errorf("got the tasks %v", tasks)
		}
	})
}

// Earlier releases ignore the option, so their state is that of a program without it.
func TestToTableGainsRepartition(t *testing.T) {
	withAndWithoutNewKeys(t, func(t *testing.T, isRekeyed bool) {
		c := startCluster(t, map[string]int32{"customers": 2, "out": 1})
		want := c.sendRows("customers", murmurHash, 2, 20, "old", 1)
		r := c.run(streams.Config{}, customersAsTable(isRekeyed, 0))
		c.waitForTable("out", want)
		r.close()
		if isRekeyed { // the last version has left a record in its repartition topic
			want["left"] = "over"
			c.send("app-KSTREAM-TOTABLE-0000000002-repartition", "left", "over", 2)
			c.flush()
		}

		c.run(streams.Config{}, customersAsTable(isRekeyed, 3)).wantFailure("has 2 partitions, but the topology needs 3")
		r = c.run(streams.Config{}, customersAsTable(isRekeyed, 2))
		maps.Copy(want, c.sendRows("customers", murmurHash, 2, 10, "new", 2))
		c.waitForTable("out", want)
		r.waitUntilRunning()
		got := map[string]string{}
		c.check(nil, kv("rows").QueryLocal(r.app, func(k, v string) bool { got[k] += v; return true }))
		if !maps.Equal(got, want) {
			t.Errorf("got %v\nwant %v", got, want)
		}
	})
}

func TestRepartitionOfToTableShiftsNoName(t *testing.T) {
	withAndWithoutNewKeys(t, func(t *testing.T, isRekeyed bool) {
		sinkOf := func(n int) string {
			b := streams.NewBuilder()
			customersAsTable(isRekeyed, n)(b)
			topology, err := b.Build()
			if err != nil {
				t.Fatal(err)
			}
			before, _, _ := strings.Cut(topology.Describe(), " (topic: out)")
			return before[strings.LastIndex(before, " "):]
		}
		if with, without := sinkOf(2), sinkOf(0); with != without || !strings.Contains(with, "KSTREAM-SINK-") {
			t.Errorf("the sink is%s with the option, and%s without", with, without)
		}
	})
}

func TestRemediesForToTable(t *testing.T) {
	withAndWithoutNewKeys(t, func(t *testing.T, isRekeyed bool) {
		c := startCluster(t, map[string]int32{"customers": 3, "payments": 2, "out": 1})
		c.sendRows("customers", murmurHash, 3, 20, "c", 1)
		c.sendRows("payments", murmurHash, 2, 20, "p", 2)
		join := func(n int) func(*streams.Builder) {
			return func(b *streams.Builder) {
				customers := stream(b, "customers")
				if isRekeyed {
					customers = streams.SelectKey(customers, func(k, _ string) string { return k })
				}
				rows := customers.ToTable(kv("rows"), streams.WithRepartition(n))
				streams.JoinStreamTable(stream(b, "payments"), rows, func(_, p, c string) string { return p + c }).To(topicOf("out"))
			}
		}
		if !isRekeyed {
			c.run(streams.Config{}, join(0)).wantFailure("pass the option WithRepartition(2) to the ToTable of customers")
		}
		c.run(streams.Config{}, join(4)).wantFailure("change the table behind", "to WithRepartition(2)")
		c.run(streams.Config{}, join(2))
		c.waitForTable("out", paid(20, "pc"))
	})
}
