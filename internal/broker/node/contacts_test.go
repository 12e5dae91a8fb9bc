package node_test

import (
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
)

func TestRecoveryIsAdvisedOnlyIfNoNodeAnswers(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 38)
	for _, h := range c.Hosts {
		h.Kill()
	}
	survivor := c.Hosts[0]
	survivor.Start()
	c.World.Run(5 * time.Second)
	if step := survivor.Node().StartingStep(); !strings.Contains(step, "cluster recover") {
		t.Errorf("with silent peers, the node waits for %s", step)
	}
	c.Network.Point(c.Address(2), c.Address(1))
	c.World.Run(5 * time.Second)
	if step := survivor.Node().StartingStep(); strings.Contains(step, "cluster recover") || !strings.Contains(step, "reached node 0") {
		t.Errorf("with a stale name, the node waits for %s", step)
	}
}

// A follower checks its connection before each fetch.
func TestExpectDoesNotAllocate(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 39)
	verifier, address := c.Hosts[0].Node().Verifier(), c.Address(2)
	if allocations := testing.AllocsPerRun(100, func() { verifier.Expect(address) }); allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
}
