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
	binary   = flag.String("gregor", "../../bin/gregor", "path of the gregor binary, which must be called gregor")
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
	flags := []string{"--bucket", buckettest.Start(t, "s3").URL, "--set", "offsets.retention.minutes=" + fmt.Sprint(max(int(expiry.Minutes()), 1))}
	for _, key := range []string{"log.retention.ms", "producer.id.expiration.ms", "transactional.id.expiration.ms"} {
		flags = append(flags, "--set", fmt.Sprintf("%s=%d", key, expiry.Milliseconds()))
	}
	for _, key := range []string{"log.roll.ms", "log.retention.check.interval.ms", "log.local.retention.ms", "log.segment.delete.delay.ms",
		"remote.log.manager.task.interval.ms", "offsets.retention.check.interval.ms", "producer.id.expiration.check.interval.ms"} {
		flags = append(flags, "--set", fmt.Sprintf("%s=%d", key, expiry.Milliseconds()/5))
	}
	c.Add(flags...).Start()
	for range 2 {
		c.Add(flags...).Start("--join", c.Nodes[0].Address)
	}
	c.AwaitHealthy()
	for _, topic := range topics {
		c.Run("gregor topic create %s -p 6 -r 3 -c remote.storage.enable=true", topic)
	}
	c.Eventually("the backup runs", c.Succeeds(fmt.Sprintf("gregor backup start --retention %s", max(expiry, time.Minute))))
	c.Run("gregor connector create name=orders connector.class=DatagenConnector kafka.topic=%s max.interval=50", generated)
	return c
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
