package node_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

func TestThreeNodesFormACluster(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 1)
	for i, h := range c.Hosts {
		if code := c.CreateTopic(h, fmt.Sprintf("topic-%d", i), 3); code != kafka.None {
			t.Errorf("creating a topic at %v: %v", h, code)
		}
		request := kmsg.NewPtrMetadataRequest()
		request.Version = 9
		metadata := c.Request(h, request).(*kmsg.MetadataResponse)
		// The first round creates __consumer_offsets, so later rounds find one more topic.
		if len(metadata.Brokers) != 3 || len(metadata.Topics) != i+1+min(i, 1) {
			t.Errorf("%v has %d brokers and %d topics", h, len(metadata.Brokers), len(metadata.Topics))
		}
		for _, b := range metadata.Brokers {
			if want := c.Address(int(b.NodeID) + 1); b.Host != want.Host || b.Port != int32(want.Port) {
				t.Errorf("%v reports broker %d at %s:%d", h, b.NodeID, b.Host, b.Port)
			}
		}
		if voters, observers, leader := c.Quorum(h); len(voters) != 3 || len(observers) != 0 || leader != 0 {
			t.Errorf("%v reports voters %v, observers %v and leader %d", h, voters, observers, leader)
		}
		if c := c.Request(h, kmsg.NewPtrFindCoordinatorRequest()).(*kmsg.FindCoordinatorResponse); c.ErrorCode != 0 || c.Port != 9092 {
			t.Errorf("%v returned coordinator %+v", h, c)
		}
		if p := c.Request(h, kmsg.NewPtrInitProducerIDRequest()).(*kmsg.InitProducerIDResponse); p.ErrorCode != 0 || p.ProducerID != int64(i)*1000 {
			t.Errorf("%v returned producer id %+v", h, p)
		}
	}
	if got := c.Hosts[0].Node().Image().Topic(kafka.GroupMetadataTopic).Partitions[0].Replicas; len(got) != 3 {
		t.Errorf("__consumer_offsets is on %v", got)
	}
	if code := c.CreateTopic(c.Hosts[1], "topic-0", 1); code != kafka.TopicAlreadyExists {
		t.Errorf("creating a topic twice: %v", code)
	}
}

func TestClusterSurvivesKillsOfAnyNode(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 2)
	c.Join(c.Hosts[1]) // an observer
	c.AwaitAgreement()
	for i := range 8 {
		h := c.Hosts[i%4]
		id := h.ID()
		h.Kill()
		killed := c.World.Now()
		c.Await("the dead broker is fenced", func() bool {
			a := c.Controller()
			return a != nil && a.Node().Image().Broker(id).Fenced
		})
		if took := c.World.Now().Sub(killed); took > time.Second {
			t.Errorf("fencing broker %d took %v", id, took)
		}
		for j, other := range c.Hosts {
			if other.Process != nil {
				if code := c.CreateTopic(other, fmt.Sprintf("topic-%d-%d", i, j), 3); code != kafka.None {
					t.Errorf("creating a topic at %v: %v", other, code)
				}
			}
		}
		h.Start()
		c.AwaitAgreement()
	}
	c.AwaitVoters(0, 1, 2)
}

func TestFrozenControllerIsReplaced(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 12)
	c.Join(c.Hosts[1])
	c.AwaitAgreement()
	for range 3 {
		c.World.Run(time.Second)
		frozen := c.Controller()
		id := frozen.ID()
		frozen.Freeze()
		frozenAt := c.World.Now()
		for _, h := range c.Hosts {
			if h == frozen {
				continue
			}
			if code := c.CreateTopic(h, fmt.Sprintf("while-%d-%d-%d", id, h.Number, frozenAt.Unix()), 1); code != kafka.None {
				t.Errorf("creating a topic at %v: %v", h, code)
			}
		}
		if took := c.World.Now().Sub(frozenAt); took > 3*time.Second {
			t.Errorf("creating topics took %v", took)
		}
		c.Await("the frozen controller is fenced", func() bool { a := c.Controller(); return a != nil && a.Node().Image().Broker(id).Fenced })
		frozen.Thaw()
		c.AwaitAgreement()
	}
}

func TestClusterRestartsAfterPowerFailure(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 3)
	c.Join(c.Hosts[2])
	c.AwaitAgreement()
	if code := c.CreateTopic(c.Hosts[3], "kept", 3); code != kafka.None {
		t.Fatal(code)
	}
	for range 3 {
		for _, h := range c.Hosts {
			h.Kill()
		}
		for _, h := range c.Hosts {
			h.Start() // they find each other without --join
		}
		c.AwaitAgreement()
		for _, h := range c.Hosts {
			if h.Node().Image().Topic("kept") == nil {
				t.Errorf("%v does not have the topic", h)
			}
		}
	}
}

func TestStoppingNodeTransfersLeadership(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 4)
	for _, h := range slices.Clone(c.Hosts) {
		if code := c.CreateTopic(h, "at-"+fmt.Sprint(h.Number), 1); code != kafka.None {
			t.Fatal(code)
		}
		h.Stop()
		c.Await("another controller", func() bool { return c.Controller() != nil })
		h.Start()
		c.AwaitAgreement()
	}
}

func TestNodeWithEmptyDiskCanRejoin(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 5)
	c.AwaitAgreement()
	lost := c.Hosts[2]
	if code := c.CreateTopic(c.Hosts[0], "copied", 3); code != kafka.None {
		t.Fatal(code)
	}
	// A new node cannot take the id of a live one.
	duplicate := c.AddHost()
	duplicate.ExpectRefused = true
	duplicate.Join(config.Static{"node.id": "2"}, c.Hosts[0])
	c.Await("the duplicate id is refused", func() bool { return duplicate.Refused != nil })
	// A node with an empty disk keeps its id if it asks for that id, but it joins the quorum as a new member.
	lost.Kill()
	lost.Disk = vfs.NewMemory()
	lost.Join(config.Static{"node.id": "2"}, c.Hosts[0], c.Hosts[1])
	c.AwaitAgreement()
	c.AwaitVoters(0, 1, 2)
	// If it does not ask for its old id, it gets a new one.
	lost.Kill()
	lost.Disk = vfs.NewMemory()
	lost.Join(nil, c.Hosts[1])
	c.AwaitAgreement()
	if id := lost.ID(); id != 3 {
		t.Errorf("the node has id %d, want 3", id)
	}
	remove := kmsg.NewPtrUnregisterBrokerRequest()
	remove.BrokerID = 2
	if r := c.Request(c.Hosts[1], remove).(*kmsg.UnregisterBrokerResponse); r.ErrorCode != 0 {
		t.Error(kafka.ErrorCode(r.ErrorCode))
	}
	c.AwaitVoters(0, 1, 3)
}

func TestNodeKeepsItsIdentityWithoutMetadata(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 13)
	h := c.Hosts[2]
	if code := c.CreateTopic(h, "alone", 1); code != kafka.None {
		t.Fatal(code)
	}
	h.Kill()
	names, err := h.Disk.List("/gregor/metadata")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if err := h.Disk.Remove("/gregor/metadata/" + name); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := node.Open(node.Options{Runtime: c.World, FS: h.Disk, Dir: "/gregor", Peers: h.StartProcess()}); err == nil || !strings.Contains(err.Error(), "--join") {
		t.Fatalf("the node created a cluster, or the error does not mention --join: %v", err)
	}
	h.Join(nil, c.Hosts[0])
	c.AwaitAgreement()
	if h.ID() != 2 {
		t.Errorf("the node has id %d, want 2", h.ID())
	}
	for _, p := range h.Node().Image().Topic("alone").Partitions {
		if p.Leader == kafka.NoNode {
			t.Errorf("partition %d has lost its leader", p.Number)
		}
	}
	c.AwaitVoters(0, 1, 2)
}

func TestNodesOfAnotherClusterAreIgnored(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 6)
	other := c.Create() // another cluster
	if other.Node().ClusterID() == c.Hosts[0].Node().ClusterID() {
		t.Fatal("two clusters have the same id")
	}
	if err := errors.Join(c.Hosts[0].Process.Failure, other.Process.Failure); err != nil {
		t.Fatal(err)
	}
	// A node of the first cluster is misconfigured with only the other cluster's address.
	a := node.Admission{Cluster: c.Hosts[0].Node().ClusterID(), Node: 9, RaftID: 12345, Peers: []peer.Address{c.Address(other.Number)}}
	lost := c.AddHost()
	lost.Open(&a, nil)
	c.World.Run(time.Minute)
	if lost.Serves() || lost.Node().Image().Offset() >= 0 {
		t.Error("the node follows the metadata of another cluster")
	}
}

func TestNodeStopsIfSeedsBelongToAnotherCluster(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 8)
	other := c.Create()
	other.Kill()
	other.Seeds = []peer.Address{c.Address(1)}
	other.Start()
	l := other.Process
	c.Await("the node fails", func() bool { return l.Failure != nil })
	if !strings.Contains(l.Failure.Error(), "--data-dir") {
		t.Error(l.Failure)
	}
}

// A copy of a data directory has the same identity as the original. If a node running on the copy joined the cluster,
// both nodes would vote, and each would replace the other's broker registration.
func TestCopyOfDataDirectoryIsRefused(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 14)
	original := c.Hosts[1]
	epoch := c.Controller().Node().Image().Broker(1).Epoch
	duplicate := c.AddHost()
	duplicate.Disk = original.Disk.Clone()
	duplicate.Start()
	l := duplicate.Process
	c.Await("the copy waits for the original to stop", func() bool { return strings.Contains(l.Node.StartingStep(), c.Address(2).String()) })
	if l.Failure != nil {
		t.Error("the copy was refused at once; it should first wait in case the original is shutting down")
	}
	c.Await("the copy is refused", func() bool { return l.Failure != nil })
	if !strings.Contains(l.Failure.Error(), "is a copy") || !strings.Contains(l.Failure.Error(), c.Address(2).String()) {
		t.Error(l.Failure)
	}
	duplicate.Kill()
	if b := c.Controller().Node().Image().Broker(1); b.Epoch != epoch || b.Fenced || !original.Serves() {
		t.Errorf("the original has lost its registration: %+v", b)
	}
	// A node that has really moved to a different address can start there.
	original.Kill()
	duplicate.Disk = original.Disk
	duplicate.Start()
	c.Await("the moved node is serving", duplicate.Serves)
}

func TestCopyOfSingleNodeIsRefused(t *testing.T) {
	c := nodetest.NewCluster(t, 15)
	original := c.Create()
	duplicate := c.AddHost()
	duplicate.Disk = original.Disk.Clone()
	duplicate.Start()
	l := duplicate.Process
	c.Await("the copy is refused", func() bool { return l.Failure != nil })
	if !strings.Contains(l.Failure.Error(), "is a copy") || l.Serving {
		t.Error(l.Failure)
	}
}

func TestRemovedNodeMayReturn(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 9)
	c.Join(c.Hosts[0])
	c.AwaitAgreement()
	gone := c.Hosts[1]
	gone.Kill()
	c.World.Run(time.Second)
	remove := kmsg.NewPtrUnregisterBrokerRequest()
	remove.BrokerID = 1
	if r := c.Request(c.Hosts[2], remove).(*kmsg.UnregisterBrokerResponse); r.ErrorCode != 0 {
		t.Error(kafka.ErrorCode(r.ErrorCode))
	}
	c.AwaitVoters(0, 2, 3)
	gone.Start()
	c.AwaitAgreement()
	if _, observers, _ := c.Quorum(c.Hosts[0]); !slices.Equal(observers, []int32{1}) {
		t.Errorf("the observers are %v", observers)
	}
}

func TestAdminRequestsTimeOutWithoutMajority(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 10)
	c.Hosts[0].Kill()
	c.Hosts[1].Kill()
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Version, request.TimeoutMillis = 7, 3000
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "t", 1, 1
	request.Topics = append(request.Topics, topic)
	began := c.World.Now()
	r := c.Request(c.Hosts[2], request).(*kmsg.CreateTopicsResponse)
	if code := kafka.ErrorCode(r.Topics[0].ErrorCode); code != kafka.RequestTimedOut {
		t.Errorf("the response is %v", code)
	}
	if took := c.World.Now().Sub(began); took > 4*time.Second {
		t.Errorf("the response took %v", took)
	}
}

func TestDefaultReplicationFactorGrowsWithCluster(t *testing.T) {
	c := nodetest.NewCluster(t, 11)
	first := c.Create()
	for want := 1; want <= 4; want++ {
		name := fmt.Sprintf("topic-%d", want)
		if code := c.CreateTopic(first, name, -1); code != kafka.None {
			t.Fatal(code)
		}
		if got := len(first.Node().Image().Topic(name).Partitions[0].Replicas); got != min(want, 3) {
			t.Errorf("with %d nodes a topic has %d replicas", want, got)
		}
		c.Await("another node", c.Join(first).Serves)
		c.AwaitAgreement()
	}
}

func TestRemovedVoterCanBeAddedImmediately(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 17)
	remove, add := kmsg.NewPtrRemoveRaftVoterRequest(), kmsg.NewPtrAddRaftVoterRequest()
	remove.VoterID, add.VoterID = 2, 2
	if r := c.Request(c.Hosts[0], remove).(*kmsg.RemoveRaftVoterResponse); r.ErrorCode != 0 {
		t.Fatal(kafka.ErrorCode(r.ErrorCode))
	}
	if r := c.Request(c.Hosts[0], add).(*kmsg.AddRaftVoterResponse); r.ErrorCode != 0 {
		t.Fatal(kafka.ErrorCode(r.ErrorCode))
	}
	if r := c.Request(c.Hosts[0], add).(*kmsg.AddRaftVoterResponse); kafka.ErrorCode(r.ErrorCode) != kafka.DuplicateVoter {
		t.Errorf("adding a voter twice: %v", kafka.ErrorCode(r.ErrorCode))
	}
	c.World.Run(3 * time.Second)
	c.AwaitVoters(0, 1, 2)
}

func TestRemovedObserverIsNotDescribed(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 19)
	fourth := c.Join(c.Hosts[0])
	c.AwaitAgreement()
	if _, observers, _ := c.Quorum(c.Hosts[0]); len(observers) != 1 {
		t.Fatalf("observers %v", observers)
	}
	fourth.Kill()
	remove := kmsg.NewPtrUnregisterBrokerRequest()
	remove.BrokerID = 3
	if r := c.Request(c.Hosts[1], remove).(*kmsg.UnregisterBrokerResponse); r.ErrorCode != 0 {
		t.Fatal(kafka.ErrorCode(r.ErrorCode))
	}
	if voters, observers, _ := c.Quorum(c.Hosts[0]); len(observers) != 0 || len(voters) != 3 {
		t.Errorf("voters %v, observers %v", voters, observers)
	}
}

func TestRemoveAndAddVoters(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 7)
	c.Join(c.Hosts[0])
	c.AwaitAgreement()
	remove := kmsg.NewPtrRemoveRaftVoterRequest()
	for _, id := range []int32{0, 1} { // 0 is the leader
		remove.VoterID = id
		if r := c.Request(c.Hosts[2], remove).(*kmsg.RemoveRaftVoterResponse); r.ErrorCode != 0 {
			t.Errorf("removing voter %d: %v", id, kafka.ErrorCode(r.ErrorCode))
		}
		if id == 0 {
			c.AwaitVoters(1, 2, 3)
		}
	}
	// Brokers 2 and 3 remain. Only one of them votes: with two voters, losing either would stop the quorum.
	c.Await("one voter", func() bool { voters, _, _ := c.Quorum(c.Hosts[3]); return len(voters) == 1 })
	add := kmsg.NewPtrAddRaftVoterRequest()
	add.VoterID = 1
	if r := c.Request(c.Hosts[0], add).(*kmsg.AddRaftVoterResponse); r.ErrorCode != 0 {
		t.Errorf("adding a voter: %v", kafka.ErrorCode(r.ErrorCode))
	}
	c.AwaitVoters(1, 2, 3)
	c.AwaitAgreement()
}

func TestClusterRecoversFromRandomFaults(t *testing.T) {
	created := 0
	for seed := range uint64(20) {
		c := nodetest.NewClusterOfThree(t, 100+seed)
		c.Join(c.Hosts[0])
		c.AwaitAgreement()
		var acknowledged []string
		for step := range 60 {
			h := c.Hosts[c.Rand.IntN(4)]
			switch c.Rand.IntN(10) {
			case 0, 1:
				if h.Process != nil {
					h.Kill()
				}
			case 2, 3, 4:
				if h.Process == nil {
					h.Start()
				}
			case 5:
				c.Network.Loss = c.Rand.IntN(3) * 10
			case 6:
				h.Isolate(!h.Isolated())
			case 7:
				if h.Process != nil && h.Process.Frozen {
					h.Thaw()
				} else if h.Process != nil {
					h.Freeze()
				}
			default:
				if name := fmt.Sprintf("topic-%d", step); h.Serves() && !h.Process.Frozen && !h.Isolated() && c.CreateTopic(h, name, 1) == kafka.None {
					acknowledged = append(acknowledged, name)
				}
			}
			c.World.Run(time.Duration(c.Rand.IntN(2000)) * time.Millisecond)
		}
		c.Network.Loss = 0
		for _, h := range c.Hosts {
			h.Isolate(false)
			if h.Process == nil {
				h.Start()
			} else if h.Process.Frozen {
				h.Thaw()
			}
		}
		c.AwaitAgreement()
		for _, name := range acknowledged {
			if c.Hosts[0].Node().Image().Topic(name) == nil {
				t.Errorf("seed %d: topic %s was acknowledged but is lost", seed, name)
			}
		}
		for _, h := range c.Hosts {
			if h.Process.Failure != nil {
				t.Errorf("seed %d: %v failed: %v", seed, h, h.Process.Failure)
			}
		}
		created += len(acknowledged)
	}
	if created < 20 {
		t.Errorf("only %d topics were created", created)
	}
}

func TestEveryNodeKnowsNewTopic(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 21)
	c.Join(c.Hosts[0]) // an observer
	c.AwaitAgreement()
	for i := range 40 {
		name := fmt.Sprintf("topic-%d", i)
		c.Slow = c.Hosts[(i+1)%4]
		if code := c.CreateTopic(c.Hosts[i%4], name, 1); code != kafka.None {
			t.Fatal(code)
		}
		for _, h := range c.Hosts {
			if code := topicError(c, h, name); code != kafka.None {
				t.Fatalf("%v returns %v for a topic that was created through %v", h, code, c.Hosts[i%4])
			}
		}
	}
	if code := topicError(c, c.Hosts[1], "no-such-topic"); code != kafka.UnknownTopicOrPartition {
		t.Errorf("a topic that does not exist: %v", code)
	}
	// If the controller is unreachable, a node waits only briefly and then answers from its own metadata.
	var alone *nodetest.Host
	for _, h := range c.Hosts {
		if h == c.Controller() {
			continue
		}
		if alone == nil {
			alone = h
		}
	}
	c.Controller().Isolate(true)
	began := c.World.Now()
	if code := topicError(c, alone, "no-such-topic"); code != kafka.UnknownTopicOrPartition {
		t.Errorf("without a controller: %v", code)
	}
	if took := c.World.Now().Sub(began); took > time.Second {
		t.Errorf("without a controller, the response took %v", took)
	}
}

// topicError returns the error for a topic in a metadata response. The request does not create the topic.
func topicError(c *nodetest.Cluster, h *nodetest.Host, name string) kafka.ErrorCode {
	c.T.Helper()
	request := kmsg.NewPtrMetadataRequest()
	request.Version = 9
	topic := kmsg.NewMetadataRequestTopic()
	topic.Topic = &name
	request.Topics = append(request.Topics, topic)
	return kafka.ErrorCode(c.Request(h, request).(*kmsg.MetadataResponse).Topics[0].ErrorCode)
}

func TestPreferredLeadersReturn(t *testing.T) {
	for _, enabled := range []string{"true", "false"} {
		c := nodetest.NewCluster(t, 22)
		c.Config = config.Static{"leader.imbalance.check.interval.seconds": "20", "auto.leader.rebalance.enable": enabled}
		first := c.Create()
		for range 2 {
			c.Await("the joining node is serving", c.Join(first).Serves)
		}
		c.AwaitAgreement()
		if code := c.CreateTopic(first, "orders", 3); code != kafka.None {
			t.Fatal(code)
		}
		notPreferred := func() (n int) {
			for _, p := range first.Node().Image().Topic("orders").Partitions {
				if p.Leader != p.Replicas[0] {
					n++
				}
			}
			return n
		}
		c.Hosts[2].Kill()
		c.Await("other nodes take over as leaders", func() bool { return notPreferred() > 0 })
		c.Hosts[2].Start()
		c.AwaitAgreement()
		c.World.Run(time.Minute)
		if n := notPreferred(); (n == 0) != (enabled == "true") {
			t.Errorf("auto.leader.rebalance.enable=%s: %d partitions do not have their preferred leader", enabled, n)
		}
	}
}

func TestNodeWithFullDiskLosesLeadership(t *testing.T) {
	c := nodetest.NewCluster(t, 23)
	c.Config = config.Static{"leader.imbalance.check.interval.seconds": "20", "min.insync.replicas": "2"}
	first := c.Create()
	for range 2 {
		c.Await("the joining node is serving", c.Join(first).Serves)
	}
	c.AwaitAgreement()
	if code := c.CreateTopic(first, "orders", 3); code != kafka.None {
		t.Fatal(code)
	}
	leads := func(h *nodetest.Host) (n int) {
		for _, p := range c.Controller().Node().Image().Topic("orders").Partitions {
			if int(p.Leader) == h.Number-1 {
				n++
			}
		}
		return n
	}
	produce := func() (code kafka.ErrorCode) {
		request := kmsg.NewPtrProduceRequest()
		request.Version, request.Acks, request.TimeoutMillis = 9, -1, 5000
		topic := kmsg.NewProduceRequestTopic()
		topic.Topic = "orders"
		part := kmsg.NewProduceRequestTopicPartition()
		leader := c.Controller().Node().Image().Partition("orders", 0).Leader
		batch := record.NewBuilder(record.DefaultBatchOptions())
		batch.Add(1000, nil, []byte("an order"))
		part.Records = batch.Build()
		topic.Partitions = append(topic.Partitions, part)
		request.Topics = append(request.Topics, topic)
		return kafka.ErrorCode(c.Request(c.Hosts[leader], request).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
	}
	c.Await("a produced record", func() bool { return produce() == kafka.None })
	full := c.Hosts[c.Controller().Node().Image().Partition("orders", 0).Leader]
	before := leads(full)
	full.Faulty.Add(vfs.Rule{Op: "write", Name: "/gregor/logs/*/*.log", Err: vfs.ErrNoSpace})
	if code := produce(); code != kafka.KafkaStorageError {
		t.Errorf("producing to a full disk: %v", code)
	}
	began := c.World.Now()
	c.Await("other nodes take over as leaders", func() bool { return leads(full) == 0 })
	c.Await("a record is acknowledged", func() bool { return produce() == kafka.None })
	if took := c.World.Now().Sub(began); took > 4*time.Second { // far below replica.lag.time.max.ms
		t.Errorf("produce requests failed for %v", took)
	}
	c.World.Run(time.Minute)
	if n := leads(full); n > 0 {
		t.Errorf("leadership of %d partitions returned to the node with the full disk", n)
	}
	full.Faulty.Clear()
	c.Await("the node leads its partitions again", func() bool { return leads(full) == before })
}

func TestCreateTopicSurvivesKillOfController(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 23)
	for i := range 30 {
		// The controller is killed while it handles the request, or while its response is in flight.
		asked := c.Hosts[0]
		if asked == c.Controller() {
			asked = c.Hosts[1]
		}
		controller := c.Controller()
		c.World.Schedule(time.Duration(i)*200*time.Microsecond, controller.Kill)
		if code := c.CreateTopic(asked, fmt.Sprintf("topic-%d", i), 3); code != kafka.None {
			t.Errorf("creating topic-%d at %v, while %v is killed: %v", i, asked, controller, code)
		}
		c.Await("the controller is dead", func() bool { return controller.Process == nil })
		controller.Start()
		c.AwaitAgreement()
	}
}

func TestMetadataDoesNotNameDeadLeader(t *testing.T) {
	for dead := range 3 { // the active controller is one of them
		c := nodetest.NewClusterOfThree(t, 41+uint64(dead))
		if code := c.CreateTopic(c.Hosts[0], "orders", 3); code != kafka.None {
			t.Fatal(code)
		}
		c.AwaitAgreement()
		c.World.Run(2 * time.Second)
		h, others := c.Hosts[dead], slices.Delete(slices.Clone(c.Hosts), dead, dead+1)
		id := h.ID()
		h.Kill()
		c.World.Run(20 * time.Millisecond) // the other nodes lose their connections to the dead one
		for _, other := range others {
			began := c.World.Now()
			request := kmsg.NewPtrMetadataRequest()
			request.Version = 9
			for _, topic := range c.Request(other, request).(*kmsg.MetadataResponse).Topics {
				for _, p := range topic.Partitions {
					if kafka.NodeID(p.Leader) == id {
						t.Errorf("%v names node %[4]d as the leader of %[2]s-%[3]d, but it is dead", other, *topic.Topic, p.Partition, id)
					}
				}
			}
			if took := c.World.Now().Sub(began); took > 1200*time.Millisecond {
				t.Errorf("the response took %v", took)
			}
		}
	}
}

// Consumers send FindCoordinator as soon as they lose the connection to their coordinator. The response must not name
// the dead node.
func TestFindCoordinatorDoesNotNameDeadNode(t *testing.T) {
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.Version = 4
	for i := range 20 {
		find.CoordinatorKeys = append(find.CoordinatorKeys, fmt.Sprint("group-", i))
	}
	for dead := range 3 { // the active controller is one of them
		c := nodetest.NewClusterOfThree(t, 51+uint64(dead))
		c.Request(c.Hosts[0], find) // creates __consumer_offsets
		c.AwaitAgreement()
		c.World.Run(2 * time.Second)
		h, others := c.Hosts[dead], slices.Delete(slices.Clone(c.Hosts), dead, dead+1)
		id := h.ID()
		h.Kill()
		c.World.Run(20 * time.Millisecond) // the other nodes lose their connections to the dead one
		for _, other := range others {
			for _, coordinator := range c.Request(other, find).(*kmsg.FindCoordinatorResponse).Coordinators {
				if coordinator.ErrorCode != 0 || kafka.NodeID(coordinator.NodeID) == id {
					t.Errorf("%v names node %d as the coordinator of %s, error %d, but node %d is dead", other, coordinator.NodeID, coordinator.Key, coordinator.ErrorCode, id)
				}
			}
		}
	}
}

// A node can be the only voter even if the cluster has other brokers.
func TestOnlyVoterIsPartOfCluster(t *testing.T) {
	c := nodetest.NewCluster(t, 21)
	c.Config["controller.quorum.voters.max"] = "1"
	first := c.Create()
	if first.Node().Clustered() {
		t.Error("the first node is in a cluster before the second one joins")
	}
	second := c.Join(first)
	c.AwaitAgreement()
	c.AwaitVoters(0)
	if code := c.CreateTopic(first, "t", 2); code != kafka.None {
		t.Fatal(code)
	}
	c.World.Run(3 * time.Second) // a lone node sends a heartbeat only every 2 s
	if !first.Node().Clustered() {
		t.Error("the only voter does not notice the other broker")
	}
	second.Stop() // takes too long if the first node still sends a heartbeat only every 2 s
	first.Kill()
	first.Start()
	c.Await("the only voter serves without the other node", first.Serves)
}
