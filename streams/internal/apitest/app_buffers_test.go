package streams_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/test/harness"
)

func TestBufferPoolNeedsASize(t *testing.T) {
	for _, pool := range []*streams.BufferPool{streams.NewBufferPool(32), streams.NewBufferPool(-1), {}} {
		_, err := streams.NewApp(topologyOf(t, wordCount), streams.Config{ApplicationID: "app", Brokers: []string{"localhost:1"}, BufferPool: pool})
		if err == nil || !strings.Contains(err.Error(), "Config.BufferPool must have at least") {
			t.Errorf("got %v", err)
		}
	}
}

// One application is stuck with most of the pool. The other has many partitions, a global table, and stores to restore.
func TestApplicationsShareTheSmallestPool(t *testing.T) {
	bothGuarantees(t, func(t *testing.T, config streams.Config) {
		c := startCluster(t, map[string]int32{"large": 1, "lines": 12, "prices": 3, "counts": 2})
		for i := range 8 {
			c.sendNow("large", fmt.Sprint(i), strings.Repeat("x", 900_000))
		}
		want := map[string]string{}
		for i := range 50 {
			c.send("prices", fmt.Sprint("w", i), "1", 1)
		}
		send := func(total int) {
			for i := range 5000 {
				c.send("lines", fmt.Sprint(i), fmt.Sprint("w", i%50), 1)
				want[fmt.Sprint("w", i%50)] = fmt.Sprint(total / 50)
			}
			c.flush()
		}
		config.BufferPool = streams.NewBufferPool(1 << 20)

		stuck, release := config, make(chan struct{})
		stuck.ApplicationID = "stuck"
		var passed atomic.Int64
		c.run(stuck, func(b *streams.Builder) {
			stream(b, "large").ForEach(func(_, _ string) {
				passed.Add(1)
				<-release
			})
		})
		goOn := sync.OnceFunc(func() { close(release) })
		defer goOn()
		harness.Eventually(t, "the first application is stuck", func() bool { return passed.Load() == 1 })

		log := &logBook{}
		config.Logger = log.logger()
		build := func(b *streams.Builder) {
			prices := streams.GlobalTableFrom(b, topicOf("prices"))
			known := streams.JoinStreamGlobalTable(stream(b, "lines"), prices, own, first).WithSerdes(plain, plain)
			counted := streams.GroupBy(known, value).Count(counts("words"))
			streams.MapValues(counted.ToStream(), func(n int64) string { return fmt.Sprint(n) }).To(topicOf("counts"))
		}
		send(5000)
		app := c.run(config, build)
		c.waitForTable("counts", want)
		if m := app.app.Metrics(); m.BufferWaits == 0 || m.BufferMaxBytes < 1<<18 || m.BufferMaxBytes > 3<<18 {
			t.Errorf("got %d waits and a limit of %d", m.BufferWaits, m.BufferMaxBytes)
		}
		log.waitFor(t, "a buffer is at its part of the pool")
		app.close()
		send(10_000)
		c.run(config, build)
		c.waitForTable("counts", want)

		goOn()
		harness.Eventually(t, "the stuck application goes on", func() bool { return passed.Load() >= 8 })
	})
}

func TestBatchThatExceedsThePoolGoesThroughWithAWarning(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 1, "out": 1})
	producer, err := kgo.NewClient(kgo.SeedBrokers(c.addr), kgo.ProducerBatchMaxBytes(4<<20))
	c.check(nil, err)
	defer producer.Close()
	large := strings.Repeat("x", 3<<20)
	c.check(nil, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Key: []byte("k"), Value: []byte(large)}).FirstErr())
	log := &logBook{}
	config := streams.Config{BufferPool: streams.NewBufferPool(1 << 20), Logger: log.logger()}
	c.run(config, func(b *streams.Builder) {
		streams.MapValues(stream(b, "in"), func(v string) string { return v[:900_000] }).To(topicOf("out"))
	})
	c.waitForTable("out", map[string]string{"k": large[:900_000]})
	log.waitFor(t, "the buffers exceed their pool")
}

// unacknowledged follows how many records a client's producer holds.
type unacknowledged struct{ now, most atomic.Int64 }

func (u *unacknowledged) OnProduceRecordBuffered(*kgo.Record) {
	u.most.Store(max(u.most.Load(), u.now.Add(1)))
}

func (u *unacknowledged) OnProduceRecordUnbuffered(*kgo.Record, error) { u.now.Add(-1) }

// Each record of a few bytes gives a result and a row of 50 KB, so a fetch gives twenty times the pool.
func TestResultsAndRowsStayWithinThePool(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 1, "out": 1})
	for range 400 {
		c.send("in", "k", "v", 1)
	}
	c.flush()
	var producer unacknowledged
	config := streams.Config{AtLeastOnce: true, BufferPool: streams.NewBufferPool(1 << 20), CommitInterval: time.Hour,
		ClientOptions: []kgo.Opt{kgo.WithHooks(&producer)}}
	app := c.run(config, func(b *streams.Builder) {
		large := streams.MapValues(stream(b, "in"), func(v string) string { return strings.Repeat(v, 50_000) })
		large.ToTable(kv("rows")).ToStream().To(topicOf("out"))
	})
	harness.Eventually(t, "all results are written", func() bool { return c.recordsIn("out") == 400 })
	if commits, most := app.app.Metrics().Commits, producer.most.Load(); commits < 100 || most > 10 {
		t.Errorf("%d commits, and up to %d records in the producer", commits, most)
	}
}

func TestFullProducerWaitsThroughAnOutage(t *testing.T) {
	bothGuarantees(t, func(t *testing.T, config streams.Config) {
		broker := gregortest.Start(t, gregortest.OnDisk(t.TempDir()))
		c, want := connect(t, broker.Addr(), map[string]int32{"in": 1, "out": 1}), map[string]string{}
		c.sendNow("in", "k", "v")
		large := strings.Repeat("x", 50_000)
		for i := range 100 {
			want[fmt.Sprint(i)] = large
		}
		var producer unacknowledged
		config.BufferPool, config.ClientOptions = streams.NewBufferPool(1<<20), []kgo.Opt{kgo.WithHooks(&producer)}
		arrived, stopped := make(chan struct{}), make(chan struct{})
		awaitOutage := sync.OnceFunc(func() {
			close(arrived)
			<-stopped
		})
		app := c.run(config, func(b *streams.Builder) {
			streams.FlatMap(stream(b, "in"), func(_, _ string, emit func(string, string)) {
				for i := range 100 {
					if i == 1 {
						awaitOutage()
					}
					emit(fmt.Sprint(i), large)
				}
			}).To(topicOf("out"))
		})
		<-arrived
		broker.Stop()
		close(stopped)
		harness.Eventually(t, "the producer is full", func() bool { return app.app.Metrics().BufferWaits > 0 })
		broker.Restart()
		c.waitForTable("out", want)
		if most := producer.most.Load(); most > 10 {
			t.Errorf("the producer has held %d records", most)
		}
	})
}
