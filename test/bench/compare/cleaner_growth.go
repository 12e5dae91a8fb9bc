package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// cleanerGrowth measures how the work of compaction grows with a table.
func (b builder) cleanerGrowth() workload {
	keys := b.scaled(1.2e6)
	return workload{name: "cleaner-growth", title: "Bytes that compaction reads for four times the keys",
		columns: []string{"times_small", "read_mb", "small_read_mb", "peak_mb"},
		what: fmt.Sprintf("The first compaction of a partition with %d distinct keys, and of one with %d, in segments of 4 MiB. "+
			"times_small compares the bytes that the broker's process reads meanwhile, also from the page cache.", keys, 4*keys),
		fresh: true, skip: isVariant, settings: []string{"log.cleaner.backoff.ms=200", "log.scrub.bytes.per.second=0"}, // a scrub reads too
		run: func(c *cluster, _ time.Duration) (figures, error) {
			small, err := c.compactTable(keys)
			if err != nil {
				return nil, err
			}
			large, err := c.compactTable(4 * keys)
			return figures{"times_small": large / small, "read_mb": large / 1e6, "small_read_mb": small / 1e6}, err
		}}
}

// compactTable returns the bytes that the node reads to compact a new table.
func (c *cluster) compactTable(keys int) (float64, error) {
	topic := c.newName("table")
	if err := c.fillTable(topic, keys); err != nil {
		return 0, err
	}
	read := func() float64 { return procNumber(fmt.Sprintf("/proc/%d/io", c.nodes[0].Process.PID()), "rchar:") }
	before := read()
	if err := c.configure(topic, "min.compaction.lag.ms", "0"); err != nil {
		return 0, err
	}
	const quietTime, quietBytes = 2 * time.Second, 50_000
	var after float64
	err := c.retry("wait for compaction", loadTimeout, func(ctx context.Context) error {
		after = read()
		time.Sleep(quietTime)
		if read()-after > quietBytes {
			return errNotReady
		}
		return c.checkFirstRecordGone(ctx, topic)
	})
	return after - before, err
}

// fillTable creates a topic that is not compacted yet. The last record of its closed segments replaces the first one, which is
// therefore gone only when compaction has seen all keys.
func (c *cluster) fillTable(topic string, keys int) error {
	const day = "86400000"
	err := c.createTopic(topic, topicSpec{1, map[string]string{"cleanup.policy": "compact", "segment.bytes": fmt.Sprint(4 << 20),
		"min.cleanable.dirty.ratio": "0", "min.compaction.lag.ms": day}})
	if err != nil {
		return err
	}
	if _, err := c.generate("franz", "-addr", c.addr(), "-topic", topic, "-count", keys, "-size", 1, "-keys", keys); err != nil {
		return err
	}
	if err := errors.Join(c.waitForProduce(topic), c.configure(topic, "segment.ms", "1000")); err != nil {
		return err
	}
	time.Sleep(2 * time.Second) // so that the next record closes the segment
	return errors.Join(c.waitForProduce(topic), c.configure(topic, "segment.ms", day))
}

func (c *cluster) configure(topic, key, value string) error {
	results, err := c.admin.AlterTopicConfigs(context.Background(), []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
	if err != nil {
		return err
	}
	return results[0].Err
}

func (c *cluster) checkFirstRecordGone(ctx context.Context, topic string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.addr()), kgo.ConsumeTopics(topic), kgo.FetchMaxPartitionBytes(1))
	if err != nil {
		return err
	}
	defer client.Close()
	fetches := client.PollRecords(ctx, 1)
	if records := fetches.Records(); len(records) == 0 || records[0].Offset == 0 {
		return errors.Join(errNotReady, fetches.Err())
	}
	return nil
}
