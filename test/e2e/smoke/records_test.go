package smoke

import (
	"context"
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/test/harness"
)

func TestGroupResumesAfterARestart(t *testing.T) {
	t.Parallel()
	c := startNode(t)
	c.Run("gregor produce words --create -z zstd one two three")
	expect(c, "gregor consume words -g readers -n 2", "one", "two")
	c.Nodes[0].Stop()
	c.Nodes[0].Start()
	expect(c, "gregor consume words -g readers -n 1", "three")
}

func TestAbortedRecordsStayHidden(t *testing.T) {
	t.Parallel()
	c := startNode(t)
	c.Run("gregor topic create transfers")
	client := c.Client(kgo.TransactionalID("bank"), kgo.DefaultProduceTopic("transfers"))
	defer client.Close()
	for _, outcome := range []string{"aborted", "committed"} {
		c.Check(client.BeginTransaction())
		c.Check(client.ProduceSync(t.Context(), kgo.StringRecord(outcome)).FirstErr())
		c.Check(client.EndTransaction(t.Context(), outcome == "committed"))
	}
	expect(c, "gregor consume transfers -n 1", "committed")
	expect(c, "gregor consume transfers -e --isolation uncommitted", "aborted", "committed")
}

func TestQueueKeepsARejectedDelayedJob(t *testing.T) {
	t.Parallel()
	c := startNode(t)
	c.Run("gregor topic create jobs -c timed.delivery.enable=true")
	c.Run("gregor config set --group workers share.auto.offset.reset=earliest " +
		"errors.deadletterqueue.topic.name=dlq.jobs errors.deadletterqueue.copy.record.enable=true")
	c.Run("gregor produce jobs later --delay 1h && gregor produce jobs soon --delay 1s")

	worker := c.Client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
	defer worker.Close()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()
	var jobs []*kgo.Record
	for len(jobs) == 0 {
		c.Check(ctx.Err())
		jobs = worker.PollFetches(ctx).Records()
	}
	jobs[0].Ack(kgo.AckReject)
	c.Check(worker.FlushAcks(ctx))
	await(c, "gregor consume dlq.jobs -e", "soon")
}

func TestKeyIsAppendedToAndErased(t *testing.T) {
	t.Parallel()
	c := startNode(t)
	c.Run("gregor topic create accounts -c key.index.enable=true")
	c.Run("gregor produce accounts --key ann 100 20 --expect none")
	c.Run("gregor produce accounts --key bob 7")
	c.Find(c.Run("! gregor produce accounts --key ann 5 --expect 0"), "conflict")
	expect(c, "gregor consume accounts --key ann", "100", "20")
	c.Run("gregor topic erase accounts --key ann --yes")
	expect(c, `gregor consume accounts -e -f '%k=%v\n'`, "bob=7", "ann=")
}

func TestStreamApplicationCountsWords(t *testing.T) {
	t.Parallel()
	c := startNode(t)
	c.Run("gregor topic create words counts")
	c.Run("gregor produce words tea milk tea")

	b := streams.NewBuilder()
	words := streams.StreamFrom(b, streams.NewTopic("words", serde.String, serde.String))
	streams.GroupBy(words, func(_, word string) string { return word }).
		Count(streams.NewKVStore("counts", serde.String, serde.Int64)).
		ToStream().To(streams.NewTopic("counts", serde.String, serde.JSON[int64]()))
	topology, err := b.Build()
	c.Check(err)
	app, err := streams.NewApp(topology, streams.Config{
		ApplicationID: "counter", Brokers: c.Addresses(), StateDir: t.TempDir(),
		Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	c.Check(err)
	ended := make(chan error)
	go func() { ended <- app.Run(t.Context()) }()
	t.Cleanup(func() { c.Check(<-ended) })

	await(c, `gregor consume counts -e --isolation committed -f '%k=%v\n' | grep tea= | tail -n 1`, "tea=2")
}
