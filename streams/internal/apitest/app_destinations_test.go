package streams_test

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

func TestPoisonRecordNamesItsHandlerAndTheCommit(t *testing.T) {
	t.Parallel()
	c := startInOut(t, "letters")
	for range 10 {
		c.send("in", "k", "12345678", 1)
	}
	c.send("in", "k", "poison", 1)
	c.send("in", "k", "12345678", 1)
	c.flush()
	build := func(b *streams.Builder) {
		printCounts(streams.StreamFrom(b, streams.NewTopic("in", plain, serde.Int64)).GroupByKey().Count(counts("n")))
	}
	config := streams.Config{CommitInterval: ms(60_000)}
	c.run(config, build).wantFailure("in-0 offset 10", "let Config.Errors.OnDecode return Skip or DeadLetter",
		"the committed offset is 0", "also skip offsets 0 to 9")
	config.CommitInterval, config.Errors = 0, streams.ErrorHandlers{OnDecode: streams.AlwaysDeadLetter, DeadLetterTopic: "letters"}
	c.run(config, build)
	c.waitForTable("out", map[string]string{"k": "11"})
	c.waitForTable("letters", map[string]string{"k": "poison"})
}

func TestMissingOutputsAreNamedAndRepeatNoWork(t *testing.T) {
	t.Parallel()
	c := startInOut(t)
	var calls atomic.Int64
	log := new(logBook)
	config := streams.Config{Logger: log.logger(), Errors: streams.ErrorHandlers{DeadLetterTopic: "letters"}}
	r := c.run(config, func(b *streams.Builder) {
		in := stream(b, "in").Peek(func(_, _ string) { calls.Add(1) })
		in.ToFunc(topicOf(""), func(r streams.Record[string, string]) string { return r.Value })
		in.To(topicOf("fixed"))
	})
	log.waitFor(t, `"gregor topic create fixed"`, `"gregor topic create letters"`)
	c.create("fixed", 1)
	c.sendNow("in", "k", "chosen")
	log.waitFor(t, `"gregor topic create chosen"`)
	c.create("chosen", 1)
	c.waitForTable("chosen", map[string]string{"k": "chosen"})
	if calls.Load() != 1 {
		t.Errorf("got %d calls for one record", calls.Load())
	}
	c.sendNow("in", "k", "never")
	waitUntil(t, "the second record", func() bool { return calls.Load() == 2 })
	c.waitForTable("fixed", map[string]string{"k": "chosen"})
	r.stop()
	r.wantFailure("output topic never does not exist")
}

func TestOutputsThatAreCreatedAutomaticallyAreNotMissing(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 1})
	log := new(logBook)
	config := streams.Config{Logger: log.logger(), ClientOptions: []kgo.Opt{kgo.AllowAutoTopicCreation()}, MetadataMaxAge: ms(200)}
	r := c.run(config, func(b *streams.Builder) { stream(b, "in").To(topicOf("out")) })
	c.sendNow("in", "k", "v")
	waitUntil(t, "a commit", func() bool {
		return totalOf(r, func(m streams.TaskMetrics) int64 { return m.Inputs[0].Committed }) == 1
	})
	c.waitForTable("out", map[string]string{"k": "v"})
	if strings.Contains(log.String(), "does not exist") {
		t.Error(log)
	}
}

func TestNewVersionSaysThatItWaitsForTheOld(t *testing.T) {
	t.Parallel()
	c := startInOut(t, "other")
	old := c.run(streams.Config{}, func(b *streams.Builder) { stream(b, "in").To(topicOf("out")) })
	old.waitUntilRunning()
	log := new(logBook)
	next := c.run(streams.Config{Logger: log.logger()}, func(b *streams.Builder) { stream(b, "other").To(topicOf("out")) })
	log.waitFor(t, "waiting for the group's other members to stop")
	old.close()
	next.waitUntilRunning()
	if strings.Contains(log.String(), "joining the group again") {
		t.Error(log)
	}
}
