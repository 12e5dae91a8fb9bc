package httpsink_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/httpsink"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/test/harness"
)

// BenchmarkWebhook has six partitions and an endpoint that takes 100 ms. It times 900 calls, and then restarts the worker.
func BenchmarkWebhook(b *testing.B) {
	for _, backlog := range []int{200, 10_000} {
		b.Run(fmt.Sprint(backlog), func(b *testing.B) { callWebhook(b, backlog) })
	}
}

func callWebhook(b *testing.B, backlog int) {
	const partitions, timed = 6, 900
	check := func(_ any, err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	var calls, repeats atomic.Int64
	var seen sync.Map
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if _, isRepeat := seen.LoadOrStore(string(body), true); isRepeat {
			repeats.Add(1)
		}
		calls.Add(1)
		time.Sleep(100 * time.Millisecond)
	}))
	b.Cleanup(endpoint.Close)
	await := func(n int64) time.Time {
		check(nil, harness.AwaitEvery(b.Context(), 10*time.Millisecond, 5*time.Minute, harness.Until("calls", func() bool { return calls.Load() >= n })))
		return time.Now()
	}
	broker := gregortest.Start(b).Addr()
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	check(nil, err)
	defer client.Close()
	check(kadm.NewClient(client).CreateTopic(b.Context(), partitions, 1, nil, "t"))
	for i := range partitions * backlog {
		client.Produce(b.Context(), &kgo.Record{Topic: "t", Partition: int32(i % partitions), Value: fmt.Append(nil, i)}, nil)
	}
	check(nil, client.Flush(b.Context()))
	url, stop := workertest.Start(b, broker, httpsink.Plugins("1")...)
	config := map[string]string{"connector.class": "HttpSinkConnector", "topics": "t", "http.url": endpoint.URL, "value.converter": "StringConverter"}
	check(nil, workertest.Call("PUT", url+"/connectors/hook/config", config, nil))
	start := await(1)
	b.ReportMetric(timed/await(timed).Sub(start).Seconds(), "calls/s")
	stop()
	workertest.Start(b, broker, httpsink.Plugins("1")...)
	await(1200)
	b.ReportMetric(float64(repeats.Load()), "repeats")
}
