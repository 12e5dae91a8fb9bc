package streams_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/streams"
)

var eagerCleaner = []gregortest.Option{gregortest.With("log.cleaner.backoff.ms", "10"), gregortest.With("log.retention.check.interval.ms", "10")}

// createWithEmptyTail creates a compacted topic whose partitions have a row, and then an offset without a record.
func (c *cluster) createWithEmptyTail(topic string, partitions int32) {
	ctx := c.t.Context()
	c.check(c.admin.CreateTopic(ctx, partitions, 1, map[string]*string{"segment.ms": new("1"), "min.cleanable.dirty.ratio": new("0")}, topic))
	client := c.manualClient()
	for n := range partitions {
		c.check(nil, client.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: n, Key: fmt.Append(nil, "row", n), Value: make([]byte, 8)}).FirstErr())
		c.check(nil, client.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: n, Value: make([]byte, 8)}).FirstErr())
	}
	brokers := admin.New(c.client, time.Minute)
	sizes := func() []int64 {
		topics, err := brokers.Topics(ctx, topic)
		c.check(nil, err)
		bySize, err := brokers.Sizes(ctx, topics[0])
		c.check(nil, err)
		var all []int64
		for n := range partitions {
			all = append(all, bySize[n])
		}
		return all
	}
	full := sizes()
	c.check(c.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}}, topic))
	for n := range partitions {
		waitUntil(c.t, "compaction to delete the record without a key", func() bool { return sizes()[n] < full[n] })
	}
}

func TestWarmUpFindsTheEndOfAChangelogWithAnEmptyTail(t *testing.T) {
	bothGuarantees(t, func(t *testing.T, config streams.Config) {
		c := startCluster(t, map[string]int32{"in": 2, "out": 1}, eagerCleaner...)
		c.createWithEmptyTail("app-n-changelog", 2)
		config.StateDir = t.TempDir()
		c.run(config, countOnDisk).waitUntilRunning()
		config.StateDir = t.TempDir()
		heir := c.run(config, countOnDisk)
		waitUntil(t, "the handover", func() bool { return len(heir.app.Tasks()) == 1 })
		if n := heir.app.Metrics().AbandonedWarmups; n != 0 {
			t.Errorf("%d warm-ups were abandoned", n)
		}
	})
}

func TestAppStartsIfOneGlobalTableIsBusyAndOneHasAnEmptyTail(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 1, "out": 1, "busy": 1}, eagerCleaner...)
	c.createWithEmptyTail("quiet", 1)
	c.keepBusy("v", "busy")
	c.run(streams.Config{}, func(b *streams.Builder) {
		streams.GlobalTableFrom(b, topicOf("quiet"))
		streams.GlobalTableFrom(b, topicOf("busy"))
		stream(b, "in").To(topicOf("out"))
	}).waitUntilRunning()
}
