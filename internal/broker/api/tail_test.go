package api_test

import (
	"math"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// A fetch at the end of the log returns as soon as a record is appended, whether the fetch is already waiting or
// arrives together with the record.
func TestFetchAtEndReturnsAfterEveryAppend(t *testing.T) {
	t.Parallel()
	for name, options := range map[string][]gregortest.Option{"memory": nil, "disk": {gregortest.OnDisk(t.TempDir())}} {
		t.Run(name, func(t *testing.T) {
			p := connect(t, gregortest.Start(t, options...))
			p.createTopic("t", 1)
			producer := connect(t, p.broker)
			for i := range int64(300) {
				req := fetchFrom(11, "t", kafka.TopicID{}, 0, i)
				req.MaxWaitMillis = math.MaxInt32 // only the record can end the wait
				correlation := p.send(req)
				if i%3 == 0 {
					time.Sleep(time.Millisecond) // give the fetch time to start waiting
				}
				producer.produce("t", 0, batchOf(record.DefaultBatchOptions(), "v"))
				got := p.receive(req, correlation).(*kmsg.FetchResponse).Topics[0].Partitions[0]
				if len(got.RecordBatches) == 0 {
					t.Fatalf("fetch %d has no records", i)
				}
			}
		})
	}
}
