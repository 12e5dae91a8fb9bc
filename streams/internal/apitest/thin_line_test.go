package streams_test

import (
	"context"
	"crypto/rand"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/relay"
)

func TestRestoreOverThinLineDownloadsOnce(t *testing.T) {
	t.Parallel()
	line := relay.Start(t, "")
	line.Redirect(gregortest.Start(t, gregortest.With("advertised.listeners", "PLAINTEXT://"+line.Address)).Addr())
	client, err := kgo.NewClient(kgo.SeedBrokers(line.Address), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	value := make([]byte, 900_000)
	rand.Read(value)
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Key: []byte("k"), Value: value}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	runUntilRowIsStored(t, line.Address)
	_, before := line.Bytes()
	line.SetBandwidth(400_000)
	runUntilRowIsStored(t, line.Address)
	if _, after := line.Bytes(); after-before > int64(len(value))*3/2 {
		t.Errorf("downloaded %d bytes for a row of %d", after-before, len(value))
	}
}

func runUntilRowIsStored(t *testing.T, broker string) {
	b, rows := streams.NewBuilder(), streams.NewKVStore("rows", serde.String, serde.Bytes)
	streams.StreamFrom(b, streams.NewTopic("in", serde.String, serde.Bytes)).ToTable(rows)
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	app, err := streams.NewApp(topology, streams.Config{ApplicationID: "far", Brokers: []string{broker}, CommitInterval: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- app.Run(ctx) }()
	harness.Eventually(t, "the store has the row", func() bool {
		_, isStored, _ := rows.Query(app, "k")
		return isStored
	})
	stop()
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
}
