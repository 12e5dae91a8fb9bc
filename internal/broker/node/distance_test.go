package node_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/sim"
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
