package mirror_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/mirror"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/test/harness/relay"
)

// The source answers all small requests, so it is not silent.
func TestLagWithoutProgressShowsInStatus(t *testing.T) {
	t.Parallel()
	line := relay.Start(t, "")
	source, target := gregortest.Start(t, gregortest.With("advertised.listeners", "PLAINTEXT://"+line.Address)), gregortest.Start(t)
	line.Redirect(source.Addr())
	createTopic(t, source, "orders", 1)
	producer := client(t, source, kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, 500_000)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	line.CutAfter(200_000)
	url, _ := workertest.StartWith(t, target.Addr(), func(o *worker.Options) {
		o.Plugins, o.SilenceLimit = mirror.Plugins("1"), time.Second
	})
	connecttest.Create(t, url, "old", fast(source, "Mirror", nil))
	isReported := func() bool {
		var status any
		if err := workertest.Call("GET", url+"/connectors/old/status", nil, &status); err != nil {
			t.Fatal(err)
		}
		return strings.Contains(fmt.Sprint(status), "to send the records of orders-0")
	}
	connecttest.Eventually(t, isReported, "the status does not show the stall")
	line.CutAfter(0)
	consume(t, client(t, target, fromStart("orders")...), 1)
	connecttest.Eventually(t, func() bool { return !isReported() }, "the status still shows the stall")
}

func TestOutageNamesItsCause(t *testing.T) {
	t.Parallel()
	source := gregortest.Start(t)
	m := &migration{t: t, source: source, target: gregortest.Start(t)}
	createTopic(t, source, "orders", 1)
	produce(t, source, "orders", 1, 0, 20)
	m.url, _ = workertest.StartWith(t, m.target.Addr(), func(o *worker.Options) {
		o.Plugins, o.SilenceLimit = mirror.Plugins("1"), time.Second
	})
	connecttest.Create(t, m.url, "old", fast(source, "Mirror", nil))
	m.await("/offsets", `"offset":19`)
	source.Stop()
	m.await("/status", "the source cluster at", "connection refused")
}
