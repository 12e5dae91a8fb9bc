//go:build integration

package soak

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/test/harness"
)

const (
	events    = "events"    // from the steady producer
	totals    = "totals"    // from the stream application
	generated = "generated" // from the connector
	visits    = "visits"    // from the short-lived clients
)

var topics = []string{events, totals, generated, visits}

// startLoads runs the clients until the context ends. A client that fails ends it.
func startLoads(ctx context.Context, c *harness.Cluster, loads *errgroup.Group) {
	app := newApp(c)
	loads.Go(func() error { return app.Run(ctx) })

	producer := c.Client(kgo.DefaultProduceTopic(events))
	c.Cleanup(producer.Close)
	loads.Go(func() error {
		return repeat(ctx, 50*time.Millisecond, func(ctx context.Context, n int) error { return produceEvents(ctx, producer, n) })
	})

	seeds := c.Addresses()
	for _, visit := range []func(context.Context, []string, int) error{produceOnce, commitOnce, consumeOnce, hangUp} {
		loads.Go(func() error {
			return repeat(ctx, 500*time.Millisecond, func(ctx context.Context, n int) error { return visit(ctx, seeds, n) })
		})
	}
}

// repeat calls step with 0, 1, 2 and so on. The end of the context does not interrupt a step, so each error is a real one.
func repeat(ctx context.Context, pause time.Duration, step func(context.Context, int) error) error {
	for n := 0; ctx.Err() == nil; n++ {
		limited, cancel := context.WithTimeout(context.Background(), harness.Patience)
		err := step(limited, n)
		cancel()
		if err != nil {
			return err
		}
		time.Sleep(pause)
	}
	return nil
}

func newApp(c *harness.Cluster) *streams.App {
	b := streams.NewBuilder()
	input := streams.StreamFrom(b, streams.NewTopic(events, serde.String, serde.String))
	streams.GroupBy(input, func(key, _ string) string { return key }).
		Count(streams.NewKVStore("counts", serde.String, serde.Int64)).
		ToStream().To(streams.NewTopic(totals, serde.String, serde.Int64))
	topology, err := b.Build()
	c.Check(err)
	app, err := streams.NewApp(topology, streams.Config{
		ApplicationID: "totals", Brokers: c.Addresses(), StateDir: c.TempDir(),
		Logger: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
	})
	c.Check(err)
	return app
}

func produceEvents(ctx context.Context, producer *kgo.Client, n int) error {
	const burst, keys = 25, 1000
	records := make([]*kgo.Record, burst)
	for i := range records {
		records[i] = kgo.KeyStringRecord(strconv.Itoa((n*burst+i)%keys), strings.Repeat("event ", 100))
	}
	return producer.ProduceSync(ctx, records...).FirstErr()
}

// newVisitor returns a client with an id that the cluster has not seen.
func newVisitor(seeds []string, options ...kgo.Opt) (*kgo.Client, error) {
	id := fmt.Sprint("visitor-", harness.Unique())
	return kgo.NewClient(append(options, kgo.SeedBrokers(seeds...), kgo.ClientID(id), kgo.DefaultProduceTopic(visits))...)
}

func produceOnce(ctx context.Context, seeds []string, _ int) error {
	client, err := newVisitor(seeds)
	if err != nil {
		return err
	}
	defer client.Close()
	return client.ProduceSync(ctx, kgo.StringRecord("hello")).FirstErr()
}

// commitOnce commits or aborts one transaction.
func commitOnce(ctx context.Context, seeds []string, n int) error {
	client, err := newVisitor(seeds, kgo.TransactionalID(fmt.Sprint("visitor-", n)))
	if err != nil {
		return err
	}
	defer client.Close()
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	if err := client.ProduceSync(ctx, kgo.StringRecord("hello")).FirstErr(); err != nil {
		return err
	}
	return client.EndTransaction(ctx, n%2 == 0)
}

// consumeOnce reads the oldest events, which are soon only in the bucket, in a new group.
func consumeOnce(ctx context.Context, seeds []string, n int) error {
	client, err := newVisitor(seeds, kgo.ConsumeTopics(events), kgo.ConsumerGroup(fmt.Sprint("visitor-", n)), kgo.FetchMaxBytes(100_000))
	if err != nil {
		return err
	}
	defer client.Close()
	if err := client.PollFetches(ctx).Err(); err != nil {
		return err
	}
	return client.CommitUncommittedOffsets(ctx)
}

// hangUp closes a connection in the middle of a request.
func hangUp(ctx context.Context, seeds []string, n int) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", seeds[n%len(seeds)])
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = conn.Write([]byte{0, 0, 1, 0, 0, 0})
	return err
}
