//go:build integration

package operations

import (
	"flag"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/test/harness"
)

var moveRate = flag.Int64("move-rate", 0, "replica.move.bytes.per.second for BenchmarkProducerDuringRepair; 0 for the default")

// BenchmarkProducerDuringRepair compares the latency of 500 writes a second in a healthy cluster of four nodes with that
// while 450 MB of a dead node are copied. The failover between the two is not measured. Run it with -benchtime 1x.
func BenchmarkProducerDuringRepair(b *testing.B) {
	c := harness.StartCluster(b, *binary, 4, promptMoves...)
	if *moveRate != 0 {
		c.Run("gregor config set --broker-defaults replica.move.bytes.per.second=%d", *moveRate)
	}
	c.Run("gregor topic create t -p 12 -r 3 -c min.insync.replicas=2")
	for range 10 {
		c.Produce("t", 600, 100_000)
		clear(c.Acked)
	}
	c.Run("sync")
	p99While := func(wait func()) float64 {
		stop := produceSteadily(c, "t", 2*time.Millisecond)
		wait()
		latencies := stop()
		return latencies[len(latencies)*99/100].Seconds() * 1000
	}
	before := p99While(func() { time.Sleep(5 * time.Second) })

	c.Nodes[3].Kill()
	awaitPartitions(c, "t", "node 3 is out of sync", func(p kadm.PartitionDetail) bool { return !slices.Contains(p.ISR, 3) })
	c.Run("gregor config set --broker-defaults replica.repair.delay.ms=0")
	c.Eventually("the repair has begun", c.Succeeds("gregor partition moves | grep '^t '"))
	began := time.Now()
	during := p99While(func() { awaitCopies(c, "t", 3, 3) })

	b.ReportMetric(0, "ns/op")
	b.ReportMetric(time.Since(began).Seconds(), "repair-s")
	b.ReportMetric(before, "p99-before-ms")
	b.ReportMetric(during, "p99-during-ms")
	b.ReportMetric(during/before, "ratio")
}
