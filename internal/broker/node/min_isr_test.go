package node_test

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// copiesTest has seven nodes, of which node 0 is the controller. Partition 0 of topic t is on the nodes 4, 5 and 6, which do not
// vote, and node 4 leads it.
type copiesTest struct{ *nodetest.Cluster }

func newCopiesTest(t *testing.T) copiesTest {
	c := copiesTest{nodetest.NewCluster(t, 1)}
	first := c.Create()
	for range 6 {
		c.Await("the new node is serving", c.Join(first).Serves)
	}
	c.create()
	return c
}

func (c copiesTest) create() {
	c.Request(c.Hosts[0], &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 5000, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: "t", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{4, 5, 6}}}}}})
	c.AwaitAgreement()
}

func (c copiesTest) state() *metadata.Partition { return c.Hosts[0].Node().Image().Partition("t", 0) }

// produce sends records to the leader with acks=all, and returns the error of the last.
func (c copiesTest) produce(records int) (code kafka.ErrorCode) {
	for range records {
		response := c.Request(c.Hosts[c.state().Leader], oneRecord(-1)).(*kmsg.ProduceResponse)
		code = kafka.ErrorCode(response.Topics[0].Partitions[0].ErrorCode)
	}
	return code
}

func (c copiesTest) expectProduce(records int, want kafka.ErrorCode) {
	c.T.Helper()
	if code := c.produce(records); code != want {
		c.T.Fatalf("with the in-sync replicas %v, a write returns %v, want %v", c.state().ISR, code, want)
	}
}

func (c copiesTest) kill(id kafka.NodeID) {
	c.Hosts[id].Kill()
	c.Await("the node has left the ISR", func() bool { return !slices.Contains(c.state().ISR, id) })
	c.World.Run(time.Second)
}

func (c copiesTest) start(id kafka.NodeID) {
	c.Hosts[id].Start()
	c.Await("the node is serving", c.Hosts[id].Serves)
	c.World.Run(time.Second)
}

func (c copiesTest) set(key, value string) {
	c.Request(c.Hosts[0], &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}}}})
	c.World.Run(100 * time.Millisecond)
}

func (c copiesTest) reassign(replicas ...int32) {
	c.Request(c.Hosts[0], &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: 5000, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{
		Topic: "t", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}}}}})
	c.World.Run(time.Second)
}

func (c copiesTest) expectLeader(id kafka.NodeID, end int64) {
	c.T.Helper()
	c.Await("there is a leader", func() bool { return c.state().Leader != kafka.NoNode })
	if leader := c.state().Leader; leader != id {
		c.T.Fatalf("node %d leads, want node %d", leader, id)
	}
	c.World.Run(5 * time.Second)
	if got := c.Hosts[id].Node().Replicas.TopicNamed("t").Partition(0).Log().End(); got != end {
		c.T.Errorf("the leader has %d records, want %d", got, end)
	}
}

func (c copiesTest) expectDescribed(topic, want string) {
	c.T.Helper()
	request := &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{"min.insync.replicas"}}}}
	got := c.Request(c.Hosts[0], request).(*kmsg.DescribeConfigsResponse).Resources[0].Configs[0]
	if *got.Value != want || got.Source != kmsg.ConfigSourceDefaultConfig {
		c.T.Errorf("min.insync.replicas of %s is %s from %v, want the default %s", topic, *got.Value, got.Source, want)
	}
}

func TestAcknowledgedRecordsAreOnTwoOfThreeReplicas(t *testing.T) {
	c := newCopiesTest(t)
	c.expectDescribed("t", "2")
	c.kill(5)
	c.expectProduce(10, kafka.None)
	c.kill(6)
	c.expectProduce(1, kafka.NotEnoughReplicas)

	c.kill(4)
	c.start(5)
	c.start(6)
	c.expectLeader(6, 10)
}

func TestPartitionThatHasNeverCommittedNeedsNoParticularDisk(t *testing.T) {
	c := newCopiesTest(t)
	c.kill(5)
	c.kill(6)
	c.Request(c.Hosts[0], &kmsg.DeleteTopicsRequest{TopicNames: []string{"t"}, TimeoutMillis: 5000})
	c.create()
	c.expectProduce(1, kafka.NotEnoughReplicas)

	c.kill(4)
	c.start(5)
	c.start(6)
	c.expectLeader(5, 0)
	c.expectProduce(1, kafka.None)
}

func TestFewerReplicasNeedOneInSync(t *testing.T) {
	c := newCopiesTest(t)
	c.kill(5)
	c.kill(6)
	c.reassign(4, 6)
	c.expectDescribed("t", "1")
	c.expectProduce(1, kafka.None)

	c.reassign(4, 6, 5)
	if adding := c.state().Adding; len(adding) != 1 {
		t.Fatalf("the move adds %v", adding)
	}
	c.expectDescribed("t", "1")
	c.expectProduce(1, kafka.None)
}

// Node 6 has all committed records when it leaves, but not once the leader may go on alone.
func TestLoweredMinISREndsEligibility(t *testing.T) {
	c := newCopiesTest(t)
	c.kill(5)
	c.kill(6)
	c.set("min.insync.replicas", "1")
	c.expectProduce(10, kafka.None)

	c.kill(4)
	c.start(6)
	c.start(4)
	c.expectLeader(4, 10)
}

func TestUncleanElectionPicksMostCompleteLog(t *testing.T) {
	elections := map[string]func(copiesTest){
		"on request": func(c copiesTest) {
			c.Request(c.Hosts[0], &kmsg.ElectLeadersRequest{Version: 2, ElectionType: 1, TimeoutMillis: 10_000})
		},
		"as configured": func(c copiesTest) { c.set("unclean.leader.election.enable", "true") },
	}
	for name, elect := range elections {
		t.Run(name, func(t *testing.T) {
			c := newCopiesTest(t)
			c.set("min.insync.replicas", "1")
			c.expectProduce(2, kafka.None)
			c.kill(5)
			c.expectProduce(8, kafka.None)
			c.kill(6)
			c.expectProduce(1, kafka.None)
			c.kill(4)
			c.start(5)
			c.start(6)
			elect(c)
			c.expectLeader(6, 10)
		})
	}
}

func TestTopicsWithoutChosenReplicasGrowWithTheCluster(t *testing.T) {
	c := copiesTest{nodetest.NewCluster(t, 1)}
	c.Config["auto.replica.rebalance.delay.ms"] = "1000"
	first := c.Create()
	c.CreateTopic(first, "default", -1)
	c.CreateTopic(first, "one", 1)
	c.CreateTopic(first, "t", -1)
	hasReplicas := func(topic string, n int) bool {
		other := func(p *metadata.Partition) bool { return len(p.Replicas) != n || p.Reassigning() }
		return !slices.ContainsFunc(first.Node().Image().Topic(topic).Partitions, other)
	}
	join := func() {
		h := c.Join(first)
		c.Await("the new node has its replicas", func() bool { return h.Serves() && !h.Node().Image().Broker(h.ID()).AwaitingReplicas })
	}
	join()
	if !hasReplicas("default", 2) || !hasReplicas("t", 2) {
		t.Fatal("on two nodes, the topics do not have two replicas")
	}
	c.reassign(0) // the user chooses one replica

	join()
	if !hasReplicas("default", 3) || !hasReplicas("one", 1) || len(c.state().Replicas) != 1 {
		t.Errorf("three replicas: %v; one, as created: %v; one, as changed: %v",
			hasReplicas("default", 3), hasReplicas("one", 1), c.state().Replicas)
	}
	c.expectDescribed("default", "2")
	c.expectDescribed("one", "1")
}
