package streams_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/streams"
)

func fastMetadata() streams.Config { return streams.Config{MetadataMaxAge: 100 * time.Millisecond} }

func (c *cluster) create(topic string, partitions int32) {
	c.t.Helper()
	if r, err := c.admin.CreateTopic(c.t.Context(), partitions, 1, nil, topic); err != nil || r.Err != nil {
		c.t.Fatal(err, r.Err)
	}
}

// A running app starts to read new topics that match its pattern. It keeps running when one of them is deleted.
func TestPatternReadsNewTopics(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"lines": 1, "counts": 1})
	r := c.run(fastMetadata(), func(b *streams.Builder) {
		matched := streams.StreamFromPattern(b, regexp.MustCompile(`^in-`), topicOf(""))
		counted := matched.GroupByKey().Count(counts("words"))
		streams.MapValues(counted.ToStream(), func(n int64) string { return fmt.Sprint(n) }).To(topicOf("counts"))
	})
	time.Sleep(300 * time.Millisecond) // no topic matches yet
	if tasks := r.app.Tasks(); len(tasks) > 0 {
		t.Errorf("got tasks %v before any topic matches", tasks)
	}
	c.create("in-1", 2)
	for i := range 100 {
		c.send("in-1", fmt.Sprint("k", i%4), "v", int64(i))
	}
	c.flush()
	c.waitForTable("counts", map[string]string{"k0": "25", "k1": "25", "k2": "25", "k3": "25"})

	c.create("in-2", 2) // this topic's partitions are added to tasks that are already running
	for i := range 40 {
		c.send("in-2", fmt.Sprint("k", i%4), "v", int64(100+i))
	}
	c.flush()
	c.waitForTable("counts", map[string]string{"k0": "35", "k1": "35", "k2": "35", "k3": "35"})

	if _, err := c.admin.DeleteTopic(t.Context(), "in-1"); err != nil {
		t.Fatal(err)
	}
	waitUntil(t, "tasks that read only in-2", func() bool {
		tasks := r.app.Metrics().Tasks
		for _, task := range tasks {
			for _, in := range task.Inputs {
				if in.Topic != "in-2" {
					return false
				}
			}
		}
		return len(tasks) > 0
	})
	for i := range 40 {
		c.send("in-2", fmt.Sprint("k", i%4), "v", int64(200+i))
	}
	c.flush()
	c.waitForTable("counts", map[string]string{"k0": "45", "k1": "45", "k2": "45", "k3": "45"})
}

// A stateless app reads partitions that are added to a topic.
func TestNewPartitionsAreRead(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 1, "out": 1})
	c.run(fastMetadata(), func(b *streams.Builder) { stream(b, "in").To(topicOf("out")) })
	c.send("in", "k", "v", 1)
	c.flush()
	c.waitForTable("out", map[string]string{"k": "v"})
	if _, err := c.admin.UpdatePartitions(t.Context(), 4, "in"); err != nil {
		t.Fatal(err)
	}
	want := map[string]string{"k": "v"}
	deadline := time.Now().Add(20 * time.Second)
	for spread := map[int32]bool{}; len(spread) < 4; { // until the client has refreshed its metadata
		if time.Now().After(deadline) {
			t.Fatal("the client has not discovered all partitions")
		}
		key := fmt.Sprint("k", len(want))
		want[key] = "w"
		spread[c.sendNow("in", key, "w")] = true
	}
	c.waitForTable("out", want)
}

// If partitions are added to a topic, new records for a key may go to a different task than the one that holds the
// key's state. A stateful app must therefore stop.
func TestNewPartitionsStopStatefulApp(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 1, "counts": 1})
	r := c.run(fastMetadata(), func(b *streams.Builder) {
		counted := stream(b, "in").GroupByKey().Count(counts("words"))
		streams.MapValues(counted.ToStream(), func(n int64) string { return fmt.Sprint(n) }).To(topicOf("counts"))
	})
	c.send("in", "k", "v", 1)
	c.flush()
	c.waitForTable("counts", map[string]string{"k": "1"})
	if _, err := c.admin.UpdatePartitions(t.Context(), 2, "in"); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-r.done:
		// Either the app or the group's coordinator notices first.
		if err == nil || !strings.Contains(err.Error(), "app-words-changelog has 1 partitions, but the topology needs 2") &&
			!strings.Contains(err.Error(), "app-words-changelog has different number of partitions: expected 2, found 1") {
			t.Error(err)
		}
		r.done <- nil
	case <-time.After(20 * time.Second):
		t.Error("the app did not stop")
	}
}

// Fetching pauses for an input when too many of its records are buffered. Fetching must resume when the partition is
// reassigned, even to the same instance.
func TestPausedInputResumesAfterRebalance(t *testing.T) {
	t.Parallel()
	const each = 8000
	c := startCluster(t, map[string]int32{"L": 2, "R": 2, "out": 1})
	build := func(b *streams.Builder) { stream(b, "L").Merge(stream(b, "R")).To(topicOf("out")) }
	config := streams.Config{AtLeastOnce: true, MaxTaskIdle: time.Hour}
	for i := range 2 * each {
		c.send("L", fmt.Sprint(i%64), "v", 1)
	}
	c.flush()
	until := func(what string, so func() bool) {
		t.Helper()
		for deadline := time.Now().Add(20 * time.Second); !so(); time.Sleep(20 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal(what)
			}
		}
	}
	first := c.run(config, build)
	waiting := func() (least int) {
		tasks := first.app.Metrics().Tasks
		if len(tasks) < 2 {
			return 0
		}
		return min(tasks[0].Buffered, tasks[1].Buffered)
	}
	until("records did not accumulate", func() bool { return waiting() > 5000 })
	second := c.run(config, build)
	until("the second instance got no task", func() bool { return len(second.app.Tasks()) == 1 && len(first.app.Tasks()) == 1 })
	second.close()
	until("the first instance did not get its task back", func() bool { return len(first.app.Tasks()) == 2 })
	for i := range 64 {
		c.send("R", fmt.Sprint(i), "v", 2)
	}
	c.flush()
	until("some records were not processed", func() bool {
		ends, err := c.admin.ListEndOffsets(t.Context(), "out")
		end, _ := ends.Lookup("out", 0)
		return err == nil && end.Offset == 2*each
	})
}

// The topics of a foreign-key join can have different numbers of partitions, because the join repartitions its
// subscriptions and responses.
func TestForeignKeyJoinOfTopicsWithDifferentPartitionCounts(t *testing.T) {
	t.Parallel()
	for _, partitions := range []map[string]int32{{"L": 2, "R": 5, "out": 1}, {"L": 5, "R": 2, "out": 1}} {
		c := startCluster(t, partitions)
		c.run(streams.Config{}, func(b *streams.Builder) {
			foreign := func(_, v string) (string, bool) { return v, true }
			streams.JoinTablesOnForeignKey(table(b, "L"), table(b, "R"), foreign, func(_, _, r string) string { return r }).ToStream().To(topicOf("out"))
		})
		want := map[string]string{}
		for i := range 20 {
			c.send("L", fmt.Sprint("l", i), fmt.Sprint("r", i), 1)
			c.send("R", fmt.Sprint("r", i), fmt.Sprint(i), 1)
			want[fmt.Sprint("l", i)] = fmt.Sprint(i)
		}
		c.flush()
		c.waitForTable("out", want)
	}
}

// When the last input of a task is deleted, the task still emits the results that its caches hold.
func TestDeletedTopicLosesNoCachedResults(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in-1": 1, "counts": 1})
	config := fastMetadata()
	config.CommitInterval, config.CacheMaxBytes = 10*time.Minute, 1<<20
	r := c.run(config, func(b *streams.Builder) {
		counted := streams.StreamFromPattern(b, regexp.MustCompile(`^in-`), topicOf("")).GroupByKey().Count(counts("words").WithCaching())
		streams.MapValues(counted.ToStream(), func(n int64) string { return fmt.Sprint(n) }).To(topicOf("counts"))
	})
	c.send("in-1", "k", "v", 1)
	c.flush()
	for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		if tasks := r.app.Metrics().Tasks; len(tasks) == 1 && tasks[0].Processed == 1 {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("the record was not processed")
		}
	}
	if _, err := c.admin.DeleteTopic(t.Context(), "in-1"); err != nil {
		t.Fatal(err)
	}
	c.waitForTable("counts", map[string]string{"k": "1"})
}
