//go:build integration && handovers

package main

import (
	"context"
	"flag"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/test/harness"
)

var rounds = flag.Int("rounds", 10, "the `number` of rolling restarts")

const currentBinary = "../../../bin/gregor"

func TestHandoverInRollingRestarts(t *testing.T) { restartInTurn(t, 12, *rounds) }

func TestHandoverOfManyPartitions(t *testing.T) { restartInTurn(t, 2500, 1) }

func restartInTurn(t *testing.T, partitions, rounds int) {
	c := startNodes(t, currentBinary, currentBinary, currentBinary)
	c.startProducer(partitions)
	for range rounds {
		for _, n := range c.Nodes {
			c.stop(n)
			n.Start()
			c.AwaitHealthy()
			c.Run("gregor partition elect")
		}
	}
	c.expectAll()
}

// The hung node leads nothing beforehand, and never wakes up: a leader's failure may lose records. The cluster has five voters,
// so that it can fence that node. The third replica then has all records.
func TestHandoverToHungSuccessor(t *testing.T) {
	c := startNodes(t, slices.Repeat([]string{currentBinary}, 5)...)
	c.startProducer(12, 1, 2, 3)
	leader, hung := c.Nodes[1], c.Nodes[2]
	c.Check(hung.Process.Signal(syscall.SIGSTOP))
	c.stop(leader)
	hung.Kill()
	c.awaitNoPartitionsLedBy(hung)
	hung.Start()
	leader.Start()
	c.expectAll()
}

// acksOneCluster is a cluster to whose topic t a producer writes numbers with acks=1.
type acksOneCluster struct {
	*harness.Cluster
	client       *kgo.Client
	partitions   int
	stopProducer func()

	slowestHandover, slowestStop time.Duration

	mu    sync.Mutex
	acked []string
}

// startNodes starts a node with each binary.
func startNodes(t *testing.T, binaries ...string) *acksOneCluster {
	c := &acksOneCluster{Cluster: harness.NewCluster(t, currentBinary)}
	for i, binary := range binaries {
		n := c.Add()
		if i > 0 {
			n.Flags = append(n.Flags, "--join", c.Nodes[0].Address)
		}
		if binary != currentBinary {
			n.Binary = binary
		}
		n.Start()
	}
	c.Settle()
	c.client = c.Client(kgo.DefaultProduceTopic("t"), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(),
		kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	t.Cleanup(c.client.Close)
	return c
}

// startProducer first creates the topic. If replicas are given, all partitions have those.
func (c *acksOneCluster) startProducer(partitions int, replicas ...int32) {
	c.partitions = partitions
	topic := kmsg.CreateTopicsRequestTopic{Topic: "t", NumPartitions: int32(partitions), ReplicationFactor: 3}
	if replicas != nil {
		topic.NumPartitions, topic.ReplicationFactor = -1, -1
		for p := range int32(partitions) {
			topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: replicas})
		}
	}
	request := kmsg.CreateTopicsRequest{TimeoutMillis: 120_000, Topics: []kmsg.CreateTopicsRequestTopic{topic}}
	response, err := request.RequestWith(c.Context(), c.client)
	c.Check(err)
	c.Check(kerr.ErrorForCode(response.Topics[0].ErrorCode))
	c.AwaitHealthy()

	ctx, cancel := context.WithCancel(c.Context())
	var producer sync.WaitGroup
	producer.Go(func() { c.produce(ctx) })
	c.stopProducer = func() {
		cancel()
		producer.Wait()
	}
	c.Cleanup(c.stopProducer)
	c.awaitRecords(max(partitions, 1000))
}

func (c *acksOneCluster) produce(ctx context.Context) {
	for i := 0; ctx.Err() == nil; i++ {
		c.client.Produce(ctx, kgo.StringRecord(strconv.Itoa(i)), func(r *kgo.Record, err error) {
			c.mu.Lock()
			defer c.mu.Unlock()
			if err == nil {
				c.acked = append(c.acked, string(r.Value))
			} else if ctx.Err() == nil {
				c.Errorf("record %s: %v", r.Value, err)
			}
		})
		time.Sleep(time.Millisecond)
	}
}

func (c *acksOneCluster) acknowledged() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.acked
}

func (c *acksOneCluster) awaitRecords(more int) {
	want := len(c.acknowledged()) + more
	c.Eventually("the producer goes on", func() bool { return len(c.acknowledged()) >= want })
}

func (c *acksOneCluster) stop(n *harness.Node) {
	c.awaitRecords(100)
	began := time.Now()
	c.Check(n.Process.Signal(syscall.SIGTERM))
	c.awaitNoPartitionsLedBy(n)
	c.slowestHandover = max(c.slowestHandover, time.Since(began))
	c.Check(n.Process.Wait(harness.Patience))
	c.slowestStop = max(c.slowestStop, time.Since(began))
	for line := range strings.Lines(n.Process.Log()) {
		if strings.Contains(line, "may be lost") {
			c.Log(strings.TrimSpace(line))
		}
	}
}

// awaitNoPartitionsLedBy asks the first node, or the second about the first.
func (c *acksOneCluster) awaitNoPartitionsLedBy(n *harness.Node) {
	id, witness := int32(slices.Index(c.Nodes, n)), 0
	if id == 0 {
		witness = 1
	}
	leads := func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader == id }
	c.Eventually("other nodes lead", func() bool {
		request := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}}
		response, err := request.RequestWith(c.Context(), c.client.Broker(witness))
		return err == nil && !slices.ContainsFunc(response.Topics[0].Partitions, leads)
	})
}

// expectAll stops the producer, and expects each acknowledged record in the topic.
func (c *acksOneCluster) expectAll() {
	c.AwaitHealthy()
	c.awaitRecords(100)
	c.stopProducer()
	acked := c.acknowledged()
	c.Produce("t", c.partitions, 20) // with acks=all, so the records before these are committed
	stored := map[string]bool{}
	for _, value := range c.Read("t") {
		stored[value] = true
	}
	lost := slices.DeleteFunc(slices.Clone(acked), func(value string) bool { return stored[value] })
	c.Logf("%d of %d acknowledged records are lost; after SIGTERM, a node led for up to %v, and ran for up to %v",
		len(lost), len(acked), c.slowestHandover.Round(time.Millisecond), c.slowestStop.Round(time.Millisecond))
	if len(lost) > 0 {
		c.Fail()
	}
}
