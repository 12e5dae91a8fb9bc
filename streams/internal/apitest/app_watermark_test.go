package streams_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/protocol/streamcommit"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/test/harness"
)

// sendTo writes a record to a partition, without waiting for the broker.
func sendTo(client *kgo.Client, topic string, partition int32, value string, at int64) {
	r := &kgo.Record{Topic: topic, Partition: partition, Value: []byte(value), Timestamp: time.UnixMilli(at)}
	client.Produce(context.Background(), r, nil)
}

func (c *cluster) manualClient() *kgo.Client {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.addr), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	c.check(nil, err)
	c.t.Cleanup(client.Close)
	return client
}

// countMinutes emits the final count of each minute, by the first letter of the value.
func countMinutes(s *streams.Stream[string, string]) {
	byLetter := streams.SelectKey(s, func(_, v string) string { return v[:1] }).WithSerdes(plain, plain)
	windows := byLetter.GroupByKey().WindowedBy(streams.Tumbling(time.Minute).WithGrace(0)).EmitOnWindowClose()
	counted := streams.CountByWindow(windows, streams.NewWindowStore("n", plain, serde.Int64))
	printed := streams.ToStreamWithKey(counted, func(w streams.Windowed[string]) string { return fmt.Sprint(w.Key, w.Start.Unix()/60) })
	streams.MapValues(printed, func(n int64) string { return fmt.Sprint(n) }).To(topicOf("out"))
}

func TestBacklogBehindARepartitionIsCountedWhole(t *testing.T) {
	bothProtocols(t, func(t *testing.T, config streams.Config) {
		c := startCluster(t, map[string]int32{"in": 4, "out": 1}) // the fourth partition stays empty
		producer, want := c.manualClient(), map[string]string{}
		for second := range 901 {
			sendTo(producer, "in", int32(second%3), "a", int64(second)*1000)
		}
		for minute := range 15 {
			want[fmt.Sprint("a", minute)] = "60"
		}
		c.check(nil, producer.Flush(t.Context()))
		r := c.run(config, func(b *streams.Builder) { countMinutes(stream(b, "in")) })
		c.waitForTable("out", want)
		if dropped := totalOf(r, func(m streams.TaskMetrics) int64 { return m.Dropped }); dropped > 0 {
			t.Errorf("%d records were dropped", dropped)
		}
	})
}

// joinLimits emits the limit that each payment is joined with.
func joinLimits(b *streams.Builder) {
	byName := streams.SelectKey(stream(b, "payments"), func(_, v string) string { return v[:3] })
	limits := streams.TableFrom(b, topicOf("limits"), kv("limits"))
	joined := streams.JoinStreamTable(byName, limits, func(_, v, limit string) string { return v + "=" + limit })
	streams.Map(joined, func(_, v string) (payment, limit string) {
		payment, limit, _ = strings.Cut(v, "=")
		return payment, limit
	}).To(topicOf("out"))
}

func TestBacklogIsJoinedWithTheRowsOfItsTime(t *testing.T) {
	t.Parallel()
	for _, afterWrongTimestamp := range []bool{false, true} {
		c := startCluster(t, map[string]int32{"payments": 3, "limits": 3, "out": 1})
		producer, want := c.manualClient(), map[string]string{}
		c.send("limits", "ann", "1000", 0)
		c.flush()
		if afterWrongTimestamp {
			for partition := range int32(3) {
				sendTo(producer, "payments", partition, "ann", 86_400_000)
			}
			want["ann"] = "1000"
			r := c.run(streams.Config{}, joinLimits)
			waitUntil(t, "all records", func() bool { return totalOf(r, func(m streams.TaskMetrics) int64 { return m.Processed }) == 7 })
			r.close()
		}
		c.send("limits", "ann", "5000", 20_500)
		c.flush()
		for i := 1; i <= 40; i++ {
			sendTo(producer, "payments", int32(i%3), fmt.Sprint("ann ", i), int64(i)*1000)
			want[fmt.Sprint("ann ", i)] = map[bool]string{true: "1000", false: "5000"}[i <= 20]
		}
		c.check(nil, producer.Flush(t.Context()))
		c.run(streams.Config{}, joinLimits)
		c.waitForTable("out", want)
	}
}

// The commits are those of an earlier release, or of Java. One instance is slow to start its tasks.
func TestBacklogIsJoinedInOrderRightAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"payments": 4, "limits": 4, "out": 1}, gregortest.With("group.initial.rebalance.delay.ms", "1000"))
	producer, want, commits := c.manualClient(), map[string]string{}, kadm.Offsets{}
	for n := range int32(4) {
		commits.Add(kadm.Offset{Topic: "payments", Partition: n, LeaderEpoch: -1, Metadata: streamcommit.Metadata{Time: -1}.Encode()})
	}
	c.check(nil, c.admin.CommitAllOffsets(t.Context(), "app", commits))
	for i := range 200 {
		name := fmt.Sprint("no", i%8)
		c.send("limits", name, fmt.Sprint(i), int64(2*i))
		sendTo(producer, "payments", int32(i%3), fmt.Sprint(name, " ", i), int64(2*i+1))
		want[fmt.Sprint(name, " ", i)] = fmt.Sprint(i)
	}
	c.flush()
	c.check(nil, producer.Flush(t.Context()))
	slowly := func(streams.TaskID, int, time.Duration) { time.Sleep(time.Second) }
	c.run(streams.Config{GroupProtocol: streams.ClassicProtocol, OnRestoreEnd: slowly}, joinLimits)
	c.run(streams.Config{GroupProtocol: streams.ClassicProtocol}, joinLimits)
	c.waitForTable("out", want)
}

func TestCacheOfAnotherTaskDelaysNoJoin(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"payments": 3, "limits": 3, "other": 1, "out": 1})
	c.send("limits", "ann", "1000", 0)
	c.flush()
	c.run(streams.Config{AtLeastOnce: true, CommitInterval: time.Hour}, func(b *streams.Builder) {
		joinLimits(b)
		stream(b, "other").GroupByKey().Count(counts("n").WithCaching())
	}).waitUntilRunning()
	want := map[string]string{}
	for i := range 3 {
		c.send("limits", "ann", fmt.Sprint(i), int64(10*i+5))
		c.flush()
		c.send("payments", "", fmt.Sprint("ann ", i), int64(10*i+6))
		want[fmt.Sprint("ann ", i)] = fmt.Sprint(i)
		c.waitForTable("out", want)
	}
}

func TestBacklogIsJoinedWithItsOwnCountsInOrder(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 3, "out": 1})
	producer, want := c.manualClient(), map[string]string{}
	for i := 1; i <= 90; i++ {
		sendTo(producer, "in", int32(i%3), fmt.Sprint(i), int64(i))
		want[fmt.Sprint(i)] = fmt.Sprint(i)
	}
	c.check(nil, producer.Flush(t.Context()))
	c.run(streams.Config{}, func(b *streams.Builder) {
		all := streams.SelectKey(stream(b, "in"), func(_, _ string) string { return "all" }).WithSerdes(plain, plain).Repartition()
		counted := all.GroupByKey().Count(counts("n"))
		joined := streams.JoinStreamTable(all, counted, func(_, v string, n int64) string { return fmt.Sprint(v, "=", n) })
		streams.Map(joined, func(_, v string) (value, count string) {
			value, count, _ = strings.Cut(v, "=")
			return value, count
		}).To(topicOf("out"))
	})
	c.waitForTable("out", want)
}

// anHourEarlier gives each record the time of its event.
type anHourEarlier struct {
	context *streams.ProcessorContext[string, string]
}

func (p *anHourEarlier) Init(c *streams.ProcessorContext[string, string]) error {
	p.context = c
	return nil
}

func (p *anHourEarlier) Process(r streams.Record[string, string]) error {
	r.Timestamp = r.Timestamp.Add(-time.Hour)
	p.context.Forward(r)
	return nil
}

func TestTimestampsOfAProcessorCrossARepartition(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 2, "out": 1})
	producer := c.manualClient()
	for second := range int64(300) {
		sendTo(producer, "in", 0, "a, slowly", (3600+second)*1000)
		sendTo(producer, "in", 1, "a", (3600+second)*1000)
	}
	c.check(nil, producer.Flush(t.Context()))
	c.run(streams.Config{}, func(b *streams.Builder) {
		in := stream(b, "in").Peek(func(_, v string) { time.Sleep(time.Duration(len(v)/2) * time.Millisecond) })
		countMinutes(streams.Process(in, func() streams.Processor[string, string, string, string] { return new(anHourEarlier) }))
	})
	c.waitForTable("out", map[string]string{"a0": "120", "a1": "120", "a2": "120", "a3": "120"})
}

// The busy partition never lacks a record to process, and its timestamps stay in the first minute.
func TestBusyInputWithAWrongClockStallsNothing(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 2, "out": 1})
	producer := c.manualClient()
	for range 20 {
		sendTo(producer, "in", 0, "slow", 0)
	}
	sendTo(producer, "in", 1, "a", 600_000)
	sendTo(producer, "in", 1, "a", 660_000)
	c.check(nil, producer.Flush(t.Context()))
	c.run(streams.Config{}, func(b *streams.Builder) {
		countMinutes(stream(b, "in").Filter(func(_, v string) bool {
			if v == "slow" {
				sendTo(producer, "in", 0, "slow", 0)
				time.Sleep(5 * time.Millisecond)
			}
			return v != "slow"
		}))
	})
	c.waitForTable("out", map[string]string{"a10": "1"})
}

func TestTaskThatIsFarAheadPauses(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 2, "out": 1})
	const fast = 400
	producer, large := c.manualClient(), strings.Repeat("a", 100<<10)
	for i := range 3000 {
		sendTo(producer, "in", 0, "slow", int64(i))
	}
	for i := range fast {
		sendTo(producer, "in", 1, large, 60_000+int64(i))
	}
	sendTo(producer, "in", 1, "a", 120_000)
	c.check(nil, producer.Flush(t.Context()))
	var hurry atomic.Bool
	var passed atomic.Int64
	r := c.run(streams.Config{}, func(b *streams.Builder) {
		countMinutes(stream(b, "in").Filter(func(_, v string) bool {
			if v != "slow" {
				passed.Add(1)
			} else if !hurry.Load() {
				time.Sleep(20 * time.Millisecond)
			}
			return v != "slow"
		}))
	})
	harness.Eventually(t, "the task pauses", func() bool {
		return totalOf(r, func(m streams.TaskMetrics) int64 { return map[bool]int64{true: 1}[m.Ahead] }) == 1
	})
	if n := passed.Load(); n > fast/2 {
		t.Errorf("%d records have passed", n)
	}
	hurry.Store(true)
	c.waitForTable("out", map[string]string{"a1": fmt.Sprint(fast)})
}

// Java keeps the entries of a commit that it does not know. Those of a sorter would make the next owner skip records.
func TestMarksCountOnlyForTheirOwnOffset(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 1, "out": 1})
	c.send("in", "a", "v", 1000)
	c.send("in", "b", "v", 2000)
	c.flush()
	stale := streamcommit.Metadata{Time: 1000, Emitted: map[string]int64{"~at": 0, "~sort.end0": 9, "~sort.time0": 9000, "~sort.end1": 2,
		"~sort.time1": 9000, "~sort.cursor": 2}}.Encode()
	c.check(nil, c.admin.CommitAllOffsets(t.Context(), "app", kadm.Offsets{"in": {0: {Topic: "in", At: 1, LeaderEpoch: -1, Metadata: stale}}}))
	c.run(streams.Config{}, func(b *streams.Builder) { stream(b, "in").To(topicOf("out")) })
	c.waitForTable("out", map[string]string{"b": "v"})
}
