package node_test

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// spread sets the round trip between any two nodes, and lets them measure it. The client is next to each.
func spread(c *nodetest.Cluster, roundTrip time.Duration) {
	c.Network.Latency = func(from, to *sim.Process) time.Duration {
		if from == c.Client || to == c.Client {
			return time.Microsecond
		}
		return roundTrip / 2
	}
	c.World.Run(20 * time.Second)
}

func fetchBeyondEnd(c *nodetest.Cluster, leader *nodetest.Host, partition int32) kafka.ErrorCode {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset = partition, 100
	request := kmsg.NewPtrFetchRequest()
	request.Version = 11
	request.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return kafka.ErrorCode(c.Request(leader, request).(*kmsg.FetchResponse).Topics[0].Partitions[0].ErrorCode)
}

func TestDistantNodesReturnFinalErrors(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 1)
	c.CreateTopic(c.Hosts[0], "t", 3)
	check := func(when string) {
		for partition := range int32(3) {
			leader := c.Leader("t", partition)
			if code := fetchBeyondEnd(c, leader, partition); code != kafka.OffsetOutOfRange {
				t.Errorf("%s, %v returns %v", when, leader, code)
			}
		}
	}
	for _, roundTrip := range []time.Duration{135 * time.Millisecond, 200 * time.Millisecond} {
		spread(c, roundTrip)
		check("at " + roundTrip.String())
	}
	old := c.Controller()
	old.Kill()
	c.World.Run(10 * time.Second)
	old.Start()
	c.AwaitAgreement()
	check("with a new controller")
}

func TestNearNodeThatIsCutOffAnswersSoon(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 1)
	c.CreateTopic(c.Hosts[0], "t", 3)
	spread(c, 200*time.Millisecond)
	spread(c, time.Millisecond)
	leader := c.Leader("t", 0)
	for _, h := range c.Hosts {
		if h != leader {
			h.Freeze()
		}
	}
	began := c.World.Now()
	code := fetchBeyondEnd(c, leader, 0)
	if took := c.World.Now().Sub(began); code != kafka.NotLeaderOrFollower || took > 260*time.Millisecond {
		t.Errorf("got %v after %v", code, took)
	}
}

// expectProblems compares what "gregor status" would say about the nodes.
func expectProblems(c *nodetest.Cluster, want ...string) {
	c.T.Helper()
	s := diagnose.Snapshot{Time: c.World.Now(), Controller: int32(c.Controller().ID())}
	for b := range c.Controller().Node().Image().Brokers {
		n := diagnose.Node{ID: int32(b.ID), State: "fenced"}
		if !b.Fenced {
			n.State, n.Health.Agreement = "serving", c.Hosts[b.ID].Node().Agreement.Health()
		}
		s.Nodes = append(s.Nodes, n)
	}
	var got []string
	for _, p := range s.Problems() {
		got = append(got, p.Sentence)
	}
	if !slices.Equal(got, want) {
		c.T.Fatalf("the problems are %q, want %q", got, want)
	}
}

func TestStatusNamesOnlyANodeThatIsTooFar(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 1)
	spread(c, 201*time.Millisecond)
	for range 40 { // a busy machine, which stalls for half of the time
		c.Hosts[1].Freeze()
		c.World.Run(time.Duration(c.Rand.IntN(400)) * time.Millisecond)
		c.Hosts[1].Thaw()
		c.World.Run(200 * time.Millisecond)
		expectProblems(c)
	}
	far := c.Hosts[1].Process.Process
	c.Network.Latency = func(from, to *sim.Process) time.Duration {
		if from == far || to == far {
			return 105 * time.Millisecond
		}
		return time.Millisecond
	}
	c.World.Run(20 * time.Second)
	expectProblems(c, "Node 1 is too far from nodes 0 and 2")
	spread(c, time.Millisecond)
	expectProblems(c)
}

func TestNodeThatOnlyTheControllerCannotReachIsNotCalledDown(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 1)
	controller, other := c.Address(c.Controller().Number).Host, c.Address(c.Hosts[2].Number).Host
	cut := func(isCut bool) {
		c.Network.Cut(controller, other, isCut)
		c.Network.Cut(other, controller, isCut)
	}
	isFenced := func() bool { return c.Controller().Node().Image().Broker(2).Fenced }
	cut(true)
	c.Await("the node is fenced", isFenced)
	for range 20 {
		c.World.Run(500 * time.Millisecond)
		expectProblems(c, "Node 2 is running, but out of service")
	}
	cut(false)
	c.World.Run(10 * time.Second)
	expectProblems(c)
	c.Hosts[2].Kill()
	c.Await("the node is fenced", isFenced)
	expectProblems(c, "Node 2 is down")
}

func TestStatusNamesACutThatTheControllerDoesNotSee(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 1)
	one, other := c.Address(c.Hosts[1].Number).Host, c.Address(c.Hosts[2].Number).Host
	c.Network.Cut(one, other, true)
	c.Network.Cut(other, one, true)
	c.World.Run(15 * time.Second)
	expectProblems(c, "Node 1 is cut off from node 2", "Node 2 is cut off from node 1")
	c.Network.RestoreAll()
	c.World.Run(10 * time.Second)
	expectProblems(c)
}
