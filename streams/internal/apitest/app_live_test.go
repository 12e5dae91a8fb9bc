package streams_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

// keepBusy writes a value to some topics until the test ends.
func (c *cluster) keepBusy(value string, topics ...string) {
	var writing sync.WaitGroup
	writing.Go(func() {
		for i := 0; c.t.Context().Err() == nil; i++ {
			c.client.ProduceSync(context.Background(), &kgo.Record{Topic: topics[i%len(topics)], Key: fmt.Append(nil, i%7), Value: []byte(value)})
			time.Sleep(ms(5))
		}
	})
	c.t.Cleanup(writing.Wait)
}

func (c *cluster) recordsIn(topic string) (n int64) {
	ends, err := c.admin.ListEndOffsets(c.t.Context(), topic)
	c.check(nil, err)
	ends.Each(func(o kadm.ListedOffset) { n += o.Offset })
	return n
}

func (l *deployLog) has(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.text.String(), text)
}

func TestIdleTimeoutFiresWhileTheInputIsBusy(t *testing.T) {
	bothGuarantees(t, func(t *testing.T, config streams.Config) {
		c := startCluster(t, map[string]int32{"in": 3, "out": 1})
		c.keepBusy("noise", "in")
		config.IdleTimeout, config.CommitInterval = ms(600), ms(500)
		c.run(config, func(b *streams.Builder) {
			countMinutes(stream(b, "in").Filter(func(_, v string) bool { return v != "noise" }))
		})
		c.send("in", "", "alert", 59_900)
		c.waitForTable("out", map[string]string{"a0": "1"})
	})
}

func TestCachesInTheSameTasksDelayNothing(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"payments": 3, "limits": 3, "out": 1})
	r := c.run(streams.Config{AtLeastOnce: true, CommitInterval: time.Hour}, func(b *streams.Builder) {
		joinLimits(b)
		stream(b, "payments").GroupByKey().Count(counts("before").WithCaching())
		grouped := stream(b, "payments").Repartition().GroupByKey()
		grouped.Count(counts("behind").WithCaching())
		windows := grouped.WindowedBy(streams.Tumbling(ms(10)).WithGrace(0)).EmitOnWindowClose()
		counted := streams.CountByWindow(windows, streams.NewWindowStore("windows", plain, serde.Int64))
		streams.Map(counted.ToStream(), func(w streams.Windowed[string], n int64) (string, string) {
			return fmt.Sprint(w.End.UnixMilli()), fmt.Sprint(n)
		}).To(topicOf("out"))
	})
	c.waitUntilCommitted(r)
	want := map[string]string{}
	for i := range 4 {
		c.send("limits", "ann", fmt.Sprint(i), int64(10*i+5))
		c.flush()
		c.send("payments", "k", fmt.Sprint("ann ", i), int64(10*i+6))
		want[fmt.Sprint("ann ", i)] = fmt.Sprint(i)
		c.waitForTable("out", want)
		want[fmt.Sprint(10*i+10)] = "1"
	}
	commits, err := c.admin.FetchOffsets(t.Context(), "app")
	c.check(nil, err)
	for _, commit := range commits["payments"] {
		if commit.At > 0 {
			t.Errorf("offset %d is committed past a cache", commit.At)
		}
	}
	r.close()
	if before, behind := c.recordsIn("app-before-changelog"), c.recordsIn("app-behind-changelog"); before != 1 || behind != 1 {
		t.Errorf("the caches were flushed %d and %d times, want once at the stop", before, behind)
	}
}

func TestWaitForASlowTaskIsShownAndCanEnd(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"payments": 2, "limits": 2, "out": 1})
	producer := c.manualClient()
	for range 4000 {
		sendTo(producer, "payments", 1, "slow", 1)
	}
	c.send("limits", "ann", "5", 10)
	sendTo(producer, "payments", 0, "ann", 20)
	c.flush()
	c.check(nil, producer.Flush(t.Context()))
	build := func(b *streams.Builder) {
		stream(b, "payments").ForEach(func(_, _ string) { time.Sleep(ms(30)) })
		joinLimits(b)
	}
	r := c.run(streams.Config{}, build)
	waitUntil(t, "a wait for task 0_1", func() bool {
		return slices.ContainsFunc(r.app.Metrics().Tasks, func(m streams.TaskMetrics) bool {
			return m.UpstreamWait > ms(500) && m.AwaitedTask.String() == "0_1"
		})
	})
	if r.close(); c.recordsIn("out") > 0 {
		t.Fatal("the payment has not waited")
	}
	var log deployLog
	r = c.run(streams.Config{MaxUpstreamWait: ms(300), Logger: log.logger(t)}, build)
	c.waitForTable("out", map[string]string{"ann": "5"})
	waitUntil(t, "a count and a warning", func() bool {
		return totalOf(r, func(m streams.TaskMetrics) int64 { return m.Unordered }) > 0 && log.has("Config.MaxUpstreamWait")
	})
}

func TestStartNamesWhatIsNotOrdered(t *testing.T) {
	t.Parallel()
	for _, isUnordered := range []bool{false, true} {
		c, log := startInOut(t, "own"), new(deployLog)
		c.runToEnd(streams.Config{Logger: log.logger(t)}, func(b *streams.Builder) {
			rows := stream(b, "in").GroupByKey().Reduce(addUp, kv("sums").WithCaching())
			if isUnordered {
				stream(b, "in").To(topicOf("own"))
				rows = rows.ToStream().Repartition().ToTable(kv("moved"))
			}
			joined := streams.JoinStreamTable(stream(b, "own"), rows, first).WithSerdes(plain, plain)
			if isUnordered {
				joined = streams.JoinStreamTable(joined.Repartition(streams.WithName("back")), rows, first)
			}
			joined.To(topicOf("out"))
		})
		for _, text := range []string{"WARN", "topics=[own]", "store=moved", "topics=[app-back-repartition]"} {
			if log.has(text) != isUnordered {
				t.Errorf("the log has %q: %v", text, !isUnordered)
			}
		}
	}
}

// The records arrive when the task has long gone on, as after a producer's linger, or when a crash repeats them.
func TestJoinsWithLaterRowsAreCounted(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		isRekeyed bool
		store     streams.KVStore[string, string]
		row       string
		count     int64
	}{
		"rekeyed":      {true, kv("rows"), "new", 3},
		"direct":       {false, kv("rows"), "new", 3},
		"with history": {true, kv("rows").WithHistory(time.Hour), "old", 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, log := startInOut(t, "rows"), new(deployLog)
			build := func(b *streams.Builder) {
				in := stream(b, "in")
				if test.isRekeyed {
					in = in.Repartition()
				}
				joined := streams.JoinStreamTable(in, table(b, "rows", test.store), func(_, v, row string) string { return v + row })
				streams.Map(joined, func(_, v string) (string, string) { return v[:2], v[2:] }).To(topicOf("out"))
			}
			c.send("rows", "k", "old", 10)
			c.send("rows", "k", "new", 20)
			c.flush()
			c.runToEnd(streams.Config{}, build)
			r := c.run(streams.Config{Logger: log.logger(t)}, build)
			for at := int64(17); at <= 21; at++ {
				c.send("in", "k", fmt.Sprint(at), at)
			}
			c.waitForTable("out", map[string]string{"17": test.row, "18": test.row, "19": test.row, "20": "new", "21": "new"})
			c.waitUntilCommitted(r)
			count := totalOf(r, func(m streams.TaskMetrics) int64 { return m.Unordered })
			if warned := log.has("WithHistory"); count != test.count || warned != (test.count > 0) {
				t.Errorf("got %d unordered records, want %d; warned: %v", count, test.count, warned)
			}
		})
	}
}
