package gregortest_test

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
)

// TestConsumerProtocol consumes a topic with members that use the consumer protocol (KIP-848). Members join and leave.
// Each record must be consumed, and no partition may be assigned to two members at the same time.
func TestConsumerProtocol(t *testing.T) {
	t.Parallel()
	const partitions, records = 8, 2000
	broker := gregortest.Start(t, gregortest.With("num.partitions", fmt.Sprint(partitions)), gregortest.With("offsets.topic.num.partitions", "1"),
		gregortest.With("group.consumer.heartbeat.interval.ms", "50"),
		gregortest.With("group.consumer.assignment.interval.ms", "10"))
	source, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("t"),
		kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	g := &groupOfConsumers{t: t, seeds: []string{broker.Addr()}, owners: map[int32]int{}, consumed: map[string]bool{}}
	produce := func(from, to int) {
		for i := from; i < to; i++ {
			source.Produce(t.Context(), &kgo.Record{Key: fmt.Append(nil, i), Value: fmt.Append(nil, i)}, nil)
		}
		if err := source.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	produce(0, records/2)
	first := g.start(1)
	g.waitFor("one member with all partitions", func() bool { return maps.Equal(g.loads(), map[int]int{1: partitions}) })
	second, third := g.start(2), g.start(3)
	g.waitFor("three members", func() bool { return len(g.loads()) == 3 && g.loads()[1] < 4 && g.loads()[2] < 4 && g.loads()[3] < 4 })
	first()
	g.waitFor("two members", func() bool { return maps.Equal(g.loads(), map[int]int{2: partitions / 2, 3: partitions / 2}) })
	produce(records/2, records)
	g.waitFor("all records", func() bool { return len(g.consumed) == records })
	if kind := groupType(t, source); kind != "consumer" {
		t.Errorf("group type is %q, want consumer", kind)
	}
	second()
	third()
}

// TestConsumerProtocolSurvivesRestarts restarts every broker in a cluster while a group is consuming.
func TestConsumerProtocolSurvivesRestarts(t *testing.T) {
	t.Parallel()
	const partitions, records = 6, 1500
	cluster := gregortest.StartCluster(t, 3, gregortest.With("num.partitions", fmt.Sprint(partitions)), gregortest.With("offsets.topic.num.partitions", "3"),
		gregortest.With("group.consumer.heartbeat.interval.ms", "50"), gregortest.With("group.consumer.assignment.interval.ms", "10"))
	source, err := kgo.NewClient(kgo.AlwaysRetryEOF(), kgo.SeedBrokers(cluster.Seeds()...), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("t"),
		kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	g := &groupOfConsumers{t: t, seeds: cluster.Seeds(), owners: map[int32]int{}, consumed: map[string]bool{}}
	for i := range records {
		if i%(records/4) == 0 && i > 0 {
			cluster.Brokers[i/(records/4)-1].Restart()
		}
		if i == 1 {
			defer g.start(1)()
			defer g.start(2)()
		}
		if err := source.ProduceSync(t.Context(), &kgo.Record{Key: fmt.Append(nil, i), Value: fmt.Append(nil, i)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	g.waitFor("all records", func() bool { return len(g.consumed) == records })
	g.waitFor("two members", func() bool { return maps.Equal(g.loads(), map[int]int{1: partitions / 2, 2: partitions / 2}) })
}

// TestGroupChangesProtocol replaces the members of a running group one by one. It first replaces classic members with
// members that use the consumer protocol, and then switches back. At least one member must be consuming at all times.
func TestGroupChangesProtocol(t *testing.T) {
	t.Parallel()
	const partitions = 6
	broker := gregortest.Start(t, gregortest.With("num.partitions", fmt.Sprint(partitions)), gregortest.With("offsets.topic.num.partitions", "1"),
		gregortest.With("group.consumer.heartbeat.interval.ms", "50"), gregortest.With("group.consumer.assignment.interval.ms", "10"))
	source, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("t"),
		kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	g := &groupOfConsumers{t: t, seeds: []string{broker.Addr()}, owners: map[int32]int{}, consumed: map[string]bool{}}
	produced := 0
	readsAll := func(members ...int) {
		t.Helper()
		for range 300 {
			produced++
			source.Produce(t.Context(), &kgo.Record{Key: fmt.Append(nil, produced), Value: fmt.Append(nil, produced)}, nil)
		}
		g.waitFor("all records", func() bool { return len(g.consumed) == produced })
		g.waitFor(fmt.Sprint("members ", members), func() bool {
			loads := g.loads()
			for _, m := range members {
				if loads[m] != partitions/len(members) {
					return false
				}
			}
			return len(loads) == len(members)
		})
	}
	classic := []kgo.Opt{kgo.Balancers(kgo.CooperativeStickyBalancer()), kgo.HeartbeatInterval(50 * time.Millisecond)}
	stop := []func(){g.start(1, classic...), g.start(2, classic...)}
	readsAll(1, 2)
	g.continuous.Store(true)
	for i, next := range []struct {
		kind string // the group type after the old member has left
		new  []kgo.Opt
	}{
		{"consumer", []kgo.Opt{kgo.ServerSideBalancer()}}, {"consumer", []kgo.Opt{kgo.ServerSideBalancer()}}, {"consumer", classic}, {"classic", classic},
	} {
		id := i + 3
		stop = append(stop, g.start(id, next.new...))
		readsAll(id-2, id-1, id)
		stop[0]()
		stop = stop[1:]
		readsAll(id-1, id)
		if kind := groupType(t, source); kind != next.kind {
			t.Errorf("after member %d joined, group type is %q, want %s", id, kind, next.kind)
		}
	}
	g.continuous.Store(false)
	stop[0]()
	stop[1]()
}

func groupType(t *testing.T, client *kgo.Client) string {
	resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(t.Context(), client)
	if err != nil || len(resp.Groups) != 1 {
		t.Fatalf("list groups: %v, %v", resp, err)
	}
	return resp.Groups[0].GroupType
}

// groupOfConsumers records which consumer owns each partition, and which records the group has consumed.
type groupOfConsumers struct {
	t     *testing.T
	seeds []string

	continuous atomic.Bool // while this is true, the test fails if all consumers have lost their partitions

	mu       sync.Mutex
	owners   map[int32]int // by partition
	consumed map[string]bool
}

// loads returns the number of partitions that each consumer owns. The caller must hold mu.
func (g *groupOfConsumers) loads() map[int]int {
	loads := map[int]int{}
	for _, owner := range g.owners {
		loads[owner]++
	}
	return loads
}

// waitFor waits until reached returns true. It holds mu while it calls reached.
func (g *groupOfConsumers) waitFor(what string, reached func() bool) {
	g.t.Helper()
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		g.mu.Lock()
		ok := reached()
		g.mu.Unlock()
		if ok {
			return
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.t.Fatalf("timed out waiting for %s: partitions per consumer: %v; records consumed: %d", what, g.loads(), len(g.consumed))
}

// start starts a consumer, which uses the consumer protocol unless options are given. The caller stops it by calling
// stop.
func (g *groupOfConsumers) start(id int, options ...kgo.Opt) (stop func()) {
	if options == nil {
		options = []kgo.Opt{kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer())}
	}
	assigned := func(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
		g.mu.Lock()
		defer g.mu.Unlock()
		for _, p := range topics["t"] {
			if owner := g.owners[p]; owner != 0 {
				g.t.Errorf("partition %d is assigned to consumers %d and %d", p, owner, id)
			}
			g.owners[p] = id
		}
	}
	revoked := func(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
		g.mu.Lock()
		defer g.mu.Unlock()
		for _, p := range topics["t"] {
			delete(g.owners, p)
		}
		if len(g.owners) == 0 && g.continuous.Load() {
			g.t.Errorf("no consumer is reading after consumer %d lost its partitions", id)
		}
	}
	client, err := kgo.NewClient(append(options, kgo.AlwaysRetryEOF(), kgo.SeedBrokers(g.seeds...), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"),
		kgo.OnPartitionsAssigned(assigned), kgo.OnPartitionsRevoked(revoked), kgo.OnPartitionsLost(revoked),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.MetadataMinAge(10*time.Millisecond), kgo.FetchMaxWait(100*time.Millisecond))...)
	if err != nil {
		g.t.Fatal(err)
	}
	go func() {
		for {
			fetches := client.PollFetches(context.Background())
			if fetches.IsClientClosed() {
				return
			}
			g.mu.Lock()
			fetches.EachRecord(func(r *kgo.Record) { g.consumed[string(r.Value)] = true })
			g.mu.Unlock()
		}
	}()
	return client.Close
}
