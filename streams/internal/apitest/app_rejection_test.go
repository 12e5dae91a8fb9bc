package streams_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams"
)

var deadLetters = streams.ErrorHandlers{OnDecode: streams.AlwaysDeadLetter, OnProcess: streams.AlwaysDeadLetter,
	OnEncode: streams.AlwaysDeadLetter, DeadLetterTopic: "dead"}

func inflate(v string) string { return strings.ReplaceAll(v, "large", strings.Repeat("x", 2<<20)) }

func TestHandlerDecidesAboutALargeResult(t *testing.T) {
	t.Parallel()
	c := startInOut(t, "dead")
	c.sendNow("in", "a", "v")
	c.sendNow("in", "b", "large")
	c.sendNow("in", "c", "v")
	build := func(b *streams.Builder) { streams.MapValues(stream(b, "in"), inflate).To(topicOf("out")) }
	c.run(streams.Config{}, build).wantFailure("in-0 offset 1", "MESSAGE_TOO_LARGE")
	c.run(streams.Config{Errors: deadLetters}, build)
	c.waitForTable("out", map[string]string{"a": "v", "c": "v"})
	c.waitForTable("dead", map[string]string{"b": "large"})
}

func TestRejectedRowLeavesTheStoreUnchanged(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"out": 1, "dead": 1})
	c.check(c.admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"message.timestamp.after.max.ms": s("999999999999")}, "in"))
	c.send("in", "a", "1", 1)
	c.send("in", "a", "large", 2)
	c.send("in", "b", "ahead", time.Now().AddDate(3, 0, 0).UnixMilli())
	c.send("in", "a", "2", 3)
	c.send("in", "b", "3", 4)
	c.flush()
	c.run(streams.Config{Errors: deadLetters}, func(b *streams.Builder) {
		grouped := streams.MapValues(stream(b, "in"), inflate).GroupByKey()
		grouped.Reduce(func(all, v string) string { return all + v }, kv("all").WithCaching()).ToStream().To(topicOf("out"))
	})
	c.waitForTable("out", map[string]string{"a": "12", "b": "3"})
	c.waitForTable("dead", map[string]string{"a": "large", "b": "ahead"})
}

// A compacted topic rejects the whole batch of a record without a key.
func TestHandlerDecidesAboutARecordInARejectedBatch(t *testing.T) {
	t.Parallel()
	for _, atLeastOnce := range []bool{false, true} {
		c := startCluster(t, map[string]int32{"in": 1, "dead": 1})
		c.check(c.admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": s("compact")}, "out"))
		c.sendKeys("a")
		c.check(c.client.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Value: []byte("no key")}).First())
		c.sendKeys("b")
		build := func(b *streams.Builder) { stream(b, "in").To(topicOf("out")) }
		c.run(streams.Config{AtLeastOnce: atLeastOnce}, build).wantFailure("of in-0", "write to out", "INVALID_RECORD")
		r := c.run(streams.Config{AtLeastOnce: atLeastOnce, Errors: deadLetters}, build)
		c.waitForTable("out", map[string]string{"a": "v", "b": "v"})
		c.waitForTable("dead", map[string]string{"": "no key"})
		c.waitUntilCommitted(r)
	}
}

func TestRejectedBatchLosesNoFinalResultWithoutTransactions(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 1, "dead": 1})
	c.check(c.admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"max.message.bytes": s("1000")}, "out"))
	c.send("in", "large", strings.Repeat("x", 2000), 1)
	c.send("in", "a", "1", 2)
	c.send("in", "a", "2", 100_002)
	c.send("in", "z", "3", 900_000)
	c.flush()
	config := streams.Config{Errors: deadLetters, ClientOptions: []kgo.Opt{kgo.ProducerBatchCompression(kgo.NoCompression())}}
	c.run(config, scripted["tumbling-on-close"])
	c.waitForTable("out", map[string]string{"a 0-10": "1", "a 100000-100010": "2"})
}

func TestRowThatGrowsSlowlyReachesTheHandler(t *testing.T) {
	t.Parallel()
	c := startInOut(t, "dead")
	c.sendNow("in", "a", strings.Repeat("x", 19_900))
	c.sendKeys(strings.Repeat("a", 100))
	c.runToEnd(streams.Config{Errors: deadLetters, ClientOptions: []kgo.Opt{kgo.ProducerBatchMaxBytes(20_000)}}, func(b *streams.Builder) {
		stream(b, "in").GroupByKey().Reduce(func(all, v string) string { return all + v }, kv("all"))
	})
	c.waitForTable("dead", map[string]string{"a": "v"})
}

func TestRecreatedOutputGetsTheNextResults(t *testing.T) {
	t.Parallel()
	c := startInOut(t)
	c.sendKeys("aa")
	c.waitUntilCommitted(c.run(streams.Config{StateDir: t.TempDir(), MetadataMaxAge: ms(200)}, countOnDisk))
	c.recreate("out")
	c.sendKeys("a")
	c.waitForTable("out", map[string]string{"a": "3"})
}
