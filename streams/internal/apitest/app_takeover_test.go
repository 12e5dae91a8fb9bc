package streams_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/streams"
)

// topicConfig returns the topic-level configuration overrides, sorted. It omits broker defaults.
func (c *cluster) topicConfig(topic string) string {
	c.t.Helper()
	configs, err := c.admin.DescribeTopicConfigs(c.t.Context(), topic)
	if err != nil {
		c.t.Fatal(err)
	}
	var own []string
	for _, config := range configs[0].Configs {
		if config.Source == kmsg.ConfigSourceDynamicTopicConfig {
			own = append(own, config.Key+"="+config.MaybeValue())
		}
	}
	slices.Sort(own)
	return strings.Join(own, " ")
}

// javaBalancer is a balancer that uses the Kafka Streams protocol name.
type javaBalancer struct{ kgo.GroupBalancer }

func (javaBalancer) ProtocolName() string { return "stream" }

// Java instances remain in their group after they have stopped, until their session times out. Until then, the broker
// rejects members with a different protocol, and an app that takes over has to wait.
func TestTakeoverWaitsForJavaMembers(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"lines": 2, "counts": 1}, gregortest.With("group.min.session.timeout.ms", "1000"))
	assigned := make(chan struct{})
	before, err := kgo.NewClient(kgo.SeedBrokers(c.addr), kgo.ConsumerGroup("app"), kgo.ConsumeTopics("lines"), kgo.InstanceID("stays"),
		kgo.Balancers(javaBalancer{kgo.RangeBalancer()}), kgo.SessionTimeout(1500*time.Millisecond), kgo.HeartbeatInterval(200*time.Millisecond),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { close(assigned) }))
	if err != nil {
		t.Fatal(err)
	}
	defer before.Close()
	select {
	case <-assigned:
	case <-time.After(20 * time.Second):
		t.Fatal("the Java member did not join its group")
	}
	before.Close()
	if groups, err := c.admin.DescribeGroups(t.Context(), "app"); err != nil || len(groups["app"].Members) != 1 {
		t.Fatalf("the Java member has left: %v %v", groups, err)
	}
	c.run(streams.Config{}, wordCount)
	c.send("lines", "k", "a b a", 1)
	c.flush()
	c.waitForTable("counts", map[string]string{"a": "2", "b": "1"})
}

// Compaction must not remove old versions of a row from the changelog while the versioned store still needs them.
func TestVersionedChangelogIsNotCompacted(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 1, "out": 1})
	c.run(streams.Config{}, func(b *streams.Builder) {
		streams.TableFrom(b, topicOf("in"), kv("rows").WithHistory(time.Hour)).ToStream().To(topicOf("out"))
	})
	c.send("in", "k", "v", 1)
	c.flush()
	c.waitForTable("out", map[string]string{"k": "v"})
	want := "cleanup.policy=delete message.timestamp.type=CreateTime min.compaction.lag.ms=90000000 retention.bytes=-1 retention.ms=-1"
	if got := c.topicConfig("app-rows-changelog"); got != want {
		t.Errorf("changelog has settings %s, want %s", got, want)
	}
}

// Processed records are deleted from repartition topics, unless RepartitionPurgeInterval is negative.
func TestRepartitionTopicsArePurged(t *testing.T) {
	t.Parallel()
	for _, every := range []time.Duration{-1, time.Millisecond} {
		c := startCluster(t, map[string]int32{"lines": 1, "counts": 1})
		r := c.run(streams.Config{RepartitionPurgeInterval: every}, wordCount)
		for i := range 10 {
			c.send("lines", "k", "a", int64(i))
			c.flush()
			c.waitForTable("counts", map[string]string{"a": fmt.Sprint(i + 1)})
		}
		r.close()
		starts, err := c.admin.ListStartOffsets(t.Context(), "app-words-repartition")
		start, _ := starts.Lookup("app-words-repartition", 0)
		if err != nil || (start.Offset > 0) != (every > 0) {
			t.Errorf("purge interval %v: the topic starts at offset %d: %v", every, start.Offset, err)
		}
	}
}
