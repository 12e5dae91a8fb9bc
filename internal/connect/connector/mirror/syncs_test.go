package mirror

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// TestSyncsForManyPartitions writes more offset syncs at once than the Kafka client can buffer.
func TestSyncsForManyPartitions(t *testing.T) {
	t.Parallel()
	const partitions = 60_000
	client, err := kgo.NewClient(kgo.SeedBrokers(gregortest.Start(t).Addr()), kgo.ManualFlushing())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := createTopic(t.Context(), client, "syncs", -1); err != nil {
		t.Fatal(err)
	}
	w := newSyncWriter(client, "syncs", 100)
	for i := range partitions {
		w.add(admin.TopicPartition{Topic: "orders", Partition: int32(i)}, offsetSync{1, 1})
	}
	for complete := false; !complete; {
		complete = w.flush()
		if err := client.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.err(); err != nil {
		t.Error(err)
	}
	ends, err := admin.New(client, time.Minute).EndOffsets(t.Context(), "syncs")
	if err != nil {
		t.Fatal(err)
	}
	if n, err := ends.Of("syncs", 0); n != partitions || err != nil {
		t.Errorf("there are %d syncs, want %d: %v", n, partitions, err)
	}
}
