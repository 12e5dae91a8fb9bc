//go:build integration

package soak

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"github.com/gregorhq/gregor/internal/app/buckets/buckettest"
	"github.com/gregorhq/gregor/test/harness"
)

var (
	binary   = flag.String("gregor", "../../../bin/gregor", "path of the gregor binary, which must be called gregor")
	duration = flag.Duration("duration", time.Hour, "how long the load runs")
	growth   = flag.Float64("growth", 15, "by how many percent a resource may grow from the second quarter to the last")
)

const samplesPerQuarter = 30

func TestResourcesLevelOff(t *testing.T) {
	c := startCluster(t)
	admin := kadm.NewClient(c.Client())
	defer admin.Close()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	loads, ctx := errgroup.WithContext(ctx)
	startLoads(ctx, c, loads)

	var quarters [4]samples
	for i := range quarters {
		before := countRecords(c, admin)
		quarters[i] = sampleQuarter(ctx, c)
		if ctx.Err() != nil {
			t.Fatal(loads.Wait())
		}
		for topic, count := range countRecords(c, admin) {
			if count == before[topic] {
				t.Errorf("topic %s got no records in quarter %d", topic, i+1)
			}
		}
		c.Run("gregor backup now --timeout 80s")
	}
	stop()
	c.Check(loads.Wait())
	c.AwaitHealthy()
	judge(t, quarters)
}

func startCluster(t *testing.T) *harness.Cluster {
	c := harness.NewCluster(t, *binary)
	c.Env = slices.Clone(buckettest.Environment)
	expiry := max(*duration/10, 10*time.Second)
	flags := append(nodeSettings(expiry), "--bucket", buckettest.Start(t, "s3").URL)
	// The connectors' process has no HTTP port. It reports its heap through its node's log.
	c.Env = append(c.Env, "GODEBUG=gctrace=1")
	flags = append(flags, "--log-level", "debug", "--set", "log.requests.client.id=none")
	c.Add(flags...).Start()
	for range 2 {
		c.Add(flags...).Start("--join", c.Nodes[0].Address)
	}
	c.Env = buckettest.Environment // commands need no trace
	c.AwaitHealthy()
	for _, topic := range topics {
		c.Run("gregor topic create %s -p 6 -r 3 -c remote.storage.enable=true", topic)
	}
	c.Eventually("the backup runs", c.Succeeds(fmt.Sprintf("gregor backup start --retention %s", max(expiry, time.Minute))))
	c.Run("gregor connector create name=orders connector.class=DatagenConnector kafka.topic=%s max.interval=50 "+
		"--connect http://%s/connect", generated, c.Nodes[0].HTTP)
	return c
}

// expiries are the configs that say how long a node keeps something, and intervals those that say how often it looks.
var (
	expiries  = []string{"log.retention.ms", "log.cleaner.delete.retention.ms", "producer.id.expiration.ms", "transactional.id.expiration.ms"}
	intervals = []string{
		"log.roll.ms", "log.retention.check.interval.ms", "log.local.retention.ms", "log.segment.delete.delay.ms",
		"remote.log.manager.task.interval.ms", "offsets.retention.check.interval.ms", "producer.id.expiration.check.interval.ms",
		"transaction.remove.expired.transaction.cleanup.interval.ms",
	}
)

// nodeSettings returns flags with which all that a node keeps on purpose reaches its limit early in the run.
func nodeSettings(expiry time.Duration) (flags []string) {
	set := func(key string, value int64) { flags = append(flags, "--set", fmt.Sprintf("%s=%d", key, value)) }
	for _, key := range expiries {
		set(key, expiry.Milliseconds())
	}
	for _, key := range intervals {
		set(key, expiry.Milliseconds()/5)
	}
	set("offsets.retention.minutes", max(int64(expiry.Minutes()), 1))
	set("bucket.cache.bytes", 2<<20)
	return flags
}

func countRecords(c *harness.Cluster, admin *kadm.Client) map[string]int64 {
	var ends kadm.ListedOffsets
	harness.Retry(c.T, func() (err error) {
		if ends, err = admin.ListEndOffsets(c.Context(), topics...); err != nil {
			return err
		}
		return ends.Error()
	})
	counts := map[string]int64{}
	ends.Each(func(end kadm.ListedOffset) { counts[end.Topic] += end.Offset })
	return counts
}
