package streams_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

// openWriter is a transactional producer.
type openWriter struct {
	*cluster
	producer *kgo.Client
}

// openTransaction writes a record to partition 0 in a transaction that stays open.
func (c *cluster) openTransaction(id, topic, value string, at int64) openWriter {
	producer, err := kgo.NewClient(kgo.SeedBrokers(c.addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.TransactionalID(id),
		kgo.TransactionTimeout(5*time.Minute))
	c.check(nil, err)
	c.t.Cleanup(producer.Close)
	w := openWriter{c, producer}
	w.begin(topic, value, at)
	return w
}

func (w openWriter) begin(topic, value string, at int64) {
	w.check(nil, w.producer.BeginTransaction())
	sendTo(w.producer, topic, 0, value, at)
	w.check(nil, w.producer.Flush(w.t.Context()))
}

func (w openWriter) end(how kgo.TransactionEndTry) {
	w.check(nil, w.producer.EndTransaction(w.t.Context(), how))
}

// letTimePass gives an application that does not wait for a transaction the chance to close its windows.
func letTimePass(r *instance) {
	r.waitUntilRunning()
	time.Sleep(2 * time.Second)
}

// countMinutesOfKeys is like countMinutes without a repartition topic.
func countMinutesOfKeys(s *streams.Stream[string, string]) {
	windows := s.GroupByKey().WindowedBy(streams.Tumbling(time.Minute).WithGrace(0)).EmitOnWindowClose()
	counted := streams.CountByWindow(windows, streams.NewWindowStore("n", plain, serde.Int64))
	printed := streams.ToStreamWithKey(counted, func(w streams.Windowed[string]) string { return fmt.Sprint(w.Key, w.Start.Unix()/60) })
	streams.MapValues(printed, func(n int64) string { return fmt.Sprint(n) }).To(topicOf("out"))
}

func TestRecordsBehindAnOpenTransactionAreNotLate(t *testing.T) {
	t.Parallel()
	for how, first := range map[kgo.TransactionEndTry]string{kgo.TryAbort: "60", kgo.TryCommit: "61"} {
		t.Run(fmt.Sprint("commits ", how), func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, map[string]int32{"in": 2, "out": 1})
			open, producer := c.openTransaction("open", "in", "a", 0), c.manualClient()
			for second := range 182 {
				sendTo(producer, "in", int32(second%2), "a", int64(second)*1000)
			}
			c.check(nil, producer.Flush(t.Context()))
			letTimePass(c.run(streams.Config{}, func(b *streams.Builder) { countMinutes(stream(b, "in")) }))
			open.end(how)
			c.waitForTable("out", map[string]string{"a0": first, "a1": "60", "a2": "60"})
		})
	}
}

func TestOpenTransactionHoldsTheOtherInputsOfItsTask(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"left": 1, "right": 1, "out": 1})
	open := c.openTransaction("open", "left", "aborted", 0)
	for second := range 122 {
		c.send([]string{"left", "right"}[second%2], "a", "", int64(second)*1000)
	}
	c.flush()
	letTimePass(c.run(streams.Config{}, func(b *streams.Builder) {
		countMinutesOfKeys(stream(b, "left").Merge(stream(b, "right")))
	}))
	open.end(kgo.TryAbort)
	c.waitForTable("out", map[string]string{"a0": "60", "a1": "60"})
}

func TestInputWithAnOpenTransactionIsNotIdle(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 1, "out": 1})
	c.send("in", "a", "", 59_900)
	c.flush()
	open := c.openTransaction("open", "in", "aborted", 0)
	c.send("in", "a", "", 59_950)
	c.flush()
	config := streams.Config{CommitInterval: 50 * time.Millisecond, IdleTimeout: 200 * time.Millisecond}
	letTimePass(c.run(config, func(b *streams.Builder) { countMinutesOfKeys(stream(b, "in")) }))
	open.end(kgo.TryAbort)
	c.waitForTable("out", map[string]string{"a0": "2"})
}

// Two writers take turns, so the input always has an open transaction. Its timestamps stay in the first minute.
func TestOverlappingTransactionsStallNothing(t *testing.T) {
	t.Parallel()
	for _, how := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		t.Run(fmt.Sprint("commits ", how), func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, map[string]int32{"busy": 2, "in": 2, "out": 1})
			writers := []openWriter{c.openTransaction("one", "busy", "b", 0), c.openTransaction("two", "busy", "b", 0)}
			producer := c.manualClient()
			sendTo(producer, "in", 0, "a", 60_000)
			sendTo(producer, "in", 0, "a", 120_000)
			r := c.run(streams.Config{}, func(b *streams.Builder) {
				countMinutes(stream(b, "in").Merge(stream(b, "busy").Filter(func(_, _ string) bool { return false })))
			})
			r.waitUntilRunning()
			stop, stopped := make(chan struct{}), make(chan struct{})
			defer func() {
				close(stop)
				<-stopped
			}()
			go func() {
				defer close(stopped)
				for turn := 0; ; turn++ {
					select {
					case <-stop:
						return
					case <-time.After(50 * time.Millisecond):
					}
					writers[turn%2].end(how)
					writers[turn%2].begin("busy", "b", 0)
				}
			}()
			c.waitForTable("out", map[string]string{"a1": "1"})
		})
	}
}
