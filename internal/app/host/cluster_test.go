package host_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/test/harness"
)

// TestRollingRestart restarts the nodes of a cluster one at a time while a client produces. The restarted nodes must
// find their peers without the join setting.
func TestRollingRestart(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	disks := []vfs.FS{vfs.NewMemory(), vfs.NewMemory(), vfs.NewMemory()}
	daemons := make([]*daemon.Daemon, 3)
	var addresses []string
	for i := range daemons {
		static := config.Static{"listeners": "127.0.0.1:0"}
		if i > 0 {
			static["join"] = strings.Join(addresses, ",")
		}
		daemons[i] = apptest.Start(t, host.Config{FS: disks[i], Dir: "/data", Static: static})
		addresses = append(addresses, daemons[i].Addresses()[0].String())
		if id := int(daemons[i].Node.ID()); id != i {
			t.Errorf("the node that joined in position %d has id %d", i, id)
		}
	}
	client, err := kgo.NewClient(kgo.AlwaysRetryEOF(), kgo.SeedBrokers(addresses...), kgo.DefaultProduceTopic("t"), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(ctx, 6, 3, nil, "t"); err != nil {
		t.Fatal(err)
	}
	produced := 0
	produce := func() {
		t.Helper()
		for range 50 {
			if err := client.ProduceSync(ctx, kgo.StringRecord(fmt.Sprint(produced))).FirstErr(); err != nil {
				t.Fatal(err)
			}
			produced++
		}
	}
	produce()
	for i := range daemons {
		// Before a node stops, all three replicas of each partition must be in sync.
		inSync(ctx, t, admin)
		if err := daemons[i].Close(); err != nil {
			t.Error(err)
		}
		produce()
		daemons[i] = apptest.Start(t, host.Config{FS: disks[i], Dir: "/data", Static: config.Static{"listeners": addresses[i]}})
	}
	produce()
	ends, err := admin.ListEndOffsets(ctx, "t")
	if err != nil {
		t.Fatal(err)
	}
	total := int64(0)
	ends.Each(func(o kadm.ListedOffset) { total += o.Offset })
	if total != int64(produced) {
		t.Errorf("%d records were acknowledged, but the topic has %d", produced, total)
	}
}

func inSync(ctx context.Context, t *testing.T, admin *kadm.Client) {
	t.Helper()
	for {
		m, err := admin.Metadata(ctx, "t")
		if errors.Is(err, context.DeadlineExceeded) {
			t.Fatal("timed out: the replicas are not in sync")
		}
		all := err == nil && len(m.Brokers) == 3
		m.Topics.EachPartition(func(p kadm.PartitionDetail) { all = all && len(p.ISR) == 3 && p.Leader >= 0 })
		if all {
			return
		}
	}
}

// fetchedFrom is a client hook that records which broker served the last batch.
type fetchedFrom struct{ node atomic.Int32 }

func (f *fetchedFrom) OnFetchBatchRead(m kgo.BrokerMetadata, _ string, _ int32, _ kgo.FetchBatchMetrics) {
	f.node.Store(m.NodeID)
}

// Unless a replica selector says otherwise, a consumer with client.rack reads from the replica in its rack (KIP-392).
// Followers also answer DescribeProducers requests (KIP-664).
func TestConsumerReadsFromItsRack(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	const kafkas = "org.apache.kafka.common.replica."
	for selector, nearby := range map[string]bool{kafkas + "RackAwareReplicaSelector": true, kafkas + "LeaderSelector": false, "": true} { // any order
		first := apptest.Start(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0", "broker.rack": "a", "replica.selector.class": selector}})
		address := first.Addresses()[0].String()
		apptest.Start(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0", "join": address, "broker.rack": "b", "replica.selector.class": selector}})
		client, err := kgo.NewClient(kgo.SeedBrokers(address))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		admin := kadm.NewClient(client)
		if _, err := admin.CreateTopic(ctx, 1, 2, nil, "t"); err != nil {
			t.Fatal(err)
		}
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("x")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		topics, err := admin.ListTopics(ctx, "t")
		if err != nil {
			t.Fatal(err)
		}
		leader := topics["t"].Partitions[0].Leader
		follower := 1 - leader
		from := &fetchedFrom{}
		consumer, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ConsumeTopics("t"), kgo.Rack(string(rune('a'+follower))), kgo.WithHooks(from))
		if err != nil {
			t.Fatal(err)
		}
		defer consumer.Close()
		if f := consumer.PollFetches(ctx); f.Err() != nil || f.NumRecords() != 1 {
			t.Fatal(f.Err(), f.NumRecords())
		}
		if got := from.node.Load(); (got == follower) != nearby {
			t.Errorf("replica.selector.class=%q: read from broker %d; the leader is %d", selector, got, leader)
		}
		request := kmsg.NewPtrDescribeProducersRequest()
		request.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: "t", Partitions: []int32{0}}}
		response, err := request.RequestWith(ctx, client.Broker(int(follower)))
		if err != nil {
			t.Fatal(err)
		}
		if p := response.Topics[0].Partitions[0]; p.ErrorCode != 0 || len(p.ActiveProducers) != 1 {
			t.Errorf("DescribeProducers on the follower returned %+v", p)
		}
	}
}

func TestNodeCannotJoinItself(t *testing.T) {
	t.Parallel()
	first := apptest.Start(t, host.Config{FS: vfs.NewMemory(), Dir: "/data"})
	address := first.Addresses()[0].String()
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	_, err := host.Start(t.Context(), host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": address, "join": address}})
	if err == nil || !strings.Contains(err.Error(), "without") {
		t.Errorf("%v", err)
	}
}

// When a client connects through a listener, all node addresses that the client receives belong to listeners with that
// same name. Nodes connect to each other through the listener named in inter.broker.listener.name.
func TestClientsStayOnTheirListener(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	static := func(join string) config.Static {
		return config.Static{"listeners": "OUT://127.0.0.1:0,IN://127.0.0.1:0", "listener.security.protocol.map": "IN:PLAINTEXT,OUT:PLAINTEXT",
			"inter.broker.listener.name": "in", "join": join}
	}
	first := apptest.Start(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: static("")})
	second := apptest.Start(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: static(first.Addresses()[1].String())})
	harness.Eventually(t, "the first node knows that the second one serves", func() bool {
		b := first.Node.Image().Broker(1)
		return b != nil && !b.Fenced
	})
	for i, name := range []string{"OUT", "IN"} {
		want := map[int32]string{0: first.Addresses()[i].String(), 1: second.Addresses()[i].String()}
		client, err := kgo.NewClient(kgo.SeedBrokers(want[0]))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		check := func(source string, id int32, host string, port int32) {
			if got := net.JoinHostPort(host, fmt.Sprint(port)); got != want[id] {
				t.Errorf("%s on %s: node %d is at %s, want %s", source, name, id, got, want[id])
			}
		}
		metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client)
		if err != nil || len(metadata.Brokers) != 2 {
			t.Fatal(metadata, err)
		}
		for _, b := range metadata.Brokers {
			check("Metadata", b.NodeID, b.Host, b.Port)
		}
		cluster, err := kmsg.NewPtrDescribeClusterRequest().RequestWith(ctx, client)
		if err != nil || len(cluster.Brokers) != 2 {
			t.Fatal(cluster, err)
		}
		for _, b := range cluster.Brokers {
			check("DescribeCluster", b.NodeID, b.Host, b.Port)
		}
		find := kmsg.NewPtrFindCoordinatorRequest()
		for i := range 20 { // enough groups that each node coordinates some
			find.CoordinatorKeys = append(find.CoordinatorKeys, fmt.Sprint(i))
		}
		coordinators, err := find.RequestWith(ctx, client)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range coordinators.Coordinators {
			if c.ErrorCode != 0 {
				t.Fatalf("%+v", c)
			}
			check("FindCoordinator", c.NodeID, c.Host, c.Port)
		}
	}
	self := first.Node.Image().Broker(1).Endpoints[0]
	if self.Listener != "IN" || int(self.Port) != second.Addresses()[1].(*net.TCPAddr).Port {
		t.Errorf("other nodes connect to %+v", self)
	}
	// Clients also get the address on their own listener for a node that is down.
	client, err := kgo.NewClient(kgo.SeedBrokers(first.Addresses()[0].String()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := second.Close(); err != nil {
		t.Fatal(err)
	}
	request := kmsg.NewPtrDescribeClusterRequest()
	request.IncludeFencedBrokers = true
	for fenced := false; !fenced; {
		response, err := request.RequestWith(ctx, client)
		if err != nil {
			t.Fatal(err)
		}
		for _, b := range response.Brokers {
			if fenced = b.IsFenced; fenced && int(b.Port) != second.Addresses()[0].(*net.TCPAddr).Port {
				t.Errorf("DescribeCluster: the node that is down has port %d, want the port of %s", b.Port, second.Addresses()[0])
			}
		}
	}
}
