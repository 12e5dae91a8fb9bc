//go:build integration

package operations

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func expectUnsafe(c *cluster, lose, reason string) {
	c.Helper()
	out, err := c.Try("gregor cluster what-if --lose " + lose)
	if c.Find(out, "^not safe: [^;]*"+reason); err == nil {
		c.Error("the command has succeeded")
	}
}

func TestForecastDoesNotCountOnAFullDisk(t *testing.T) {
	t.Parallel()
	c := startOnSmallDisks(t, 3)
	c.Run("gregor topic create t -p 3 -r 3 -c min.insync.replicas=2")
	c.AwaitHealthy()
	c.Run("gregor cluster what-if --lose 2")

	takeRest(c.Nodes[1])
	c.AwaitProblem("Node 1 has a full disk")
	expectUnsafe(c, "2", "would take no writes with acks=all; node 1 has a full disk")
	c.Find(c.Run("gregor cluster maintenance 2"), "not safe to stop node 2 now.*node 1 has a full disk")
	c.Run("gregor cluster what-if --lose 1")

	c.Run("rm %s/../other", c.Nodes[1].Dir)
	c.Eventually("the forecast is safe again", c.Succeeds("gregor cluster what-if --lose 2"))
}

func TestNodeWithoutARackKeepsTheRackGuarantee(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	joinRacks(c, "abc")
	c.Run("gregor topic create t -p 8 -r 3 -c min.insync.replicas=2")
	c.AwaitHealthy()

	forgetful := c.Add(slices.Concat(promptMoves, []string{"--join", c.Nodes[0].Address})...).Start()
	c.AwaitHealthy()
	remedy := c.Find(c.Run("gregor status"), "Node 3 has no rack.*(gregor cluster spread)")
	c.Run("%s", remedy) // at least as eager as the automatic moves
	awaitPartitions(c, "t", "no replica is on node 3", func(p kadm.PartitionDetail) bool { return !slices.Contains(p.Replicas, 3) })
	c.Find(c.Run("gregor cluster what-if --lose a"), "not checked node 3 has no rack")
	c.Run("gregor cluster what-if --lose 0,3")

	c.Run("gregor partition move t:0 --to 0,1,3")
	expectUnsafe(c, "a", "node 3 has no rack")

	forgetful.Stop()
	forgetful.Start("--set", "broker.rack=a")
	c.Eventually("the remedy has worked", c.Succeeds(remedy+" && gregor status > out && ! grep rack out"))
	if out := c.Run("gregor cluster what-if --lose a"); strings.Contains(out, "not checked") {
		t.Error("the rack is still unknown")
	}
}
