package keycheck_test

import (
	"flag"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// largeBatches write a batch of n records, and return work that depends on each of them.
var largeBatches = []struct {
	name  string
	write func(c *nodetest.Cluster, n int) func()
}{
	{"plain", func(c *nodetest.Cluster, n int) func() {
		expect(c, plain(manyKeys(n)...), "offset 0.")
		return updateAll(c, n)
	}},
	{"tombstones", func(c *nodetest.Cluster, n int) func() {
		expect(c, batch(record.DefaultBatchOptions(), nil, manyKeys(n)...), "offset 0.")
		return updateAll(c, n)
	}},
	{"committed", func(c *nodetest.Cluster, n int) func() {
		transaction(c, "x", manyKeys(n)...).Commit()
		return updateAll(c, n)
	}},
	{"aborted", func(c *nodetest.Cluster, n int) func() {
		transaction(c, "x", slices.Repeat([]string{"a"}, n)...).Init()
		return func() {
			expect(c, plain("a ?none"), fmt.Sprintf("offset %d.", n+1))
			expectHistory(c, 1, n+1)
		}
	}},
	{"behind an open transaction", func(c *nodetest.Cluster, n int) func() {
		transaction(c, "x", "c")
		transaction(c, "y", slices.Repeat([]string{"a"}, n)...).Commit()
		return func() { expectHistory(c, n, n) }
	}},
}

func manyKeys(n int) (all []string) {
	for i := 0; len(all) < n; i++ {
		if key := fmt.Append(nil, i); kafka.PartitionOf(key, 3) == partition {
			all = append(all, string(key))
		}
	}
	return all
}

func updateAll(c *nodetest.Cluster, n int) func() {
	records := manyKeys(n)
	for i := range records {
		records[i] += fmt.Sprint(" ?", i)
	}
	b := plain(records...)
	return func() {
		if result := c.Append(partition, b); result.ErrorCode != 0 {
			c.T.Error(*result.ErrorMessage)
		}
	}
}

func transaction(c *nodetest.Cluster, id string, records ...string) *nodetest.TransactionalProducer {
	p := &nodetest.TransactionalProducer{Cluster: c, ID: id}
	p.Init()
	p.Send(partition, batch(p.Options(), []byte("value"), records...))
	return p
}

func expectHistory(c *nodetest.Cluster, length, version int) {
	if values, got := c.Load("a"); len(values) != length || got != int64(version) {
		c.T.Errorf("got %d values and version %d, want %d and %d", len(values), got, length, version)
	}
}

var batchRecords = flag.Int("records", 4000, "the records in a large batch")

// Each read of a batch allocates its size.
func TestBatchIsNotReadOncePerRecord(t *testing.T) {
	for _, large := range largeBatches {
		t.Run(large.name, func(t *testing.T) {
			c := nodetest.NewCluster(t, 1)
			c.CreateTopic(c.Create(), "t", 1, "key.index.enable=true", "max.message.bytes=20000000")
			work := large.write(c, *batchRecords)
			c.World.Run(time.Second)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			work()
			runtime.ReadMemStats(&after)
			if each := int(after.TotalAlloc-before.TotalAlloc) / *batchRecords; each > 25<<10 {
				t.Errorf("%d bytes for each record", each)
			}
		})
	}
}
