package node_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// beginElection returns once the leader has stopped appending, and before the controller decides.
func (c *handoverTest) beginElection() {
	c.Hosts[0].Node().Controller.ElectLeaders(&kmsg.ElectLeadersRequest{Version: 2}, func(*kmsg.ElectLeadersResponse) {})
	c.World.Run(10 * time.Millisecond)
}

func (c *handoverTest) expectUnknownOutcomes(want int64) {
	c.T.Helper()
	count := c.leader.Node().Replicas.Stats.HandoverTimeouts.Load()
	if warned := strings.Contains(c.log.String(), "may be lost"); count != want || warned != (want > 0) {
		c.T.Errorf("the leader counts %d timeouts, want %d, and the nodes log:\n%s", count, want, &c.log)
	}
}

func TestHandoverOutlastsASlowElection(t *testing.T) {
	for name, delay := range map[string]func(*handoverTest){
		"the leader applies it late":      func(c *handoverTest) { c.leader.Process.Stall("publisher", 5*time.Second) },
		"the leader applies it very late": func(c *handoverTest) { c.leader.Process.Stall("publisher", 20*time.Second) },
		"the leader stores it late":       func(c *handoverTest) { c.leader.Process.Stall("raft disk", 5*time.Second) },
		"the controller decides late":     func(c *handoverTest) { c.Hosts[0].Process.Stall("controller", 4*time.Second) },
		"the quorum commits it late": func(c *handoverTest) {
			for _, h := range c.Hosts {
				h.Process.Stall("raft disk", 4*time.Second)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newHandoverTest(t)
			c.reassign(2, 1)
			c.AwaitAgreement()
			c.beginElection()
			delay(c)
			c.Await("the leader knows its successor", func() bool { return c.leader.Node().Image().Partition("t", 0).Leader == 2 })
			c.redirects = nil // the leader cannot hold its responses for that long
			c.expectAllAtSuccessor()
			if count := c.leader.Node().Replicas.Stats.HandoverTimeouts.Load(); count != 0 {
				t.Errorf("the leader counts %d timeouts", count)
			}
		})
	}
}

// The leader has given up waiting for the controller, and appends again.
func TestLateControllerAsksForAnotherHandover(t *testing.T) {
	c := newHandoverTest(t, "broker.session.timeout.ms=60000")
	c.reassign(2, 1)
	c.AwaitAgreement()
	c.beginElection()
	c.Hosts[0].Process.Stall("controller", 14*time.Second)
	c.Await("another node leads", func() bool { return c.state().Leader != 1 })
	c.redirects = nil
	c.expectAllAtSuccessor()
	c.expectUnknownOutcomes(1)
}

func TestHandoverOutlastsASlowShutdown(t *testing.T) {
	c := newHandoverTest(t)
	c.leader.Node().Leave(func() {})
	c.World.Run(5 * time.Millisecond)
	c.Hosts[0].Process.Stall("controller", 4*time.Second)
	c.Await("another node leads", func() bool { return c.state().Leader != 1 })
	c.redirects = nil
	c.expectAllAtSuccessor()
}

func TestHandoverWithoutElectionWarnsOnlyIfNoControllerAnswers(t *testing.T) {
	for unknown := range int64(2) {
		t.Run(fmt.Sprint("unknown=", unknown), func(t *testing.T) {
			c := newHandoverTest(t)
			c.announce(c.state().LeaderEpoch)
			c.Hosts[0].Freeze()
			if unknown > 0 {
				c.Hosts[2].Freeze()
			}
			before := c.acked
			c.Await("the leader appends again", func() bool { return c.acked > before })
			c.expectUnknownOutcomes(unknown)
		})
	}
}

func TestHandoverOnTheControllersNodeWaitsUntilItIsApplied(t *testing.T) {
	c := newHandoverTest(t)
	c.reassign(0)
	c.expectAllAtSuccessor()
	c.reassign(2, 0)
	c.World.Run(2 * time.Second)
	c.leader, c.producing = c.Hosts[0], true
	c.produce(c.Client.Dial(c.Address(c.leader.Number), c))
	c.leader.Process.Stall("publisher", 5*time.Second)
	c.beginElection()
	c.Await("node 2 leads", func() bool { return c.state().Leader == 2 })
	c.expectAllAtSuccessor()
	c.expectUnknownOutcomes(0)
}
