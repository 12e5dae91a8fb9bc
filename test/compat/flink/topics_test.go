//go:build integration

package flink

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

const (
	partitions = 3
	keys       = 8
	// Times are whole minutes, so that many fall on the bounds of windows and joins.
	minutes = 3 * 24 * 60
	// disorder is less than the watermark's delay, so no record is late.
	disorder = 8
	// The last records only move time on, in each partition of each step. Their keys begin with endPrefix.
	endPrefix = "end-"
	endKeys   = 10 * partitions
)

// starts are a day and a half before Berlin's clocks change.
var starts = []time.Time{time.Date(2024, 3, 29, 13, 0, 0, 0, time.UTC), time.Date(2024, 10, 25, 13, 0, 0, 0, time.UTC)}

// fillTopics writes the streams events and others, and the table rates. Odd seeds have the autumn's change, and even ones the spring's.
func fillTopics(c *harness.Cluster, random *rand.Rand) {
	c.Run("gregor topic create events -p %d && gregor topic create others -p %[1]d", partitions)
	c.Run("gregor topic create rates -p %d --config cleanup.policy=compact --config min.compaction.lag.ms=3600000", partitions)
	var all []*kgo.Record
	add := func(topic, key string, partition, minute int) {
		at, amount := starts[*seed%2].Add(time.Duration(minute)*time.Minute), "null"
		if random.IntN(10) > 0 {
			amount = fmt.Sprint(random.IntN(20) - 5)
		}
		all = append(all, &kgo.Record{Topic: topic, Partition: int32(partition % partitions), Key: []byte(key),
			Value: fmt.Appendf(nil, `{"id":%d,"k":%q,"amount":%s,"at_ms":%d}`, len(all), key, amount, at.UnixMilli())})
	}
	for minute := range minutes {
		for _, topic := range []string{"events", "others"} {
			if random.IntN(2) == 0 {
				add(topic, fmt.Sprint("k", random.IntN(keys)), random.IntN(partitions), minute-random.IntN(disorder))
			}
		}
		if key := random.IntN(keys - 1); random.IntN(15) == 0 { // one key never has a rate
			add("rates", fmt.Sprint("k", key), key, minute)
		}
	}
	// The second round closes the windows of the first, whose results show that a query has come to the end.
	for _, minute := range []int{2 * minutes, 3 * minutes} {
		for i := range endKeys {
			for _, topic := range []string{"events", "others", "rates"} {
				add(topic, fmt.Sprint(endPrefix, i), i, minute)
			}
		}
	}
	client := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer client.Close()
	c.Check(client.ProduceSync(c.Context(), all...).FirstErr())
}
