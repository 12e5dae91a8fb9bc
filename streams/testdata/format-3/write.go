// Command write stores the state of an application. Run it in a checkout of commit 8712d73b, with the address of an empty
// broker and the directory to write to.
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
	"github.com/gregorhq/gregor/streams/serde"
)

type record struct {
	Topic      string
	Key, Value []byte
	Timestamp  time.Time
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	ctx, broker, dir := context.Background(), os.Args[1], os.Args[2]
	client := must(kgo.NewClient(kgo.SeedBrokers(broker)))
	admin := kadm.NewClient(client)
	must(admin.CreateTopic(ctx, 1, 1, map[string]*string{"retention.ms": new("-1")}, "in"))
	seconds := []int64{1, 2, 3, 600, 601}
	for i, key := range "aaaba" {
		r := &kgo.Record{Topic: "in", Key: []byte(string(key)), Value: []byte("v"), Timestamp: time.Unix(seconds[i], 0)}
		must(client.ProduceSync(ctx, r).First())
	}

	b := streams.NewBuilder(streams.WithDefaultBackend(diskstore.Pebble))
	grouped := streams.StreamFrom(b, streams.NewTopic("in", serde.String, serde.String)).GroupByKey()
	grouped.Count(streams.NewKVStore("total", serde.String, serde.Int64))
	streams.CountByWindow(grouped.WindowedBy(streams.Tumbling(time.Minute)), streams.NewWindowStore("n", serde.String, serde.Int64))
	config := streams.Config{ApplicationID: "app", Brokers: []string{broker}, StateDir: filepath.Join(dir, "state")}
	running, stop := context.WithTimeout(ctx, 10*time.Second)
	defer stop()
	must(0, must(streams.NewApp(must(b.Build()), config)).Run(running))

	client.AddConsumeTopics("in", "app-total-changelog", "app-n-changelog")
	var records []record
	for len(records) < 3*len(seconds) {
		for _, r := range client.PollFetches(ctx).Records() {
			records = append(records, record{r.Topic, r.Key, r.Value, r.Timestamp})
		}
	}
	cluster := map[string]any{"Records": records, "Offsets": must(admin.FetchOffsets(ctx, "app")).Offsets()}
	must(0, os.WriteFile(filepath.Join(dir, "cluster.json"), must(json.Marshal(cluster)), 0o644))
}
