//go:build integration

package slownodes

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/test/harness"
)

// Node 0 leads the partition, and is the active controller. Node 1 pauses until it is evicted, and then node 2 is lost.
const paused, lost = 1, 2

func TestEarlierPauseDoesNotProlongAStall(t *testing.T) {
	for _, s := range []sequence{
		{name: "stopped", evictions: 1, lose: (*harness.Node).Stop},
		{name: "killed-after-two-evictions", evictions: 2, lose: (*harness.Node).Kill},
		{name: "hung", evictions: 1, lose: freeze},
		{name: "stopped-after-a-restart", evictions: 1, restarts: true, lose: (*harness.Node).Stop},
	} {
		t.Run(s.name, func(t *testing.T) {
			control := s
			control.evictions = 0
			without, with := control.longestStall(t), s.longestStall(t)
			t.Logf("writes stall for %v with the pause, and for %v without it", with.Round(ms), without.Round(ms))
			if with > without+time.Second {
				t.Error("the pause has prolonged the stall by more than a second")
			}
		})
	}
}

type sequence struct {
	name      string
	evictions int  // of the node that pauses
	restarts  bool // that node, afterwards
	lose      func(*harness.Node)
}

// longestStall runs the sequence in a new cluster, and returns the longest time without a write once the other node is lost.
func (s sequence) longestStall(t *testing.T) time.Duration {
	c := harness.StartCluster(t, *binary, 3)
	defer func() {
		for _, n := range c.Nodes {
			n.Process.Kill()
		}
	}()
	w := startWriter(c)
	for range s.evictions {
		w.awaitMember(paused, true)
		freeze(c.Nodes[paused])
		w.awaitMember(paused, false)
		c.Check(c.Nodes[paused].Process.Signal(syscall.SIGCONT))
	}
	if n := c.Nodes[paused]; s.restarts {
		n.Stop()
		n.Launch() // it would be ready only after its backoff
		c.Eventually("the node serves again", func() bool { return strings.Contains(n.Process.Log(), "msg=serving") })
	}
	time.Sleep(700 * ms)
	if s.evictions > 0 && w.isMember(paused) {
		t.Fatal("the follower has no backoff")
	}

	began := time.Now()
	s.lose(c.Nodes[lost])
	w.awaitMember(lost, false)
	w.awaitMember(paused, true)
	time.Sleep(time.Second)
	acknowledgements := w.stop()
	c.Nodes[lost].Process.Kill()
	c.ExpectAll("t")
	return longestGap(began, acknowledgements)
}

func freeze(n *harness.Node) { n.Cluster.Check(n.Process.Signal(syscall.SIGSTOP)) }

func longestGap(from time.Time, times []time.Time) (longest time.Duration) {
	for _, at := range times {
		if at.After(from) {
			longest, from = max(longest, at.Sub(from)), at
		}
	}
	return longest
}

// writer sends one record after the other to node 0, with acks=all. A producer's own backoff would blur the stall.
type writer struct {
	*harness.Cluster
	leader *kgo.Broker
	// stop returns when each write was acknowledged, and last when the writer has stopped.
	stop func() []time.Time
}

func startWriter(c *harness.Cluster) *writer {
	client := c.Client()
	c.Cleanup(client.Close)
	leader := client.Broker(0)
	created, err := (&kmsg.CreateTopicsRequest{TimeoutMillis: 10_000, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: "t", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{0, paused, lost}}},
		Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: new("2")}},
	}}}).RequestWith(c.Context(), leader)
	c.Check(err)
	c.Settle()
	c.Produce("t", 1, 1) // both followers have fetched

	ctx, cancel := context.WithCancel(c.Context())
	times := make(chan []time.Time, 1)
	go func() {
		var all []time.Time
		for ; ctx.Err() == nil; time.Sleep(10 * ms) {
			if writeOne(c, leader, created.Topics[0].TopicID) {
				all = append(all, time.Now())
			}
		}
		times <- append(all, time.Now())
	}()
	return &writer{Cluster: c, leader: leader, stop: func() []time.Time {
		cancel()
		return <-times
	}}
}

func writeOne(c *harness.Cluster, leader *kgo.Broker, topicID [16]byte) (acknowledged bool) {
	value, batch := fmt.Sprint(harness.Unique()), record.NewBuilder(record.DefaultBatchOptions())
	batch.Add(time.Now().UnixMilli(), nil, []byte(value))
	request := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: "t", TopicID: topicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.Build()}}}}}
	response, err := request.RequestWith(c.Context(), leader)
	if err != nil || response.Topics[0].Partitions[0].ErrorCode != 0 {
		return false
	}
	c.Acked[harness.Position{Topic: "t", Offset: response.Topics[0].Partitions[0].BaseOffset}] = value
	return true
}

func (w *writer) isMember(node int32) bool {
	request := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}}
	response, err := request.RequestWith(w.Context(), w.leader)
	w.Check(err)
	return slices.Contains(response.Topics[0].Partitions[0].ISR, node)
}

func (w *writer) awaitMember(node int32, want bool) {
	w.Helper()
	w.Eventually(fmt.Sprintf("node %d in the ISR is %v", node, want), func() bool { return w.isMember(node) == want })
}
