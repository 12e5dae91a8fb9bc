//go:build integration

// Package scaleout measures how long records wait while a stream application gains an instance with a slow network.
package scaleout

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
	"github.com/gregorhq/gregor/streams/serde"
)

const (
	tasks   = 4
	rowSize = 1000
	period  = 50 * time.Millisecond // between the records of one task
)

var (
	state       = flag.Int("state", 40e6, "size of the state, in bytes")
	bandwidth   = flag.Int("bandwidth", 1e6, "bytes per second that the new instance can receive")
	standbys    = flag.Int("standbys", 0, "standbys of each task; the application starts with one instance more than that")
	atLeastOnce = flag.Bool("at-least-once", false, "run without transactions")
)

func TestScaleOut(t *testing.T) {
	for name, protocol := range map[string]streams.GroupProtocol{"streams": streams.StreamsProtocol, "classic": streams.ClassicProtocol} {
		memory := streams.NewKVStore("rows", serde.String, serde.String)
		t.Run(name+"/memory", func(t *testing.T) { measure(t, protocol, memory) })
		t.Run(name+"/disk", func(t *testing.T) { measure(t, protocol, memory.WithBackend(diskstore.Pebble)) })
	}
}

func measure(t *testing.T, protocol streams.GroupProtocol, store streams.KVStore[string, string]) {
	t.Parallel()
	broker := gregortest.Start(t).Addr()
	client := prepare(t, broker)
	config := streams.Config{ApplicationID: "app", Brokers: []string{broker}, GroupProtocol: protocol, Standbys: *standbys,
		AtLeastOnce: *atLeastOnce}
	var apps []*streams.App
	for range 1 + *standbys {
		apps = append(apps, start(t, config, store))
	}
	awaitBalance(t, apps)
	finish := probe(t, client)
	began := time.Now()
	config.ClientOptions = []kgo.Opt{kgo.Dialer(new(link).dial)}
	loads := awaitBalance(t, append(apps, start(t, config, store)))
	took := time.Since(began)
	time.Sleep(2 * time.Second)
	t.Logf("longest delay %.1f s; tasks %v after %.0f s", finish().Seconds(), loads, took.Seconds())
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// prepare creates the topics and the state. The client that it returns reads the results.
func prepare(t *testing.T, broker string) *kgo.Client {
	const changelog = "app-rows-changelog"
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)))
	check(t, err)
	t.Cleanup(client.Close)
	for topic, policy := range map[string]string{"in": "delete", "out": "delete", changelog: "compact"} {
		_, err := kadm.NewClient(client).CreateTopic(t.Context(), tasks, 1, map[string]*string{"cleanup.policy": &policy}, topic)
		check(t, err)
	}
	client.AddConsumeTopics("out")
	var sent kgo.FirstErrPromise
	for i := range *state / rowSize {
		client.Produce(t.Context(), row(changelog, i), sent.Promise())
	}
	check(t, sent.Err())
	return client
}

// row returns a record that hardly compresses.
func row(topic string, n int) *kgo.Record {
	value, random := make([]byte, rowSize), rand.New(rand.NewPCG(uint64(n), 0))
	for i := range value {
		value[i] = byte('!' + random.IntN(90))
	}
	return &kgo.Record{Topic: topic, Key: fmt.Append(nil, n), Value: value}
}

func start(t *testing.T, config streams.Config, store streams.KVStore[string, string]) *streams.App {
	b := streams.NewBuilder()
	streams.StreamFrom(b, streams.NewTopic("in", serde.String, serde.String)).GroupByKey().
		Reduce(func(_, latest string) string { return latest }, store).
		ToStream().To(streams.NewTopic("out", serde.String, serde.String))
	topology, err := b.Build()
	check(t, err)
	config.StateDir = t.TempDir()
	app, err := streams.NewApp(topology, config)
	check(t, err)
	var running sync.WaitGroup
	running.Go(func() {
		if err := app.Run(t.Context()); t.Context().Err() == nil {
			t.Errorf("an instance has stopped: %v", err)
		}
	})
	t.Cleanup(running.Wait)
	return app
}

func awaitBalance(t *testing.T, apps []*streams.App) []int {
	loads := make([]int, len(apps))
	for ; !t.Failed(); time.Sleep(period) {
		running := 0
		for i, app := range apps {
			loads[i] = len(app.Tasks())
			running += loads[i]
		}
		if running == tasks && slices.Max(loads)-slices.Min(loads) <= 1 {
			return loads
		}
	}
	t.FailNow()
	return nil
}

// probe sends records until finish is called, which waits for all results and returns the longest delay.
func probe(t *testing.T, client *kgo.Client) (finish func() time.Duration) {
	sending, stop := context.WithCancel(t.Context())
	var longest time.Duration
	var probing sync.WaitGroup
	probing.Go(func() {
		sentAt := map[string]time.Time{}
		for n, began := 0, time.Now(); t.Context().Err() == nil && (sending.Err() == nil || len(sentAt) > 0); {
			for ; sending.Err() == nil && n < tasks*int(time.Since(began)/period); n++ {
				r := row("in", n)
				sentAt[string(r.Key)] = time.Now()
				client.Produce(t.Context(), r, nil)
			}
			wait, cancel := context.WithTimeout(t.Context(), period)
			for _, r := range client.PollFetches(wait).Records() {
				if at, isFirst := sentAt[string(r.Key)]; isFirst {
					longest = max(longest, time.Since(at))
					delete(sentAt, string(r.Key))
				}
			}
			cancel()
		}
	})
	return func() time.Duration {
		stop()
		probing.Wait()
		return longest
	}
}

// link is a network whose connections share the bandwidth.
type link struct {
	mu     sync.Mutex
	freeAt time.Time
}

func (l *link) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return slowConn{conn, l}, nil
}

// carry returns when n more bytes will have arrived.
func (l *link) carry(n int) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	wait := max(time.Until(l.freeAt), 0) + time.Duration(n)*time.Second/time.Duration(*bandwidth)
	l.freeAt = time.Now().Add(wait)
	return l.freeAt
}

type slowConn struct {
	net.Conn
	link *link
}

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), 16<<10)])
	time.Sleep(time.Until(c.link.carry(n)))
	return n, err
}
