package timemerge

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/internal/engine"
)

func TestTimeMergePausesAPartitionThatIsAhead(t *testing.T) {
	client, err := kgo.NewClient(kgo.ConsumePartitions(nil))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	m, left := &Merge{client: client}, brokers.Unread{}
	left.Add(engine.Partition{Topic: "g", Number: 0}, 0, 1)
	left.Add(engine.Partition{Topic: "g", Number: 1}, 0, 2)
	var got []int64
	fetch := func(r *kgo.Record, at int64) (paused []int32) {
		r.Topic, r.Timestamp = "g", time.UnixMilli(at)
		m.Add(kgo.FetchTopicPartition{Topic: "g", FetchPartition: kgo.FetchPartition{Partition: r.Partition, Records: []*kgo.Record{r}}})
		left.Advance(r)
		_ = m.Release(left, func(r *kgo.Record) error {
			got = append(got, r.Timestamp.UnixMilli())
			return nil
		})
		return client.PauseFetchPartitions(nil)["g"]
	}
	if paused := fetch(&kgo.Record{Partition: 1, Value: make([]byte, maxMergeBytes)}, 5); !slices.Equal(paused, []int32{1}) {
		t.Errorf("got the paused partitions %v", paused)
	}
	if paused := fetch(&kgo.Record{Partition: 0}, 1); len(paused) > 0 {
		t.Errorf("%v are still paused", paused)
	}
	if fetch(&kgo.Record{Partition: 1, Offset: 1}, 3); !slices.Equal(got, []int64{1, 5, 3}) {
		t.Errorf("got the timestamps %v", got)
	}
}
