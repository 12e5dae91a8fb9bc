//go:build integration && crowd

package operations

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

var crowdPercent = flag.Int("percent", 100, "size of the crowd and of the large metadata, in percent; at least 10")

const (
	crowdPartitions = 100 // of each topic
	// crowdTopics is how many topics have producers, and how many others the large group reads.
	crowdTopics = 5
	crowdPause  = 30 * time.Second // between the records of one producer, on average
)

// crowd is a cluster with its clients.
type crowd struct {
	*cluster
	topics  []string
	stopped chan struct{}
	running sync.WaitGroup

	bystander *bystander
	mu        sync.Mutex // guards Acked
}

func TestCrowd(t *testing.T) {
	c := &crowd{stopped: make(chan struct{}), cluster: startCluster(t, 3,
		"--set", "max.connections.per.ip.overrides="+leakingAddress+":500",
		"--set", "offsets.topic.num.partitions=1")} // the bystander shares the large group's coordinator
	stop := sync.OnceFunc(func() {
		close(c.stopped)
		c.running.Wait()
	})
	defer stop()
	for i := range *crowdPercent {
		c.topics = append(c.topics, fmt.Sprint("t", i))
	}
	c.Run("gregor topic create -p %d --timeout 2m %s | wc -l", crowdPartitions, strings.Join(c.topics, " "))
	c.AwaitHealthy()
	c.bystander = startBystander(c.cluster)

	c.phase("the clients start", func() { c.startProducers(50 * *crowdPercent) })
	c.phase("a group joins and leaves", func() { c.joinAndLeave(10 * *crowdPercent) })
	c.phase("connections leak", func() {
		for _, n := range c.Nodes {
			go leak(n, 10*time.Millisecond)
		}
		expectNoFalseCause(c.cluster, awaitStatus(c.cluster, "The address "+leakingAddress+" has 500"))
	})
	c.phase("the nodes restart", func() {
		for _, n := range c.Nodes {
			c.expectNoDrops(n)
			n.Stop()
			n.Start()
			c.AwaitHealthy()
		}
	})
	expectNoFalseCause(c.cluster, awaitStatus(c.cluster, "The address "+leakingAddress+" has 500"))
	stop()
	for _, n := range c.Nodes {
		c.expectNoDrops(n)
	}
	c.expectEachRecordOnce()
}

func (c *crowd) phase(name string, run func()) {
	began := time.Now()
	run()
	slowest := c.bystander.slowest()
	c.Logf("%s: %v; the bystander's slowest commit took %v", name, time.Since(began).Round(time.Second), slowest.Round(time.Millisecond))
}

// rest reports false if the clients should stop.
func (c *crowd) rest(d time.Duration) bool {
	select {
	case <-c.stopped:
		return false
	case <-time.After(d):
		return true
	}
}

// startProducers starts clients at once. Each lists all topics, and then produces until the end. It returns when each has
// written a record.
func (c *crowd) startProducers(count int) {
	var started sync.WaitGroup
	started.Add(count)
	gate := make(chan struct{})
	for i := range count {
		// The short idle time keeps this process below 20,000 open files.
		client := c.Client(kgo.MetadataMinAge(5*time.Second), kgo.ConnIdleTimeout(10*time.Second), kgo.DisableClientMetrics())
		c.running.Go(func() {
			defer client.Close()
			<-gate
			if err := listAllTopics(c.Nodes[i%len(c.Nodes)].Address); err != nil {
				c.Error(err)
			}
			c.produce(client, i)
			started.Done()
			for c.rest(rand.N(2 * crowdPause)) {
				c.produce(client, i)
			}
		})
	}
	close(gate)
	started.Wait()
}

func (c *crowd) produce(client *kgo.Client, number int) {
	ctx, cancel := context.WithTimeout(c.Context(), harness.Patience)
	defer cancel()
	r := &kgo.Record{Topic: c.topics[number%crowdTopics], Key: fmt.Append(nil, number), Value: fmt.Append(nil, harness.Unique())}
	if err := client.ProduceSync(ctx, r).FirstErr(); err != nil {
		c.Errorf("producer %d: %v", number, err)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.Acked[harness.PositionOf(r)] = string(r.Value)
}

func (c *crowd) joinAndLeave(size int) {
	var joined atomic.Int64
	var members []*kgo.Client
	for range size {
		count := sync.OnceFunc(func() { joined.Add(1) })
		members = append(members, c.Client(kgo.ConsumerGroup("large"), kgo.ConsumeTopics(c.topics[crowdTopics:2*crowdTopics]...),
			kgo.Balancers(kgo.RoundRobinBalancer()), kgo.DisableClientMetrics(),
			kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { count() })))
	}
	c.Eventually("all members have joined", func() bool { return joined.Load() == int64(size) })
	var left sync.WaitGroup
	for _, member := range members {
		left.Go(member.Close)
	}
	left.Wait()
}

// expectNoDrops allows a node to have closed only the leak's connections, and those that came before it was ready.
func (c *crowd) expectNoDrops(n *node) {
	_, metrics := n.Get("/metrics")
	closures := regexp.MustCompile(`gregor_connections_closed_total{reason="(\w+)"} (\S+)`).FindAllStringSubmatch(metrics, -1)
	if len(closures) == 0 {
		c.Errorf("the node at %s has no metrics", n.Address)
	}
	for _, match := range closures {
		if reason, count := match[1], match[2]; count != "0" && reason != "limit" && reason != "starting" {
			c.Errorf("the node at %s has closed %s connections for the reason %s: %q", n.Address, count, reason,
				regexp.MustCompile(`msg=.*(clos| hang|hung).*`).FindAllString(n.Process.Log(), 5))
		}
	}
	if strings.Contains(n.Process.Log(), `msg="refused connection" remote=127.0.0.1 `) {
		c.Errorf("the node at %s has refused a client", n.Address)
	}
}

func (c *crowd) expectEachRecordOnce() {
	stored := 0
	for _, topic := range c.topics[:crowdTopics] {
		c.ExpectAll(topic)
		stored += len(c.Read(topic))
	}
	c.Logf("%d records were acknowledged, and %d are stored", len(c.Acked), stored)
	if stored != len(c.Acked) {
		c.Fail()
	}
}
