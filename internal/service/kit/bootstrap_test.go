package kit_test

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// A client that waits for the silent seed never gets on, because its dial has no timeout.
func TestClientPassesOverASilentSeed(t *testing.T) {
	broker := gregortest.Start(t)
	const silent = "silent.invalid:9092"
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == silent {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	client, err := kit.NewClient(kgo.SeedBrokers(silent, broker.Addr()), kgo.Dialer(dial),
		kgo.DefaultProduceTopic("t"), kgo.AllowAutoTopicCreation(), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if seeds := client.OptValue(kgo.SeedBrokers).([]string); !slices.Equal(seeds, []string{broker.Addr()}) {
		t.Fatalf("the client has the seeds %v", seeds)
	}
	if err := client.ProduceSync(t.Context(), kgo.StringRecord("hello")).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func TestClientFindsAnotherSeedWhenItsOwnFails(t *testing.T) {
	broker := gregortest.Start(t)
	var works atomic.Value // the only seed that does
	works.Store("a.invalid:9092")
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		if address != works.Load() {
			return nil, &net.OpError{Op: "dial", Err: net.ErrClosed}
		}
		return new(net.Dialer).DialContext(ctx, network, broker.Addr())
	}
	client, err := kit.NewClient(kgo.SeedBrokers("a.invalid:9092", "b.invalid:9092"), kgo.Dialer(dial))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	works.Store("b.invalid:9092")
	for {
		if _, err := client.SeedBrokers()[0].Request(t.Context(), kmsg.NewPtrApiVersionsRequest()); err == nil {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}
