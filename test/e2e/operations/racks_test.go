//go:build integration

package operations

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

// joinRacks starts a node for each letter, which is its rack.
func joinRacks(c *cluster, racks string) {
	for _, rack := range racks {
		n := c.Add(slices.Concat(promptMoves, []string{"--set", "broker.rack=" + string(rack)})...)
		if n != c.Nodes[0] {
			n.Flags = append(n.Flags, "--join", c.Nodes[0].Address)
		}
		n.Start()
	}
}

// killRack kills the nodes of a rack, and returns a function that starts them again.
func killRack(c *cluster, rack string) (restart func()) {
	nodes := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *node) bool { return !slices.Contains(n.Flags, "broker.rack="+rack) })
	for _, n := range nodes {
		n.Kill()
	}
	return func() {
		for _, n := range nodes {
			n.Launch()
		}
		for _, n := range nodes {
			n.AwaitReady()
		}
	}
}

// awaitThreeRacks waits until each partition has one in-sync replica in each rack. racks has a letter for each node.
func awaitThreeRacks(c *cluster, topic, racks string) {
	c.Helper()
	awaitPartitions(c, topic, "each partition is in three racks", func(p kadm.PartitionDetail) bool {
		used := map[byte]bool{}
		for _, id := range p.ISR {
			used[racks[id]] = true
		}
		return len(p.Replicas) == 3 && len(used) == 3
	})
}

// produceSteadily writes a record of 1 kB with acks=all at each interval, without waiting for earlier ones. The function
// stop waits for all of them, adds them to c.Acked, and returns their latencies in ascending order.
func produceSteadily(c *cluster, topic string, interval time.Duration) (stop func() []time.Duration) {
	client := c.Client(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerLinger(0))
	c.Cleanup(client.Close)
	c.Check(client.ProduceSync(c.Context(), &kgo.Record{Topic: topic}).FirstErr()) // loads the metadata
	var (
		acked     = map[position]string{}
		latencies []time.Duration
		failure   error
		producer  sync.WaitGroup
	)
	running, cancel := context.WithCancel(c.Context())
	producer.Go(func() {
		for ticks := time.Tick(interval); running.Err() == nil; <-ticks {
			sent := time.Now()
			record := &kgo.Record{Topic: topic, Value: fmt.Appendf(nil, "%-1000d", harness.Unique())}
			client.TryProduce(c.Context(), record, func(r *kgo.Record, err error) { // the client runs one callback at a time
				if err != nil {
					failure = err
					return
				}
				acked[harness.PositionOf(r)] = string(r.Value)
				latencies = append(latencies, time.Since(sent))
			})
		}
	})
	return func() []time.Duration {
		cancel()
		producer.Wait()
		ctx, cancelFlush := context.WithTimeout(c.Context(), harness.Patience)
		defer cancelFlush()
		c.Check(client.Flush(ctx))
		c.Check(failure)
		maps.Copy(c.Acked, acked)
		slices.Sort(latencies)
		return latencies
	}
}

// The first five nodes, which would vote if racks did not matter, have a majority in rack a.
func TestTwelveNodesLoseEachRackAndThenOneNode(t *testing.T) {
	const racks = "abcaaabbbccc"
	t.Parallel()
	c := newCluster(t)
	joinRacks(c, racks[:3])
	c.Run("gregor topic create t -p 12 -r 3 -c min.insync.replicas=2")
	stop := produceSteadily(c, "t", 20*time.Millisecond)
	joinRacks(c, racks[3:])
	c.Eventually("the last node has a replica", c.Succeeds("ls "+c.Nodes[11].Dir+"/logs | grep '^t-'"))
	for _, rack := range []string{"a", "b", "c"} {
		awaitThreeRacks(c, "t", racks)
		c.Eventually("the rack can fail", c.Succeeds("gregor cluster what-if --lose "+rack))
		restart := killRack(c, rack)
		c.Produce("t", 120, 100)
		awaitProblemKind(c, "rack_down")
		restart()
	}
	awaitThreeRacks(c, "t", racks)
	c.Run("gregor config set --broker-defaults replica.repair.delay.ms=2000")
	loseDisk(c.Nodes[0])
	awaitCopies(c, "t", 3, 0)
	awaitThreeRacks(c, "t", racks)
	stop()
	c.ExpectAll("t")
}

func TestVotersMoveToRacksThatJoinLater(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	joinRacks(c, "aaaab")
	awaitProblemKind(c, "voters_in_one_rack")
	joinRacks(c, "c")
	c.Eventually("each rack has one voter", c.Succeeds("gregor cluster what-if --lose a | grep '2 of 3 voters'"))
	c.Run("gregor topic create t -p 6 -r 3 -c min.insync.replicas=2")
	killRack(c, "a")
	c.Produce("t", 60, 100)
	c.ExpectAll("t")
}

func TestReplicasSpreadToRackThatReturns(t *testing.T) {
	t.Parallel()
	for name, remedy := range map[string]string{
		"spread":    "gregor cluster spread",
		"automatic": "gregor config set --broker-defaults auto.replica.rebalance.enable=true",
	} {
		t.Run(name, func(t *testing.T) {
			const racks = "abcab"
			c := newCluster(t)
			joinRacks(c, racks)
			c.Run("gregor config set --broker-defaults auto.replica.rebalance.enable=false")
			c.Nodes[2].Stop()
			c.Run("gregor topic create t -p 12 -r 3 -c min.insync.replicas=2")
			c.Produce("t", 120, 100)
			c.Nodes[2].Start()
			awaitCopies(c, "t", 3, 2)
			awaitProblemKind(c, "replicas_in_one_rack")
			c.Run("%s", remedy)
			awaitThreeRacks(c, "t", racks)
			c.ExpectAll("t")
		})
	}
}

// awaitProblemKind waits until gregor status reports a problem of the given kind, however severe.
func awaitProblemKind(c *cluster, kind string) {
	c.Helper()
	c.Eventually("the status reports "+kind, c.Succeeds("gregor status --timeout 5s -o json | grep -w "+kind))
}
