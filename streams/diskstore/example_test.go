package diskstore_test

import (
	"context"
	"log"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
	"github.com/gregorhq/gregor/streams/serde"
)

// This app counts records by key and keeps the counts on disk.
func Example() {
	events := streams.NewTopic("events", serde.String, serde.Bytes)
	counts := streams.NewKVStore("counts", serde.String, serde.Int64).WithBackend(diskstore.Pebble)

	b := streams.NewBuilder()
	streams.StreamFrom(b, events).GroupByKey().Count(counts)
	topology, err := b.Build()
	if err != nil {
		log.Fatal(err)
	}
	app, err := streams.NewApp(topology, streams.Config{
		ApplicationID: "event-counts",
		Brokers:       []string{"localhost:9092"},
		StateDir:      "/var/lib/event-counts",
	})
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(app.Run(context.Background()))
}
