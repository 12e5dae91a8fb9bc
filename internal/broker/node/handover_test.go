package node_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// handoverTest has three nodes, of which node 0 is the controller. Partition 0 of topic t is on the nodes 1 and 2. Node 1
// leads it, and its messages are slow, so its followers always lack the newest records.
type handoverTest struct {
	*nodetest.Cluster
	leader    *nodetest.Host
	producing bool
	pending   int     // requests without a response
	acked     int64   // the number of acknowledged records
	redirects []int32 // the leader that each refusal has named
	log       strings.Builder
}

func newHandoverTest(t *testing.T, configs ...string) *handoverTest {
	c := &handoverTest{Cluster: nodetest.NewCluster(t, 1)}
	for _, pair := range configs {
		key, value, _ := strings.Cut(pair, "=")
		c.Config[key] = value
	}
	first := c.Create()
	for range 2 {
		c.Await("the new node is serving", c.Join(first).Serves)
	}
	c.AwaitVoters(0, 1, 2)
	c.leader, c.Log = c.Hosts[1], &c.log
	c.Request(first, &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 5000, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: "t", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2}}}}}})
	c.AwaitAgreement()
	c.Network.Latency = func(from, to *sim.Process) time.Duration {
		if from.Address == c.Address(c.leader.Number) && to != c.Client {
			return 30 * time.Millisecond
		}
		return time.Millisecond
	}
	c.producing = true
	c.produce(c.Client.Dial(c.Address(c.leader.Number), c))
	c.Await("records are acknowledged", func() bool { return c.acked > 20 })
	return c
}

func oneRecord(acks int16) *kmsg.ProduceRequest {
	batch := record.NewBuilder(record.DefaultBatchOptions())
	batch.Add(sim.Epoch.UnixMilli(), nil, []byte("v"))
	return &kmsg.ProduceRequest{Version: 10, Acks: acks, TimeoutMillis: 5000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.Build()}}}}}
}

// produce keeps sending records with acks=1 to the first leader.
func (c *handoverTest) produce(conn *sim.Conn) {
	timers := c.Client.Loop("producer")
	var send func()
	send = func() {
		if c.producing {
			c.pending++
			conn.Send(wire.AppendRequest(nil, 0, "client", oneRecord(1)))
			timers.After(10*time.Millisecond, send)
		}
	}
	send()
}

func (c *handoverTest) Received(_ *sim.Conn, frame []byte) {
	response := &kmsg.ProduceResponse{Version: 10}
	if err := wire.ReadResponse(frame[4:], 0, response); err != nil {
		c.T.Fatal(err)
	}
	c.pending--
	switch p := response.Topics[0].Partitions[0]; kafka.ErrorCode(p.ErrorCode) {
	case kafka.None:
		c.acked++
	case kafka.NotLeaderOrFollower:
		c.redirects = append(c.redirects, p.CurrentLeader.LeaderID)
	default:
		c.T.Errorf("the producer gets %v", kafka.ErrorCode(p.ErrorCode))
	}
}

func (c *handoverTest) Closed(*sim.Conn) { c.producing, c.pending = false, 0 }

func (c *handoverTest) state() *metadata.Partition {
	return c.Hosts[0].Node().Image().Partition("t", 0)
}

func (c *handoverTest) reassign(replicas ...int32) {
	request := &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: 5000, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{
		Topic: "t", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}}}}}
	topics := c.Request(c.Hosts[0], request).(*kmsg.AlterPartitionAssignmentsResponse).Topics
	if len(topics) != 1 || topics[0].Partitions[0].ErrorCode != 0 {
		c.T.Fatalf("the reassignment returns %+v", topics)
	}
}

func (c *handoverTest) electNode2() {
	c.reassign(2, 1)
	topics := c.Request(c.Hosts[0], &kmsg.ElectLeadersRequest{Version: 2, TimeoutMillis: 5000}).(*kmsg.ElectLeadersResponse).Topics
	if len(topics) != 1 || topics[0].Partitions[0].ErrorCode != 0 {
		c.T.Fatalf("the election returns %+v", topics)
	}
}

// ask sends a call from the controller's node, and waits for its answer.
func (c *handoverTest) ask(to kafka.NodeID, call wire.ServiceCall, body any) {
	answered := false
	route.Ask(c.Hosts[0].Node().Nodes(), to, call, body, func(_ struct{}, err error) {
		if answered = true; err != nil {
			c.T.Error(err)
		}
	})
	c.Await("the node answers", func() bool { return answered })
}

func (c *handoverTest) command(action wire.PlacementAction, node int32) {
	c.ask(0, wire.RelayPlacement, wire.PlacementCommand{Action: action, Nodes: []int32{node}, ForMs: 600_000})
}

func (c *handoverTest) announce(epoch int32) {
	c.ask(1, wire.HandOver, []wire.Leadership{{Topic: c.leader.Node().Image().Topic("t").ID, Epoch: epoch}})
}

func (c *handoverTest) leave() {
	left := false
	c.leader.Node().Leave(func() { left = true })
	c.Await("the leader has left", func() bool { return left })
}

// expectAllAtSuccessor also fails if the successor has refused records, which a producer would write a second time.
func (c *handoverTest) expectAllAtSuccessor() {
	c.Await("another node leads", func() bool { return c.state().Leader != 1 })
	c.World.Run(200 * time.Millisecond)
	c.producing = false
	c.Await("all requests are answered", func() bool { return c.pending == 0 })
	successor := c.Hosts[c.state().Leader].Node().Replicas.TopicNamed("t").Partition(0)
	if end := successor.Log().End(); end != c.acked {
		c.T.Errorf("the new leader has %d records, but %d were acknowledged", end, c.acked)
	}
	if slices.Contains(c.redirects, 1) {
		c.T.Error("the former leader has sent the producer back to itself")
	}
}

func TestPlannedChangeOfLeaderLosesNoRecord(t *testing.T) {
	for name, change := range map[string]func(*handoverTest){
		"stop": (*handoverTest).leave,
		"new epoch during a stop": func(c *handoverTest) {
			c.leader.Node().Leave(func() {})
			c.reassign(2, 1)
		},
		"election":               (*handoverTest).electNode2,
		"reassignment at once":   func(c *handoverTest) { c.reassign(2) },
		"reassignment with copy": func(c *handoverTest) { c.reassign(0) },
		"drain":                  func(c *handoverTest) { c.command(wire.DrainNodes, 1) },
		"maintenance":            func(c *handoverTest) { c.command(wire.BeginMaintenance, 1) },
		"removal":                func(c *handoverTest) { c.Request(c.Hosts[0], &kmsg.UnregisterBrokerRequest{BrokerID: 1}) },
		"end of maintenance": func(c *handoverTest) {
			c.command(wire.BeginMaintenance, 2)
			c.reassign(2, 1)
			c.command(wire.EndMaintenance, 2)
		},
		"balancer": func(c *handoverTest) { // it lets a node lead that has returned from a drain
			c.reassign(2, 1, 0)
			c.command(wire.DrainNodes, 2)
			c.command(wire.UndrainNodes, 2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newHandoverTest(t, "auto.replica.rebalance.delay.ms=1000")
			change(c)
			c.expectAllAtSuccessor()
			if strings.Contains(c.log.String(), "may be lost") {
				t.Errorf("a node warns:\n%s", &c.log)
			}
		})
	}
}

func TestAutomaticElectionLosesNoRecord(t *testing.T) {
	c := newHandoverTest(t, "leader.imbalance.check.interval.seconds=1")
	c.reassign(2, 1)
	c.expectAllAtSuccessor()
	if count := strings.Count(c.log.String(), "moved leaders to preferred replicas"); count != 1 {
		t.Errorf("the controller logs the election %d times", count)
	}
}

func TestStoppingLeaderWaitsBrieflyForHungFollower(t *testing.T) {
	c := newHandoverTest(t)
	c.Hosts[2].Freeze()
	c.leader.Node().Leave(func() {})
	c.World.Run(wire.MaxHandoverWait * 3 / 2)
	if c.state().Leader == 1 {
		t.Error("the node still leads")
	}
	if count := c.leader.Node().Replicas.Stats.HandoverTimeouts.Load(); count != 1 || !strings.Contains(c.log.String(), "did not catch up") {
		t.Errorf("the leader counts %d timeouts, and the nodes log:\n%s", count, &c.log)
	}
}

func TestElectionReplacesHungLeader(t *testing.T) {
	c := newHandoverTest(t)
	c.leader.Freeze()
	c.electNode2()
	if c.state().Leader != 2 || !strings.Contains(c.log.String(), "did not confirm") {
		t.Errorf("node %d leads, and the nodes log:\n%s", c.state().Leader, &c.log)
	}
}

// The leader may also hear of an epoch before it has reached it.
func TestHandoverWithoutElectionExpires(t *testing.T) {
	for ahead := range int32(2) {
		t.Run(fmt.Sprint("ahead=", ahead), func(t *testing.T) {
			c := newHandoverTest(t)
			c.announce(c.state().LeaderEpoch + ahead)
			before := c.acked
			if ahead > 0 {
				c.reassign(2, 1) // the same leader begins the next epoch
			}
			result := c.Request(c.leader, oneRecord(-1)).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
			if result.ErrorCode != 0 || c.acked != before {
				t.Errorf("acks=all gets error %d, and %d records with acks=1 were acknowledged", result.ErrorCode, c.acked-before)
			}
			c.Await("the leader appends again", func() bool { return c.acked > before })
		})
	}
}

func TestLateHandoverPausesNothing(t *testing.T) {
	c := newHandoverTest(t)
	ended := c.state().LeaderEpoch
	c.reassign(2, 1)
	c.AwaitAgreement()
	c.announce(ended)
	if result := c.Request(c.leader, oneRecord(1)).(*kmsg.ProduceResponse).Topics[0].Partitions[0]; result.ErrorCode != 0 {
		t.Errorf("the producer gets %v", kafka.ErrorCode(result.ErrorCode))
	}
}
