//go:build integration

package operations

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/test/harness"
)

// promptMoves are the flags of a node that does not wait long before it moves replicas.
var promptMoves = []string{"--set", "auto.replica.rebalance.delay.ms=500", "--set", "offsets.topic.num.partitions=1"}

// awaitPartitions waits until a condition holds for every partition of a topic.
func awaitPartitions(c *cluster, topic, what string, holds func(kadm.PartitionDetail) bool) {
	c.Helper()
	client := c.Client()
	defer client.Close()
	c.Check(harness.AwaitEvery(c.Context(), 200*time.Millisecond, harness.Patience, harness.Until(what, func() bool {
		ctx, cancel := context.WithTimeout(c.Context(), 5*time.Second)
		defer cancel()
		topics, err := kadm.NewClient(client).ListTopics(ctx, topic)
		partitions := topics[topic].Partitions.Sorted()
		fails := slices.ContainsFunc(partitions, func(p kadm.PartitionDetail) bool { return !holds(p) })
		return err == nil && len(partitions) > 0 && !fails
	})))
}

// awaitCopies waits until every partition has count replicas, all in sync and none on the given nodes.
func awaitCopies(c *cluster, topic string, count int, without ...int32) {
	c.Helper()
	awaitPartitions(c, topic, "all copies of "+topic+" are in place", func(p kadm.PartitionDetail) bool {
		misplaced := slices.ContainsFunc(p.Replicas, func(id int32) bool { return slices.Contains(without, id) })
		return len(p.Replicas) == count && len(p.ISR) == count && !misplaced
	})
}

// runRefused runs a command that has to fail, and returns its output.
func runRefused(c *cluster, command string) string {
	c.Helper()
	out, err := c.Try(command)
	if err == nil {
		c.Fatalf("%s has succeeded", command)
	}
	return out
}

func TestDrainedNodesStayEmpty(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 5, promptMoves...)
	c.Run("gregor topic create old -p 10 -r 3")
	c.Produce("old", 100, 100)
	c.Run("gregor cluster drain 4 && gregor cluster drain 3")
	c.Run("gregor topic create single -p 10 -r 1 && gregor cluster spread")
	c.Produce("single", 100, 100)
	awaitCopies(c, "old", 3, 3, 4)
	awaitCopies(c, "single", 1, 3, 4)
	c.Eventually("the status shows the drained nodes", c.Succeeds("gregor status | grep -i drained"))

	c.Nodes[2].Stop()
	c.Find(runRefused(c, "gregor cluster remove 2"), "only copy.*--discard-data")
	c.Nodes[2].Start()
	c.Nodes[3].Stop()
	c.Run("gregor cluster remove 3")
	c.ExpectAll("old", "single")
}

func TestSmallDiskGetsOnlyWhatFits(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, promptMoves...)
	c.Run("gregor topic create big -p 8 -r 3")
	c.Produce("big", 8*120, 100_000) // an even share is six partitions, or 72 MB
	small := c.Add(slices.Concat(promptMoves, []string{"--join", c.Nodes[0].Address})...)
	mountSmallDisk(small)
	small.Start()
	c.Eventually("the new node gets a replica", c.Succeeds("ls "+small.Dir+"/logs | grep big-"))
	c.Run("gregor cluster spread")
	awaitCopies(c, "big", 3)
	if free := freeBytes(small); free < 5<<20 {
		t.Fatalf("the moves have left %d bytes on the small disk", free)
	}

	c.Run("gregor config set --broker-defaults auto.replica.rebalance.enable=false")
	takeRest(small)
	c.Find(c.AwaitProblem("has a full disk"), "gregor cluster drain 3 .* retention.bytes")
	c.Run("gregor config set --broker-defaults auto.replica.rebalance.enable=true")
	c.Eventually("replicas leave the full disk", func() bool { return freeBytes(small) > 10<<20 })
	c.Run("gregor topic create new -p 8 -r 2 -c min.insync.replicas=2")
	c.Produce("new", 8*10, 100_000)
	c.ExpectAll("big", "new")
}

func TestDeadNodeIsReplacedAndNextStopIsGuarded(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 5, promptMoves...)
	c.Run("gregor topic create t -p 20 -r 3")
	c.Produce("t", 200, 100)
	loseDisk(c.Nodes[4])
	awaitPartitions(c, "t", "node 4 is out of sync", func(p kadm.PartitionDetail) bool { return !slices.Contains(p.ISR, 4) })
	c.Find(runRefused(c, "gregor cluster what-if --lose 3"), "no writes with acks=all")

	c.Run("gregor config set --broker-defaults replica.repair.delay.ms=1000")
	awaitCopies(c, "t", 3, 4)
	c.Run("gregor cluster what-if --lose 3 && gregor cluster maintenance 3")
	awaitPartitions(c, "t", "node 3 leads nothing", func(p kadm.PartitionDetail) bool { return p.Leader != 3 })
	c.Nodes[3].Stop()
	c.Produce("t", 200, 100)
	c.ExpectAll("t")
}
