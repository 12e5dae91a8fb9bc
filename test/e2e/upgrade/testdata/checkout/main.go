// Command checkout is the stream application that TestFeaturesRunTogether builds with the library of a release, and with today's.
// It joins orders with their payments, and counts each customer's orders in windows. Its arguments are the brokers' addresses,
// with commas, and a state directory.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
	"github.com/gregorhq/gregor/streams/serde"
)

// The test's model has the same window.
const window, grace = 10 * time.Second, 40 * time.Second

type order struct {
	Customer string `json:"customer"`
}

func main() {
	if err := run(strings.Split(os.Args[1], ","), os.Args[2]); err != nil {
		log.Fatal(err)
	}
}

func run(brokers []string, stateDir string) error {
	b := streams.NewBuilder(streams.WithDefaultBackend(diskstore.Pebble))
	text := serde.String
	orders := streams.StreamFrom(b, streams.NewTopic("orders", text, serde.JSON[order]()))
	payments := streams.StreamFrom(b, streams.NewTopic("payments", text, text))

	settle := func(id string, _ order, payment *string) string {
		if payment == nil {
			return id + " unpaid"
		}
		return id + " " + *payment
	}
	streams.LeftJoinStreams(orders, payments, streams.JoinWindow{Before: window, After: window, Grace: grace}, settle).
		To(streams.NewTopic("settled", text, text))

	byCustomer := streams.SelectKey(orders, func(_ string, o order) string { return o.Customer }).WithSerdes(text, serde.JSON[order]())
	windows := byCustomer.GroupByKey().WindowedBy(streams.Tumbling(window).WithGrace(grace)).EmitOnWindowClose()
	counts := streams.CountByWindow(windows, streams.NewWindowStore("counts", text, serde.Int64))
	streams.Map(counts.ToStream(), func(w streams.Windowed[string], n int64) (string, string) {
		return w.Key, fmt.Sprint(w.Key, " ", w.Start.UTC().Format(time.RFC3339), " ", n)
	}).To(streams.NewTopic("counted", text, text))

	topology, err := b.Build()
	if err != nil {
		return err
	}
	app, err := streams.NewApp(topology, streams.Config{ApplicationID: "checkout", Brokers: brokers, StateDir: stateDir, ExactlyOnce: true,
		CommitInterval: 500 * time.Millisecond, RepartitionPurgeInterval: 2 * time.Second, EmitInterval: -1,
		OnRestoreEnd: func(task streams.TaskID, _ int, _ time.Duration) { log.Println("started", task) }})
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	return app.Run(ctx)
}
