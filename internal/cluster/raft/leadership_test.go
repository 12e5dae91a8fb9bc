package raft

import (
	"testing"
	"time"
)

// A leader takes no proposals during a transfer, so it must not choose the same failing successor for ever.
func TestTransferPassesOverVoterWhoseDiskHangs(t *testing.T) {
	for hung := range 2 {
		c := newTrio(t, 1)
		leader := c.leader()
		var others []*testNode
		for _, n := range c.sorted() {
			if n != leader {
				others = append(others, n)
			}
		}
		others[hung].slow = time.Hour
		c.write()
		for range 2 {
			done := false
			leader.TransferLeadership(func() { done = true })
			c.waitFor("the end of the transfer", func() bool { return done })
		}
		c.world.Run(time.Second)
		if c.leader() != others[1-hung] {
			t.Errorf("the healthy voter does not lead after two transfers: %s", c)
		}
	}
}
