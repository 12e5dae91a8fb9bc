package gregortest_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
)

func TestClusterSurvivesBrokerStop(t *testing.T) {
	t.Parallel()
	cluster := gregortest.StartCluster(t, 3, gregortest.With("num.partitions", "1"))
	if seeds := cluster.Seeds(); len(seeds) != 3 {
		t.Fatalf("got brokers %v", seeds)
	}
	c, err := kgo.NewClient(kgo.AlwaysRetryEOF(), kgo.SeedBrokers(cluster.Seeds()...), kgo.AllowAutoTopicCreation(), kgo.MetadataMinAge(10*time.Millisecond), kgo.ConsumeTopics("t"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	produce(t, c, "t", 10)
	topics, err := kadm.NewClient(c).ListTopics(testContext(t), "t")
	if err != nil {
		t.Fatal(err)
	}
	if replicas := topics["t"].Partitions[0].Replicas; len(replicas) != 3 {
		t.Errorf("got replicas %v", replicas)
	}
	cluster.Brokers[topics["t"].Partitions[0].Leader].Stop()
	consume(t, c, 10)
	if seeds := cluster.Seeds(); len(seeds) != 2 {
		t.Errorf("got running brokers %v", seeds)
	}
}

func TestJoiningBrokerGetsReplicas(t *testing.T) {
	t.Parallel()
	keys := []gregortest.Option{gregortest.With("auto.replica.rebalance.delay.ms", "100"), gregortest.With("num.partitions", "12"),
		gregortest.With("default.replication.factor", "2")}
	cluster := gregortest.StartCluster(t, 2, keys...)
	client, err := kgo.NewClient(kgo.AlwaysRetryEOF(), kgo.SeedBrokers(cluster.Seeds()...), kgo.AllowAutoTopicCreation(), kgo.MetadataMinAge(20*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	produce(t, client, "orders", 500)
	gregortest.Start(t, append(keys, gregortest.With("join", cluster.Addrs()))...)
	admin, ctx := kadm.NewClient(client), testContext(t)
	for {
		replicas, leads, inSync := map[int32]int{}, map[int32]int{}, true
		topics, err := admin.ListTopics(ctx, "orders")
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range topics["orders"].Partitions { // any order
			leads[p.Leader]++
			inSync = inSync && len(p.ISR) == len(p.Replicas)
			for _, id := range p.Replicas {
				replicas[id]++
			}
		}
		if inSync && fmt.Sprint(replicas, leads) == "map[0:8 1:8 2:8] map[0:4 1:4 2:4]" {
			break
		}
		if ctx.Err() != nil {
			t.Fatalf("replicas per broker: %v; leaders per broker: %v", replicas, leads)
		}
		time.Sleep(20 * time.Millisecond)
	}
	ends, err := admin.ListEndOffsets(ctx, "orders")
	for err == nil && kerr.IsRetriable(ends.Error()) { // a broker that was just elected may not lead yet
		time.Sleep(20 * time.Millisecond)
		ends, err = admin.ListEndOffsets(ctx, "orders")
	}
	if err != nil {
		t.Fatal(err)
	}
	sum := int64(0)
	ends.Each(func(o kadm.ListedOffset) { sum += o.Offset })
	if sum != 500 {
		t.Errorf("got %d of 500 records", sum)
	}
}

func TestBrokersOfNewClusterKnowEachOther(t *testing.T) {
	t.Parallel()
	c, err := kgo.NewClient(kgo.SeedBrokers(gregortest.StartCluster(t, 5).Seeds()...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	for i, seed := range c.SeedBrokers() {
		metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(testContext(t), seed)
		if err != nil || len(metadata.Brokers) != 5 {
			t.Errorf("broker %d answers %+v, %v", i, metadata, err)
		}
	}
}
