//go:build integration

package operations

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/test/harness"
)

// This is the state of a cluster during the rolling restart that adds a listener.
func TestCommandsThroughListenerThatOnlyOneNodeHas(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 2, promptMoves...)
	outside := harness.Address()
	c.Add("--join", c.Nodes[0].Address, "--listen", "EXTERNAL://"+outside,
		"--set", "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,EXTERNAL:PLAINTEXT").Start()
	c.AwaitHealthy()
	c.Run("gregor topic create single -p 3 -r 1")
	c.Produce("single", 30, 100)

	status, err := c.Try("gregor status -b " + outside)
	if err == nil || !strings.Contains(status, "Nodes 0 and 1 run, but lack this listener") || strings.Contains(status, "--discard-data") {
		t.Errorf("status: %v", err)
	}
	if out, err := c.Try("gregor cluster remove 1 --discard-data -b " + outside); err == nil || !strings.Contains(out, "is serving") {
		t.Errorf("the removal of a running node: %v", err)
	}
	c.Find(c.Run("gregor cluster shrink 1 --discard-trash -b %s", outside), "nodes 1, 2 can stop now")
	c.Nodes[1].Stop()
	c.Nodes[2].Stop()
	c.ExpectAll("single")
}

func TestShrinkKeepsThreeRacks(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	joinRacks(c, "aabc")
	c.AwaitHealthy()
	refusal, err := c.Try("gregor cluster shrink 3")
	if err == nil {
		t.Fatal("the only node of rack c may go")
	}
	c.Run("%s", c.Find(refusal, `first run "(.*)"`))
	c.Run("gregor cluster shrink 3") // as the chart's Job does next
}
