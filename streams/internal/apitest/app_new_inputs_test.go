package streams_test

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/gregorhq/gregor/streams"
)

// sendAndWait writes records with one value to a partition, which may be new.
func (c *cluster) sendAndWait(topic string, partition int32, value string, times ...int64) {
	producer := c.manualClient()
	for _, at := range times {
		sendTo(producer, topic, partition, value, at)
	}
	c.check(nil, producer.Flush(c.t.Context()))
}

func TestWindowsWaitForNewPartitions(t *testing.T) {
	t.Parallel()
	for _, before := range []int32{1, 2} {
		t.Run(fmt.Sprint("from ", before), func(t *testing.T) {
			bothProtocols(t, func(t *testing.T, config streams.Config) {
				c := startCluster(t, map[string]int32{"in": before, "out": 1})
				c.sendAndWait("in", 0, "a", 0, 60_000)
				c.run(config, func(b *streams.Builder) { countMinutes(stream(b, "in")) })
				c.waitForTable("out", map[string]string{"a0": "1"})

				c.grow("in", 4)
				c.sendAndWait("in", 3, "a", 61_000, 62_000)
				c.sendAndWait("in", 0, "a", 120_000, 180_000)
				c.waitForTable("out", map[string]string{"a0": "1", "a1": "3", "a2": "1"})
			})
		})
	}
}

func TestIdleWindowsWaitForNewPartitions(t *testing.T) {
	t.Parallel()
	for _, before := range []int32{1, 2} {
		t.Run(fmt.Sprint("from ", before), func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, map[string]int32{"in": before, "out": 1})
			c.sendAndWait("in", 0, "a", 0, 60_000)
			config := streams.Config{AtLeastOnce: true, GroupProtocol: streams.ClassicProtocol, IdleTimeout: 100 * time.Millisecond}
			r := c.run(config, func(b *streams.Builder) { countMinutes(stream(b, "in")) })
			c.waitForTable("out", map[string]string{"a0": "1"})

			r.app.Pause()
			c.grow("in", 4)
			c.sendAndWait("in", 3, "a", 61_000, 62_000)
			c.sendAndWait("in", 0, "a", 119_999)
			r.app.Resume()
			c.waitForTable("out", map[string]string{"a0": "1", "a1": "4"})
		})
	}
}

func TestTableWaitsForNewPartitionsOfItsStream(t *testing.T) {
	t.Parallel()
	c, log := startCluster(t, map[string]int32{"payments": 2, "limits": 2, "out": 1}), new(logBook)
	c.send("limits", "ann", "1000", 0)
	c.flush()
	c.sendAndWait("payments", 0, "ann 1", 1000)
	c.run(streams.Config{GroupProtocol: streams.ClassicProtocol, Logger: log.logger()}, joinLimits)
	c.waitForTable("out", map[string]string{"ann 1": "1000"})

	c.grow("payments", 4)
	c.sendAndWait("payments", 3, "ann 2", 2000)
	c.send("limits", "ann", "5000", 3000)
	c.flush()
	c.sendAndWait("payments", 0, "ann 3", 4000)
	c.waitForTable("out", map[string]string{"ann 1": "1000", "ann 2": "1000", "ann 3": "5000"})
	log.waitFor(t, "inputs have new partitions", "topics=[payments]")
}

// The new topic goes to a task that is running, and whose time is later.
func TestWindowsWaitForNewTopicsOfAPattern(t *testing.T) {
	t.Parallel()
	for _, partitions := range []int32{1, 2} {
		t.Run(fmt.Sprint(partitions, " partitions"), func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, map[string]int32{"in-1": partitions, "out": 1})
			c.sendAndWait("in-1", 0, "a", 0, 60_000)
			c.run(streams.Config{}, func(b *streams.Builder) {
				matched := streams.StreamFromPattern(b, regexp.MustCompile(`^in-`), topicOf(""))
				countMinutes(matched.Peek(func(_, v string) {
					if v == "a, slowly" {
						time.Sleep(200 * time.Millisecond)
					}
				}))
			})
			c.waitForTable("out", map[string]string{"a0": "1"})

			c.create("in-2", partitions)
			c.sendAndWait("in-2", 0, "a, slowly", 61_000, 62_000, 63_000)
			c.sendAndWait("in-1", 0, "a", 120_000, 180_000)
			c.waitForTable("out", map[string]string{"a0": "1", "a1": "4", "a2": "1"})
		})
	}
}

func TestPausedLeaderAssignsNewPartitions(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 2, "out": 1})
	config := streams.Config{GroupProtocol: streams.ClassicProtocol, MetadataMaxAge: time.Hour}
	build := func(b *streams.Builder) { countMinutes(stream(b, "in")) }
	leader := c.run(config, build)
	leader.waitUntilRunning()
	other := c.run(config, build)
	hasTasks := func(each int) func() bool {
		return func() bool { return len(leader.app.Tasks()) == each && len(other.app.Tasks()) == each }
	}
	waitUntil(t, "two tasks on each instance", hasTasks(2))
	leader.app.Pause()
	c.grow("in", 4)
	waitUntil(t, "three tasks on each instance", hasTasks(3))
}
