package worker_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

// TestOnlyInvalidRecordsAreRejected writes records to a compacted topic, which rejects records without a key.
func TestOnlyInvalidRecordsAreRejected(t *testing.T) {
	t.Parallel()
	client, err := kgo.NewClient(kgo.SeedBrokers(gregortest.Start(t).Addr()), kgo.RecordPartitioner(worker.NewPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	compact := "compact"
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": &compact}, "compacted"); err != nil {
		t.Fatal(err)
	}
	var records []*kgo.Record
	for i := range 20 {
		r := &kgo.Record{Topic: "compacted", Partition: -1, Value: []byte("x")}
		if i%10 != 3 {
			r.Key = fmt.Append(nil, i)
		}
		records = append(records, r)
	}
	rejected, err := worker.Produce(t.Context(), client, records)
	if err != nil {
		t.Fatal(err)
	}
	for i, r := range records {
		if invalid := i%10 == 3; invalid != errors.Is(rejected[r], kerr.InvalidRecord) {
			t.Errorf("record %d: %v", i, rejected[r])
		}
	}
}

// TestProduceDoesNotLinger checks that produce sends a batch immediately, since no more records can follow.
func TestProduceDoesNotLinger(t *testing.T) {
	t.Parallel()
	client, err := kgo.NewClient(kgo.SeedBrokers(gregortest.Start(t).Addr()), kgo.ProducerLinger(time.Minute), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	started := time.Now()
	for range 2 { // the client has no topic metadata until the second call
		if _, err := worker.Produce(t.Context(), client, []*kgo.Record{{Topic: "orders"}}); err != nil {
			t.Fatal(err)
		}
	}
	if time.Since(started) >= time.Minute {
		t.Error("the client waited for more records")
	}
}

// afterWrite is a hook that the client calls when a record has been acknowledged, before the producer learns of it.
type afterWrite func(*kgo.Record)

func (f afterWrite) OnProduceRecordUnbuffered(r *kgo.Record, _ error) { f(r) }

// TestStoppingSourceStoresThePositionOfItsBatch stops a worker between a batch's records and its position.
func TestStoppingSourceStoresThePositionOfItsBatch(t *testing.T) {
	t.Parallel()
	broker, in := gregortest.Start(t).Addr(), filepath.Join(t.TempDir(), "in")
	appendTo(t, in, lines(0, 1))
	written, taskContext := make(chan struct{}), make(chan context.Context, 1)
	first := startWorkerWith(t, func(o *worker.Options) {
		o.ExactlyOnce = false
		newSource, newClient := o.Plugins[0].Source, o.Client
		o.Plugins[0].Source = func(ctx context.Context, c connect.Config, p func(map[string]any) map[string]any) (connect.Source, error) {
			taskContext <- ctx
			return newSource(ctx, c, p)
		}
		o.Client = func(options ...kgo.Opt) (*kgo.Client, error) {
			return newClient(append(options, kgo.WithHooks(afterWrite(func(r *kgo.Record) {
				if r.Topic == "lines" {
					close(written)
					<-(<-taskContext).Done()
				}
			})))...)
		}
	}, broker)
	first.until("POST", "/connectors", connector("in", "FileStreamSource", "file", in, "topic", "lines"), "201")
	<-written
	first.stop()

	second, out := startWorker(t, broker), filepath.Join(t.TempDir(), "out")
	appendTo(t, in, lines(1, 2))
	second.until("POST", "/connectors", connector("out", "FileStreamSink", "file", out, "topics", "lines"), "201")
	waitForFile(t, out, lines(0, 2))
}
