package buffers

import (
	"context"
	"errors"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
)

// The topic has records that do not compress, then some that expand a thousand times, and then tiny ones.
func TestFetchesFitHoweverTheyExpand(t *testing.T) {
	broker := kgo.SeedBrokers(gregortest.Start(t).Addr())
	producer, err := kgo.NewClient(broker, kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("in"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	var written int64
	write := func(batches, records int, value []byte) {
		for range batches {
			batch := make([]*kgo.Record, records)
			for i := range batch {
				batch[i] = &kgo.Record{Value: value}
			}
			if err := producer.ProduceSync(t.Context(), batch...).FirstErr(); err != nil {
				t.Fatal(err)
			}
			written += int64(records)
		}
	}
	noise := make([]byte, 100_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	write(20, 1, noise)
	write(100, 1, make([]byte, 100_000))
	write(40, 500, nil)

	share := join(t, NewPool(8<<20))
	reader, err := share.NewReader(Input, producer, broker, kgo.ConsumeTopics("in"))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	const batch = 110_000
	var next int64
	oversized := 0
	for next < written {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err(); err != nil && !errors.Is(err, errLater) {
			t.Fatal(err)
		}
		var size int64
		for r := range fetches.RecordsAll() {
			if r.Offset != next {
				t.Fatalf("got offset %d, want %d", r.Offset, next)
			}
			next, size = next+1, size+SizeOf(r.Key, r.Value, r.Headers)
		}
		if size > (fetchesPerPoll+1)*share.Limit().Fetch()+batch {
			t.Errorf("the fetch before offset %d has %d bytes", next, size)
		}
		if size > 2*share.Limit().Fetch() {
			oversized++
		}
	}
	if oversized > 4 {
		t.Errorf("%d fetches were too large: the reader does not adapt", oversized)
	}
	if reader.Close(); len(share.readers) > 0 {
		t.Error("a closed reader still counts")
	}
}

func TestDetachKeepsNullAndEmptyApart(t *testing.T) {
	response := []byte("keyvalueheader")
	recordsOf := func(b []byte) []*kgo.Record {
		return []*kgo.Record{{Key: b[:3], Value: b[3:8], Headers: []kgo.RecordHeader{{Value: b[8:]}, {}}}, {Key: b[:0]}}
	}
	records := recordsOf(response)
	Detach(records)
	clear(response)
	if !reflect.DeepEqual(records, recordsOf([]byte("keyvalueheader"))) || cap(records[0].Key) != 3 {
		t.Errorf("got %+v and %+v", records[0], records[1])
	}
}
