package worker_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

type putFunc func(context.Context, []*connect.Record) error

func (f putFunc) Put(ctx context.Context, records []*connect.Record) error { return f(ctx, records) }
func (putFunc) Close() error                                               { return nil }

func (f putFunc) plugin() *connect.Plugin {
	return &connect.Plugin{Class: "Func", Sink: func(context.Context, connect.Config) (connect.Sink, error) { return f, nil }}
}

// fill creates a topic with the same number of records in each partition.
func fill(t *testing.T, client *kgo.Client, topic string, partitions int32, records int) {
	t.Helper()
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), partitions, 1, nil, topic); err != nil {
		t.Fatal(err)
	}
	var all []*kgo.Record
	for i := range records * int(partitions) {
		all = append(all, &kgo.Record{Topic: topic, Partition: int32(i) % partitions, Value: []byte("v")})
	}
	if err := client.ProduceSync(t.Context(), all...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

var manual = kgo.RecordPartitioner(kgo.ManualPartitioner())

// webhook takes some time for each record of a partition, and notes the records that repeat or skip others.
type webhook struct {
	delay atomic.Int64

	mu            sync.Mutex
	next          map[int32]int64
	calls, widest int
	wrong         []string
}

func (w *webhook) put(ctx context.Context, records []*connect.Record) error {
	w.mu.Lock()
	depths := map[int32]int{}
	for _, r := range records {
		if *r.Offset != w.next[*r.Partition] {
			w.wrong = append(w.wrong, fmt.Sprintf("offset %d in place of %d", *r.Offset, w.next[*r.Partition]))
		}
		w.next[*r.Partition] = *r.Offset + 1
		depths[*r.Partition]++
	}
	w.calls, w.widest = w.calls+len(records), max(w.widest, len(depths))
	w.mu.Unlock()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(time.Duration(w.delay.Load()) * time.Duration(len(records)/len(depths))):
		return nil
	}
}

func (w *webhook) await(t *testing.T, done func() bool) {
	t.Helper()
	var state string
	eventually(t, func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		state = fmt.Sprintf("%d calls, at most %d at once; %v", w.calls, w.widest, w.wrong)
		return done() && len(w.wrong) == 0
	}, func() string { return state })
}

func TestSlowSinkGetsAllPartitionsAndRepeatsNothingAfterStopOrRebalance(t *testing.T) {
	hook := &webhook{next: map[int32]int64{}}
	hook.delay.Store(int64(100 * time.Millisecond))
	g := newGapTest(t, putFunc(hook.put).plugin())
	fill(t, g.client(manual), "calls", 6, 10_000)
	g.until("POST", "/connectors", connector("sink", "Func", "topics", "calls"), "201")
	hook.await(t, func() bool { return hook.widest == 6 })
	g.whileStopped(func() {})
	g.until("PUT", "/connectors/sink/config", `{"connector.class":"Func","topics":"calls","tasks.max":"3"}`, "200")
	hook.await(t, func() bool { return hook.calls > 400 })
	hook.delay.Store(0)
	hook.await(t, func() bool { return hook.calls == 60_000 })
}

func TestSlowSinkGetsWhatItsTaskHasReadBeforeAGap(t *testing.T) {
	hook := &webhook{next: map[int32]int64{}}
	hook.delay.Store(int64(20 * time.Millisecond))
	g := newGapTest(t, putFunc(hook.put).plugin())
	fill(t, g.client(manual), "calls", 1, 300)
	g.until("POST", "/connectors", connector("sink", "Func", "topics", "calls"), "201")
	hook.await(t, func() bool { return hook.calls > 0 })
	g.must(g.cluster.DeleteTopic(t.Context(), "calls"))
	g.must(g.cluster.CreateTopic(t.Context(), 1, 1, nil, "calls"))
	hook.await(t, func() bool { return hook.calls == 300 })
}

// requestCounter counts the requests of a sink's own client.
type requestCounter [kmsg.MaxKey + 1]atomic.Int64

func (c *requestCounter) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	c[key].Add(1)
}

func startCounted(t *testing.T, broker string, sink putFunc) (*testWorker, *requestCounter) {
	requests := new(requestCounter)
	return startWorkerWith(t, func(o *worker.Options) {
		dial := o.Client
		o.Plugins = append(o.Plugins, sink.plugin())
		o.Client = func(options ...kgo.Opt) (*kgo.Client, error) {
			if slices.ContainsFunc(options, func(o kgo.Opt) bool { _, ok := o.(kgo.GroupOpt); return ok }) {
				options = append(options, kgo.WithHooks(requests))
			}
			return dial(options...)
		}
	}, broker), requests
}

func TestGrowthOfRequestsForDeadLetters(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t).Addr()
	client := newClient(t, broker, manual)
	w, requests := startCounted(t, broker, func(_ context.Context, records []*connect.Record) error {
		rejected := connect.Rejected{}
		for i := range records {
			rejected[i] = errors.New("no")
		}
		return rejected
	})
	for _, letters := range []int{100, 1000} {
		topic := fmt.Sprint("t", letters)
		fill(t, client, topic, 1, letters)
		w.until("POST", "/connectors", connector(topic, "Func", "topics", topic, "errors.tolerance", "all",
			"errors.deadletterqueue.topic.name", topic+"-failed"), "201")
		w.until("GET", "/connectors/"+topic+"/offsets", "", fmt.Sprintf(`"kafka_offset":%d}`, letters))
		ends, err := kadm.NewClient(client).ListEndOffsets(t.Context(), topic+"-failed")
		if stored, sent := ends[topic+"-failed"][0].Offset, requests[kmsg.Produce].Swap(0); stored != int64(letters) || sent > 50 {
			t.Errorf("%d of %d dead letters were stored, in %d requests: %v", stored, letters, sent, err)
		}
	}
}

func TestGrowthOfRequestsForACommit(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t).Addr()
	client := newClient(t, broker, manual, kgo.MetadataMinAge(10*time.Millisecond))
	w, requests := startCounted(t, broker, func(context.Context, []*connect.Record) error { return nil })
	for _, topics := range []int{10, 80} {
		name := fmt.Sprint("of", topics)
		for i := range topics {
			fill(t, client, fmt.Sprint(name, "-", i), 1, 1)
		}
		w.until("POST", "/connectors", connector(name, "Func", "topics.regex", name+"-.*"), "201")
		var offsets string
		eventually(t, func() bool {
			_, offsets = w.call("GET", "/connectors/"+name+"/offsets", "")
			return strings.Count(offsets, `"kafka_offset":1}`) == topics
		}, func() string { return offsets })
		w.until("DELETE", "/connectors/"+name, "", "204")
		if sent := requests[kmsg.Metadata].Swap(0); sent > 40 {
			t.Errorf("%d requests for metadata with %d topics", sent, topics)
		}
	}
}
