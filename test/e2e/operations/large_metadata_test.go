//go:build integration && crowd

package operations

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/test/harness"
)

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
