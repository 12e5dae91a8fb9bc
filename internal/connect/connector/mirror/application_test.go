package mirror_test

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

// countClicks runs an application that counts clicks in windows of ten seconds, until it has counted the one at a given second and
// isDone returns true. It returns the count of that click's window.
func countClicks(t *testing.T, b broker, second int64, isDone func() bool) int64 {
	t.Helper()
	var count atomic.Int64
	builder := streams.NewBuilder()
	clicks := streams.GroupBy(streams.StreamFrom(builder, streams.NewTopic("clicks", serde.String, serde.String)),
		func(_, user string) string { return user })
	counts := streams.CountByWindow(clicks.WindowedBy(streams.Tumbling(10*time.Second).WithGrace(0)),
		streams.NewWindowStore("counts", serde.String, serde.Int64))
	counts.ToStream().ForEach(func(w streams.Windowed[string], n int64) {
		if w.Start.Unix() == clickTime(second).Truncate(10*time.Second).Unix() {
			count.Store(n)
		}
	})
	topology, err := builder.Build()
	if err != nil {
		t.Fatal(err)
	}
	app, err := streams.NewApp(topology, streams.Config{ApplicationID: "my-app", Brokers: []string{b.Addr()}, StateDir: t.TempDir(),
		CommitInterval: 20 * time.Millisecond, RepartitionPurgeInterval: time.Millisecond, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- app.Run(ctx) }()
	connecttest.Eventually(t, func() bool { return len(ended) > 0 || count.Load() > 0 && isDone() }, "the application does not finish")
	stop()
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	return count.Load()
}

func clickTime(second int64) time.Time { return time.Unix(1_700_000_000+second, 0) }

// click writes a click for each second in [from, to).
func click(t *testing.T, b broker, from, to int64) {
	t.Helper()
	var clicks []*kgo.Record
	for second := from; second < to; second++ {
		clicks = append(clicks, &kgo.Record{Topic: "clicks", Key: []byte("page"), Value: []byte("ann"), Timestamp: clickTime(second)})
	}
	if err := client(t, b).ProduceSync(t.Context(), clicks...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func TestApplicationMovesAfterItsTrims(t *testing.T) {
	t.Parallel()
	m := migrate(t, gregortest.Start(t))
	createTopic(t, m.source, "clicks", 1, "retention.ms", "-1")
	source := kadm.NewClient(client(t, m.source))
	const repartition = "my-app-counts-repartition"
	hasTrimmed := func(purged, expired int64) func() bool {
		return func() bool {
			starts, _ := source.ListStartOffsets(t.Context(), changelog, repartition) // fails until the topics exist
			return starts[repartition][0].Offset >= purged && starts[changelog][0].Offset >= expired
		}
	}
	click(t, m.source, 0, 5)
	countClicks(t, m.source, 4, hasTrimmed(5, 0))
	m.await("/offsets", changelog, repartition)
	m.stop()
	click(t, m.source, 5, 1005)
	countClicks(t, m.source, 1004, hasTrimmed(1005, 10))
	m.call("PUT", "/resume", nil)
	m.awaitComplete()
	m.stop()
	click(t, m.target, 1005, 1006)
	// A translated commit may repeat clicks, but none may be missing.
	if count := countClicks(t, m.target, 1005, func() bool { return true }); count < 6 {
		t.Errorf("the last window has %d clicks, want 6", count)
	}
}
