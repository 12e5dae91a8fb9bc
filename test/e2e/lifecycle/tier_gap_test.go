//go:build integration

package lifecycle

import (
	"testing"

	"github.com/gregorhq/gregor/test/harness"
)

// Older metadata does not list the newer objects, whose records have already left the disk.
func TestConsumeNamesGapBetweenTiers(t *testing.T) {
	c := &cell{topic: "old"}
	c.use(harness.StartCluster(t, binary, 1, nodeFlags(t)...))
	node := c.Nodes[0]
	c.Run("gregor topic create old -p 1 -c remote.storage.enable=true -c internal.segment.bytes=20000 -c local.retention.bytes=1")
	fillAndStop := func() {
		c.Produce("old", 5, 12000)
		c.Eventually("the records are in the bucket", func() bool { return c.offset(earliestLocal) >= c.offset(latest)-1 })
		node.Stop()
	}
	fillAndStop()
	c.Run("cp -r %s/metadata older", node.Dir)
	node.Start()
	fillAndStop()
	c.Run("rm -r %s/metadata && mv older %[1]s/metadata", node.Dir)
	node.Start()
	c.AwaitProblem("bucket")
	out, err := c.Try(`gregor consume old -e -f '%o\n' --on-gap stop`)
	if err == nil {
		t.Error("the command succeeded")
	}
	c.Find(out, `old-0 cannot be read at offset \d+: neither the bucket nor the local log has the records from offset \d+ to \d+`)
	c.Eventually("the remedy succeeds", c.Succeeds(c.Find(out, `"(gregor backup adopt)"`)+" --yes"))
	c.ExpectAll("old")
}
