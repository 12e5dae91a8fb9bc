//go:build integration && crowd

package operations

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/test/harness"
)

var wholeSnapshots = flag.String("whole-snapshots", "", "path of a gregor binary that takes no snapshots in parts")

// growMetadata stores about the given number of MiB, in the configs of topics.
func growMetadata(c *cluster, mebibytes int) {
	admin := kadm.NewClient(c.Client())
	defer admin.Close()
	replicas := "0:1000" + strings.Repeat(" ", 32_700)
	configs := map[string]*string{"leader.replication.throttled.replicas": &replicas, "follower.replication.throttled.replicas": &replicas}
	for step := range mebibytes {
		var names []string
		for i := range 16 {
			names = append(names, fmt.Sprintf("t-%d-%d", step, i))
		}
		created, err := admin.CreateTopics(c.Context(), 1, -1, configs, names...)
		c.Check(err)
		c.Check(created.Error())
	}
}

// interruptSnapshot waits until a node begins to send a snapshot, and then kills the node that victim returns.
func interruptSnapshot(c *cluster, victim func(sender *node) *node) (killed *node) {
	const sending = "sending a metadata snapshot"
	before := map[*node]int{}
	for _, n := range c.Nodes {
		before[n] = strings.Count(n.Process.Log(), sending)
	}
	c.Check(harness.AwaitEvery(c.Context(), 10*time.Millisecond, harness.Patience, harness.Until(sending, func() bool {
		for n, count := range before {
			if strings.Count(n.Process.Log(), sending) > count {
				killed = victim(n)
			}
		}
		return killed != nil
	})))
	killed.Kill()
	return killed
}

// expectVote shows that the last node votes: the metadata changes while another one is down.
func expectVote(c *cluster) {
	c.AwaitHealthy()
	c.Nodes[0].Stop()
	c.Eventually("the quorum commits", c.Succeeds(fmt.Sprintf("gregor config set --broker-defaults log.retention.ms=%d", 1e9+harness.Unique())))
	c.Nodes[0].Start()
	c.AwaitHealthy()
}

func TestLargeMetadataReachesAReplacedVoter(t *testing.T) {
	c := startCluster(t, 3)
	growMetadata(c, 150**crowdPercent/100+1)
	replaced := c.Nodes[2]
	for _, victim := range []func(*node) *node{func(*node) *node { return replaced }, func(sender *node) *node { return sender }} {
		replaced.Kill()
		c.Check(os.RemoveAll(replaced.Dir))
		replaced.Launch("--node-id", "2")
		interruptSnapshot(c, victim).Start()
		replaced.AwaitReady()
		expectVote(c)
	}
	c.Run("gregor cluster limits | grep metadata")
}

func TestLargeMetadataAndAnOlderVoter(t *testing.T) {
	c := startCluster(t, 3)
	older := c.Nodes[2]
	c.Run("gregor topic create first")
	older.Stop()
	growMetadata(c, 20)
	for _, n := range c.Nodes[:2] { // a node that has started from its snapshot lacks the entries before it
		n.Kill()
		n.Start()
	}
	older.Binary = *wholeSnapshots
	older.Start("--set", "socket.request.max.bytes=2000000")
	c.AwaitProblem("Node 2 is behind with the metadata log")
	follower := c.Nodes[0]
	if c.Find(c.Run("gregor cluster describe"), `quorum leader (\d)`) == "0" {
		follower = c.Nodes[1]
	}
	c.AwaitRefusal("gregor cluster what-if --lose 1", "node 2 has a metadata log that is behind")
	follower.Kill()
	c.AwaitProblem("The metadata quorum has lost its majority")
	follower.Start()
	older.Stop()
	older.Start()
	expectVote(c)
}
