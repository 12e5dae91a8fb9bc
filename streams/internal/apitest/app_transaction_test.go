package streams_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
	"github.com/gregorhq/gregor/test/harness"
)

// countOnce counts records by the first letter of their value, in both an in-memory store and an on-disk store. Each
// record produces a result from both stores, so the results for a letter are 1, 2, 3 and so on. If a record is lost or
// processed twice, or if a store does not match the committed offsets, there is a gap or a duplicate.
func countOnce(b *streams.Builder) {
	letters := streams.SelectKey(stream(b, "lines"), func(_, v string) string { return v[:1] }).GroupByKey()
	text := func(n int64) string { return fmt.Sprint(n) }
	streams.MapValues(letters.Count(counts("in-memory")).ToStream(), text).To(topicOf("memory"))
	streams.MapValues(letters.Count(counts("on-disk").WithBackend(diskstore.Pebble)).ToStream(), text).To(topicOf("disk"))
}

// The test kills instances with SIGKILL and restarts brokers while the app processes records.
func TestExactlyOnceWhenInstancesAreKilled(t *testing.T) {
	t.Parallel()
	brokers := gregortest.StartCluster(t, 3, gregortest.With("offsets.topic.num.partitions", "3"), gregortest.With("transaction.state.log.num.partitions", "3"),
		gregortest.With("group.min.session.timeout.ms", "1000"),
		gregortest.With("group.initial.rebalance.delay.ms", "0"), gregortest.With("transaction.abort.timed.out.transaction.cleanup.interval.ms", "500"))
	c := connect(t, brokers.Addrs(), map[string]int32{"lines": 4, "memory": 2, "disk": 2})
	env := []string{exactlyOnceEnv + "=1", brokerEnv + "=" + brokers.Addrs()}
	var instances []*harness.Process
	var dirs []string
	for i := range 3 {
		dirs = append(dirs, stateDirEnv+"="+t.TempDir())
		instances = append(instances, startProcess(t, append(env, dirs[i])...))
	}
	defer func() {
		for _, i := range instances {
			i.Kill()
		}
	}()
	sent := 0
	next := time.Now().Add(time.Second)
	for faults := 0; faults < 6*rounds; {
		for range 20 {
			c.send("lines", fmt.Sprint(sent), string(rune('a'+sent%5)), int64(sent))
			sent++
		}
		c.flush()
		if time.Now().After(next) {
			if i := rand.IntN(3); faults%3 == 2 {
				brokers.Brokers[i].Restart()
			} else {
				instances[i].Kill()
				instances[i] = startProcess(t, append(env, dirs[i])...)
			}
			faults++
			next = time.Now().Add(rand.N(2 * time.Second))
		}
		time.Sleep(20 * time.Millisecond)
	}
	for _, topic := range []string{"memory", "disk"} {
		c.wantCounts(topic, sent/5)
	}
	for _, i := range instances {
		i.Kill()
	}
	survivor := c.run(streams.Config{StateDir: strings.TrimPrefix(dirs[0], stateDirEnv+"=")}, countOnce)
	for _, store := range []string{"in-memory", "on-disk"} {
		survivor.wantState(store, int64(sent/5))
	}
	t.Logf("%d records", sent)
}

// wantState waits until the instance owns all tasks, then checks a store's counts for keys a through e.
func (r *instance) wantState(store string, want int64) {
	r.t.Helper()
	got := map[string]int64{}
	for deadline := time.Now().Add(30 * time.Second); len(got) < 5 && time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		_ = counts(store).QueryLocal(r.app, func(k string, n int64) bool { got[k] = n; return true }) // fails until the tasks are ready
	}
	for k := range strings.SplitSeq("abcde", "") {
		if got[k] != want {
			r.t.Errorf("store %s has counts %v, want %d", store, got, want)
			return
		}
	}
}

// wantCounts reads a topic with read_committed isolation. For each of the keys a through e, the values must be 1, 2, 3
// and so on, up to last.
func (c *cluster) wantCounts(topic string, last int) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 60*time.Second)
	defer cancel()
	client, err := kgo.NewClient(kgo.AlwaysRetryEOF(), kgo.SeedBrokers(strings.Split(c.addr, ",")...), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		c.t.Fatal(err)
	}
	defer client.Close()
	got := map[string]int{}
	for read := 0; read < 5*last; {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			c.t.Fatalf("topic %s has counts %v, want %d", topic, got, last)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			got[string(r.Key)]++
			if want := fmt.Sprint(got[string(r.Key)]); string(r.Value) != want {
				c.t.Fatalf("topic %s, partition %d, offset %d: count of %s is %s, want %s", topic, r.Partition, r.Offset, r.Key, r.Value, want)
			}
			read++
		})
	}
}

// fence starts a producer with the transactional ID of an instance. This aborts the instance's transaction.
func (c *cluster) fence(stateDir string) {
	c.t.Helper()
	id, err := os.ReadFile(filepath.Join(stateDir, "app", "instance-id"))
	if err != nil {
		return // the app has not started yet
	}
	producer, err := kgo.NewClient(kgo.SeedBrokers(c.addr), kgo.TransactionalID("app-"+string(id)))
	if err != nil {
		c.t.Fatal(err)
	}
	defer producer.Close()
	if _, _, err := producer.ProducerID(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
}

// If another producer takes over the transactional ID, the instance continues from its last commit. This also works
// with the transaction protocol that predates KIP-890.
func TestFencedProducerRestartsTasks(t *testing.T) {
	t.Parallel()
	for version := int16(1); version <= 2; version++ {
		c := startCluster(t, map[string]int32{"lines": 3, "memory": 2, "disk": 2})
		level := kadm.FeatureUpdate{Feature: "transaction.version", MaxVersionLevel: version, UpgradeType: 2}
		if result, err := c.admin.UpdateFeatures(t.Context(), false, level); err != nil || result.Error() != nil {
			t.Fatal(err, result.Error())
		}
		dir, sent := t.TempDir(), 0
		r := c.run(streams.Config{StateDir: dir}, countOnce)
		for range 10 {
			for range 300 {
				c.send("lines", fmt.Sprint(sent), string(rune('a'+sent%5)), int64(sent))
				sent++
			}
			c.flush()
			time.Sleep(rand.N(150 * time.Millisecond))
			c.fence(dir)
		}
		c.wantCounts("memory", sent/5)
		c.wantCounts("disk", sent/5)
		r.wantState("in-memory", int64(sent/5))
		r.wantState("on-disk", int64(sent/5))
	}
}

// If there are too many uncommitted rows to keep in memory, they are written to disk. If the transaction is then
// aborted, the task must not use those rows.
func TestAbortDiscardsRowsOnDisk(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"lines": 1, "out": 1})
	dir, padding := t.TempDir(), strings.Repeat(" ", 500_000)
	r := c.run(streams.Config{StateDir: dir, CommitInterval: time.Minute}, func(b *streams.Builder) {
		counted := streams.Aggregate(stream(b, "lines").GroupByKey(), func() string { return "0" }, func(_, _, agg string) string {
			n, _ := strconv.Atoi(strings.TrimSpace(agg))
			return fmt.Sprint(n+1) + padding
		}, kv("on-disk").WithBackend(diskstore.Pebble))
		streams.MapValues(counted.ToStream(), strings.TrimSpace).To(topicOf("out"))
	})
	const records = 50
	for i := range records {
		c.send("lines", string(rune('a'+i%5)), "", int64(i))
	}
	c.flush()
	r.waitForProcessed(records)
	c.fence(dir)
	for i := range 5 { // the producer learns that it was fenced when it writes the results of these records
		c.send("lines", string(rune('a'+i%5)), "", records)
	}
	c.flush()
	waitUntil(t, "the tasks to restart", func() bool { return r.app.Metrics().Aborts > 0 })
	r.waitForProcessed(records + 5) // the restarted task processes all records again
	r.close()
	c.wantCounts("out", records/5+1)
}

// waitForProcessed waits until the only task has processed the given number of records and has none left.
func (r *instance) waitForProcessed(records int64) {
	r.t.Helper()
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if tasks := r.app.Metrics().Tasks; len(tasks) == 1 && tasks[0].Processed == records && tasks[0].Buffered == 0 {
			return
		}
	}
	r.t.Fatalf("timed out waiting for %d processed records: %+v", records, r.app.Metrics().Tasks)
}

// Tasks move between running instances, which commit their transactions before they give up a task.
func TestExactlyOnceWhenInstancesJoinAndLeave(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"lines": 4, "memory": 2, "disk": 2})
	var instances []*instance
	sent := 0
	for i := range 5 {
		instances = append(instances, c.run(streams.Config{StateDir: t.TempDir()}, countOnce))
		for range 10 {
			for range 50 {
				c.send("lines", fmt.Sprint(sent), string(rune('a'+sent%5)), int64(sent))
				sent++
			}
			c.flush()
			time.Sleep(30 * time.Millisecond)
		}
		if i > 1 {
			instances[i-2].close()
		}
	}
	c.wantCounts("memory", sent/5)
	c.wantCounts("disk", sent/5)
}

// The marker at the end of a transaction counts as processed, so a task that has processed all records has no lag.
func TestTransactionMarkersDoNotCountAsLag(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 1, "out": 1})
	producer, err := kgo.NewClient(kgo.SeedBrokers(c.addr), kgo.TransactionalID("writer"), kgo.DefaultProduceTopic("in"))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	r := c.run(streams.Config{}, func(b *streams.Builder) { stream(b, "in").To(topicOf("out")) })
	for end := int64(3); end <= 6; end += 3 {
		if err := producer.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := producer.ProduceSync(t.Context(), kgo.StringRecord("a"), kgo.StringRecord("b")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if err := producer.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
			t.Fatal(err)
		}
		waitUntil(t, "the offset after the marker to be committed", func() bool {
			tasks := r.app.Metrics().Tasks
			return len(tasks) == 1 && tasks[0].Inputs[0].Committed == end && tasks[0].Inputs[0].Lag == 0
		})
	}
}
