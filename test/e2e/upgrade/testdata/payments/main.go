// Command payments is a stream application that TestStreamApplicationIsReplacedInstanceByInstance builds with the library of
// a release, and with today's. Its arguments are a broker's address, a state directory, and "exactly-once" or "default".
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
	"github.com/gregorhq/gregor/streams/serde"
)

func main() {
	if err := run(os.Args[1], os.Args[2], os.Args[3]); err != nil {
		log.Fatal(err)
	}
}

func run(broker, stateDir, guarantee string) error {
	b := streams.NewBuilder(streams.WithDefaultBackend(diskstore.Pebble))
	text, count := serde.String, serde.JSON[int64]()
	payments := streams.StreamFrom(b, streams.NewTopic("payments", text, text))
	customers := streams.TableFrom(b, streams.NewTopic("customers", text, text), streams.NewKVStore("customers", text, text))
	byCustomer := streams.SelectKey(payments, func(_, customer string) string { return customer })
	joined := streams.LeftJoinStreamTable(byCustomer, customers, func(customer, _ string, _ *string) string { return customer })
	grouped := joined.WithSerdes(text, text).GroupByKey()
	grouped.Count(streams.NewKVStore("totals", text, serde.Int64)).ToStream().To(streams.NewTopic("totals", text, count))
	windows := grouped.WindowedBy(streams.Tumbling(time.Second).WithGrace(time.Hour))
	perSecond := streams.CountByWindow(windows, streams.NewWindowStore("seconds", text, serde.Int64))
	withSecond := func(w streams.Windowed[string]) string { return w.Key + "@" + w.Start.UTC().Format(time.TimeOnly) }
	streams.ToStreamWithKey(perSecond, withSecond).To(streams.NewTopic("totals", text, count))
	topology, err := b.Build()
	if err != nil {
		return err
	}
	app, err := streams.NewApp(topology, streams.Config{ApplicationID: "payments", Brokers: []string{broker}, StateDir: stateDir,
		ExactlyOnce:  guarantee == "exactly-once",
		OnRestoreEnd: func(task streams.TaskID, _ int, _ time.Duration) { log.Println("started", task) }})
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	return app.Run(ctx)
}
