// Command expiring runs the topology expiringStores of internal/apitest/app_trim_test.go. It also builds with the library of a
// release.
//
//	expiring BROKER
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
	"github.com/gregorhq/gregor/streams/serde"
)

var plain = serde.String

func topic(name string) streams.Topic[string, string] { return streams.NewTopic(name, plain, plain) }

func toResults(kind string, counted *streams.Table[streams.Windowed[string], int64]) {
	named := streams.ToStreamWithKey(counted, func(w streams.Windowed[string]) string { return fmt.Sprint(kind, w.Key, "@", w.Start.UnixMilli()) })
	streams.MapValues(named, func(n int64) string { return fmt.Sprint(n) }).To(topic("results"))
}

func build() (*streams.Topology, error) {
	b := streams.NewBuilder()
	events := streams.StreamFrom(b, topic("events"))
	windows, sessions := streams.NewWindowStore("windows", plain, serde.Int64), streams.NewSessionStore("sessions", plain, serde.Int64)
	toResults("window ", streams.CountByWindow(events.GroupByKey().WindowedBy(streams.Tumbling(time.Minute).WithGrace(0)), windows))
	toResults("session ", streams.CountBySession(events.GroupByKey().WindowedBySession(streams.Sessions(time.Minute).WithGrace(0)),
		sessions))
	near := streams.JoinWindow{Before: 20 * time.Second, After: 20 * time.Second, Grace: 20 * time.Second}
	first := func(_, event, _ string) string { return event }
	streams.JoinStreams(events, streams.StreamFrom(b, topic("others")), near, first, streams.WithStoreName("j")).To(topic("results"))
	rows := streams.TableFrom(b, topic("rows"), streams.NewKVStore("versions", plain, plain).WithHistory(time.Minute))
	found := streams.JoinStreamTable(streams.StreamFrom(b, topic("lookups")), rows, func(_, name, row string) string { return name + "=" + row })
	streams.SelectKey(found, func(_, result string) string { return strings.Split(result, "=")[0] }).To(topic("results"))
	return b.Build()
}

func main() {
	topology, err := build()
	if err != nil {
		log.Fatal(err)
	}
	app, err := streams.NewApp(topology, streams.Config{ApplicationID: "app", Brokers: os.Args[1:2], CommitInterval: 100 * time.Millisecond})
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := app.Run(ctx); err != nil {
		log.Fatal(err)
	}
}
